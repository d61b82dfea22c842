/**
 * A private host for container engines and kubelets, which rewrite the firewall, the routes, /etc and kernel
 * settings. It consists of namespaces and a cgroup, so nothing remains when its first process exits. It has
 * no route to the outside.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { mustExec } from "../exec.ts";

/** The address of the host's only network interface. */
export const hostAddress = "198.51.100.1";

const cgroupRoot = "/sys/fs/cgroup";
const isCgroupV2 = existsSync(join(cgroupRoot, "cgroup.controllers"));

/**
 * Exits with status 2 unless this process is root and finds all commands. `packages` maps each command to its
 * Debian package.
 */
export function requireRootAnd(packages: Readonly<Record<string, string>>): void {
  const needed = Object.entries({ ip: "iproute2", iptables: "iptables", ...packages });
  const missing = needed.filter(([command]) => spawnSync("sh", ["-c", `command -v ${command}`]).status !== 0);
  if (missing.length === 0 && process.getuid?.() === 0) return;

  const names = new Set(missing.map(([, name]) => name));
  console.error(
    names.size > 0 ? `install these Debian packages: ${[...names].join(" ")}` : "run this as root",
  );
  process.exit(2);
}

/**
 * Runs `script` on a new host, and resolves to its exit status. The script receives `setup` from `enterHost`.
 * The host keeps its files in `setup.dir`, which must be removed from outside, where none of the host's
 * mounts exist.
 */
export async function runOnHost<Setup extends { readonly dir: string }>(
  script: string,
  setup: Setup,
): Promise<number> {
  const groups = createCgroups(basename(setup.dir));

  // The cgroup namespace starts at the group. In version 2, a group with processes cannot delegate
  // controllers, so they move on to a leaf.
  const moveTo = (leaf: string) =>
    groups.map((group) => `echo $$ >'${join(group, leaf, "cgroup.procs")}'`).join(" && ");
  const command = [
    ["sh", "-c", `${moveTo(".")} && exec unshare --cgroup "$@"`, "-"],
    [
      "sh",
      "-c",
      `${moveTo("suite")} && exec unshare --net --uts --ipc --pid --kill-child --mount-proc "$@"`,
      "-",
    ],
    // This shell is process 1, and reaps orphans.
    ["bash", "-c", '"$@"; exit $?', "-"],
    [process.execPath, script, JSON.stringify(setup)],
  ].flat();

  // Variables that select an engine, a cluster or a proxy would lead outside the host.
  const home = join(setup.dir, "home");
  mkdirSync(home);
  const child = spawn(command[0]!, command.slice(1), {
    stdio: "inherit",
    env: { PATH: process.env["PATH"], HOME: home },
  });

  process.prependOnceListener("exit", () => {
    child.kill("SIGKILL");
    for (const group of groups) removeCgroup(group);
  });
  const [status] = await once(child, "exit");
  return status ?? 1;
}

/**
 * The hierarchies of cgroup version 1, each with its controllers or name, its mount point and this process's
 * group.
 */
function hierarchies(): { readonly options: string; readonly mountPoint: string; readonly own: string }[] {
  const lines = readFileSync("/proc/self/cgroup", "utf8").matchAll(/^\d+:(.+?):(\/.*)$/gm);
  return [...lines].map(([, options = "", own = ""]) => {
    return { options, own, mountPoint: join(cgroupRoot, options.replace("name=", "")) };
  });
}

/** In version 1, the groups are below this process's own, whose limits therefore apply. */
function createCgroups(name: string): string[] {
  const parents = isCgroupV2
    ? [cgroupRoot]
    : hierarchies().map(({ mountPoint, own }) => join(mountPoint, own));
  const groups = parents.map((parent) => join(parent, name));

  for (const group of groups.flatMap((top) => [top, join(top, "suite")])) {
    mkdirSync(group);
    if (isCgroupV2) continue;

    // A new cpuset has no CPUs, and accepts no process.
    for (const file of ["cpuset.cpus", "cpuset.mems"].filter((one) => existsSync(join(group, one))))
      writeFileSync(join(group, file), readFileSync(join(dirname(group), file)));
  }
  return groups;
}

/** Waits up to 20 s for the killed processes to leave the group. */
function removeCgroup(group: string): void {
  const attempts =
    'for _ in $(seq 100); do find "$0" -depth -type d -delete && exit; sleep 0.2; done; exit 1';
  if (spawnSync("sh", ["-c", attempts, group]).status !== 0)
    console.error(`cannot remove the cgroup ${group}`);
}

/** Completes the host from inside, and returns the `setup` of `runOnHost`. */
export async function enterHost<Setup extends { readonly dir: string }>(): Promise<Setup> {
  if (process.ppid !== 1 || process.argv[2] === undefined)
    throw new Error("only runOnHost may start this script");
  const setup = JSON.parse(process.argv[2]) as Setup;

  await mountKernelFileSystems();
  await mountPrivateDirs(join(setup.dir, "overlays"));
  // A kubelet propagates mounts to its containers.
  await mount("--make-rshared", "/");

  await mustExec("hostname", ["node"]);
  for (const line of [
    "link set lo up",
    "link add eth0 up type veth peer name eth0-peer",
    "link set eth0-peer up",
    `address add ${hostAddress}/24 dev eth0`,
    "route add default dev eth0",
  ])
    await mustExec("ip", line.split(" "));
  return setup;
}

export const mount = (...args: readonly string[]): Promise<unknown> => mustExec("mount", args);

async function mountKernelFileSystems(): Promise<void> {
  await mount("-t", "sysfs", "-o", "ro", "sysfs", "/sys");
  if (isCgroupV2) {
    await mount("-t", "cgroup2", "cgroup2", cgroupRoot);
    const controllers = readFileSync(join(cgroupRoot, "cgroup.controllers"), "utf8");
    writeFileSync(join(cgroupRoot, "cgroup.subtree_control"), controllers.replaceAll(/\w+/g, "+$&"));
  } else {
    await mount("-t", "tmpfs", "tmpfs", cgroupRoot);
    for (const { options, mountPoint } of hierarchies()) {
      mkdirSync(mountPoint);
      await mount("-t", "cgroup", "-o", options.replace(/^name=/, "none,$&"), "cgroup", mountPoint);
    }
  }

  // Of the kernel's settings, only those of the network belong to a namespace.
  await mount("--bind", "-o", "ro", "/proc/sys", "/proc/sys");
  await mount("--bind", "/proc/sys/net", "/proc/sys/net");
  await mount("-o", "remount,bind,rw", "/proc/sys/net");
}

async function mountPrivateDirs(overlays: string): Promise<void> {
  for (const path of ["/etc", "/opt", "/var"]) {
    const [upper, work] = [join(overlays, path, "upper"), join(overlays, path, "work")];
    for (const dir of [upper, work]) mkdirSync(dir, { recursive: true });
    await mount("-t", "overlay", "-o", `lowerdir=${path},upperdir=${upper},workdir=${work}`, "overlay", path);
  }
  for (const path of ["/run", "/dev/shm"]) await mount("-t", "tmpfs", "tmpfs", path);

  // The outer host's files may be links, and its own engine's settings do not apply here.
  for (const path of ["/etc/resolv.conf", "/etc/hosts", "/etc/docker", "/etc/cni"])
    rmSync(path, { recursive: true, force: true });
  writeFileSync("/etc/resolv.conf", `nameserver ${hostAddress}\n`);
  writeFileSync("/etc/hosts", `127.0.0.1 localhost\n${hostAddress} node\n`);
}
