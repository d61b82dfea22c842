/**
 * Installs the host's tools, and builds the guest's kernel and initial RAM disk from the distribution's
 * packages.
 */
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { exec, mustExec } from "../../framework/exec.ts";
import { toolsDir } from "../../framework/paths.ts";
import { prepareOnce } from "../../framework/tools.ts";

const packages = [
  ...["qemu-system-x86", "busybox-static", "cpio", "kmod", "xz-utils", "zstd", "strace", "nbd-client"],
  ...["e2fsprogs", "xfsprogs", "btrfs-progs", "f2fs-tools"],
];

/** File systems request their checksum modules at run time, so those are not among their dependencies. */
const modules = [
  ...["virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "nbd", "loop"],
  ...["crc32_generic", "crc32c_generic", "ext4", "xfs", "btrfs", "f2fs", "overlay", "nfsd", "nfsv4"],
];

const guestTools = ["busybox", "strace", "nbd-client", "e2fsck"];

/**
 * The loopback interface stays down and 127.0.0.1 is routed to the host, so that URLs mean the same on both
 * sides. The guest has no other route.
 */
const init = `#!/bin/busybox sh
/bin/busybox --install -s /bin
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
echo 0 >/proc/sys/vm/dirty_writeback_centisecs # on a slow host, periodic writeback would hide a missing sync
for module in /modules/*; do insmod $module 2>/dev/null; done # some need CPU features
ifconfig eth0 10.0.2.15 netmask 255.255.255.0
echo 1 >/proc/sys/net/ipv4/conf/eth0/route_localnet
ip route add 127.0.0.1 via 10.0.2.2
until [ -e /dev/vport*p2 ]; do sleep 0.1; done
ln -s /dev/vport*p1 /dev/shell
ln -s /dev/vport*p2 /dev/trace
exec sh <>/dev/shell >&0 2>&0
`;

export interface BootFiles {
  readonly kernel: string;
  readonly initrd: string;
}

const timeoutMs = 900_000;
const env = { ...process.env, PATH: `${process.env["PATH"]}:/usr/sbin:/sbin` };

/** Runs a shell script on the host, and resolves to its output. */
export async function onHost(script: string, cwd = "/"): Promise<string> {
  const { stdout } = await mustExec("sh", ["-ec", script], { cwd, env, timeoutMs });
  return stdout.trim();
}

/** Returns the package of the distribution's kernel, which Debian and Ubuntu name differently. */
export function defaultKernel(): string {
  const release = existsSync("/etc/os-release") ? readFileSync("/etc/os-release", "utf8") : "";
  return /^ID(?:_LIKE)?=.*\bubuntu\b/m.test(release) ? "linux-image-generic" : "linux-image-amd64";
}

/** Installs the packages that are missing, with sudo unless this is root. */
export async function installPackages(): Promise<void> {
  const { stdout } = await exec("dpkg", ["--get-selections", ...packages]);
  const missing = packages.filter((name) => !new RegExp(`^${name}\\s+(install|hold)$`, "m").test(stdout));
  if (missing.length === 0) return;

  console.error(`installing ${missing.join(" ")}`);
  const asRoot = process.getuid?.() === 0 ? "env" : "sudo";
  // `apt-get update` fails instead of waiting for another run of this suite, so the runs take turns.
  const aptGet = `flock /etc/apt ${asRoot} DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300`;
  await onHost(`${aptGet} update; ${aptGet} install --yes --no-install-recommends ${missing.join(" ")}`);
}

/**
 * Writes an initial RAM disk into `dir`, with `binary` as /bin/etclite. The kernel is downloaded once, and
 * not installed.
 */
export async function buildBootFiles(kernelPackage: string, binary: string, dir: string): Promise<BootFiles> {
  const kernelDir = await unpackKernel(kernelPackage);
  const root = join(dir, "initrd-root");
  for (const name of ["bin", "dev", "etc", "proc", "sys", "tmp", "data", "lower", "under"]) {
    mkdirSync(join(root, name), { recursive: true });
  }
  writeFileSync(join(root, "init"), init, { mode: 0o755 });

  const executables = new Map([["etclite", binary]]);
  for (const name of guestTools) executables.set(name, await onHost(`command -v ${name}`));
  for (const [name, path] of executables) {
    copyFileSync(path, join(root, "bin", name));
    // ldd fails for a static executable, and then lists nothing.
    const { stdout } = await exec("ldd", [path]);
    for (const library of stdout.match(/\/\S+/g) ?? []) {
      mkdirSync(join(root, dirname(library)), { recursive: true });
      copyFileSync(library, join(root, library));
    }
  }

  await onHost(
    `cp -r "${kernelDir}/modules" .; find . | cpio --create --format=newc --quiet >../initrd`,
    root,
  );
  rmSync(root, { recursive: true });
  return { kernel: join(kernelDir, "vmlinuz"), initrd: join(dir, "initrd") };
}

/** Returns a directory with `vmlinuz`, and `modules` whose names sort in the order of loading. */
async function unpackKernel(name: string): Promise<string> {
  // A metapackage depends on the image, and on Ubuntu also on packages of modules.
  const dependencies = await onHost(`apt-cache depends --recurse --important ${name}`);
  const versioned = dependencies.match(/^linux-(?:image|modules|modules-extra)-\d+\.\d+\.\d\S*/gm);
  if (versioned === null) throw new Error(`--kernel: ${name} is not a kernel package that apt knows`);

  const dir = join(toolsDir, `${versioned[0]}-${modules.length}-modules`);
  await prepareOnce(versioned[0], dir, async () => {
    const unpacked = join(dir, "unpacked");
    mkdirSync(unpacked, { recursive: true });
    mkdirSync(join(dir, "modules"));
    await onHost(
      `apt-get download ${versioned.join(" ")}
      for package in *.deb; do dpkg-deb --extract "$package" .; done
      [ -d lib ] || ln -s usr/lib lib
      cp boot/vmlinuz-* ../vmlinuz`,
      unpacked,
    );

    const [version] = readdirSync(join(unpacked, "lib/modules"));
    await onHost(`depmod --basedir . ${version}`, unpacked);
    const modprobe = `modprobe --dirname "${unpacked}" --set-version ${version} --all --show-depends`;
    const commands = await onHost(`${modprobe} ${modules.join(" ")}`);
    const paths = new Set(commands.match(/(?<=^insmod )\S+/gm));
    for (const [index, path] of [...paths].entries()) {
      const decompress = path.endsWith(".zst") ? "zstdcat" : "xzcat --force";
      await onHost(`${decompress} "${path}" >modules/${100 + index}-${basename(path).split(".")[0]}.ko`, dir);
    }
    rmSync(unpacked, { recursive: true });
  });
  return dir;
}
