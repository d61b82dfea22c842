/**
 * What all hosts of a run share: the package, the root file system, a network without a route to the outside,
 * and a cgroup.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { createSync } from "tar";
import { buildDeb } from "../../../scripts/release/deb.ts";
import type { Architecture } from "../../../scripts/release/libc.ts";
import { currentVersion } from "../../../scripts/release/version.ts";
import { debianImage } from "../../framework/debian.ts";
import { killOnExit, mustExec } from "../../framework/exec.ts";
import { repository } from "../../framework/paths.ts";
import { architecture } from "../../framework/release-suite.ts";
import { releasedBuild } from "../../framework/released.ts";

export interface Lab {
  readonly dir: string;
  readonly deb: string;
  /** The package with the binary of 0.5.0. */
  readonly releasedDeb: string;
  /** The read-only root file system. */
  readonly image: string;
  readonly cgroup: string;
}

const guestPackages = ["systemd", "dbus", "curl", "strace"];
/** The Debian packages of the commands that the suite runs outside the containers. */
const hostPackages = {
  debootstrap: "debootstrap",
  "systemd-nspawn": "systemd-container",
  ip: "iproute2",
  "mkfs.ext4": "e2fsprogs",
};
/** A host that also has version 1 mounts version 2 here. */
const hybridCgroups = "/sys/fs/cgroup/unified";

const debIn = (dir: string): string => join(dir, "etclite.deb");
const releasedDirIn = (dir: string): string => join(dir, "released");

function cgroupOf(dir: string): string {
  const root = existsSync(hybridCgroups) ? hybridCgroups : "/sys/fs/cgroup";
  const own = /^0::(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))![1]!;
  return join(root, own, basename(dir));
}

/**
 * Does what needs the network, and then runs the suite again with `--inside`, in namespaces whose end removes
 * all of its processes, mounts and links. Resolves with the exit status.
 */
export async function runInNamespaces(dir: string, binary: string, deb: string | undefined): Promise<number> {
  if (process.getuid?.() !== 0) throw new Error("the systemd suite must run as root");
  await installHostPackages();
  await debianImage();
  await debianImage(guestPackages);
  if (deb === undefined) buildPackage(dir, binary);
  else copyFileSync(deb, debIn(dir));

  // The suffix sorts below 0.5.0, so that apt sees a downgrade from any build.
  const releasedVersion = { ...currentVersion(), name: "0.5.0-released" };
  buildPackage(releasedDirIn(dir), (await releasedBuild("0.5.0")).binary, releasedVersion);

  const cgroup = cgroupOf(dir);
  mkdirSync(cgroup);
  // A cgroup stays busy briefly after its processes were killed.
  const removal = 'for _ in $(seq 50); do find "$0" -depth -type d -delete && break; sleep 0.1; done';
  process.once("exit", () => spawnSync("sh", ["-c", removal, cgroup]));

  const command = [process.execPath, join(import.meta.dirname, "run.ts"), ...process.argv.slice(2)];
  const namespaces = ["--net", "--pid", "--kill-child", "--mount-proc"];
  // The shell is PID 1, and reaps orphans.
  const script = ["bash", "-c", '"$@"; exit $?', "-", ...command];
  const child = spawn("unshare", [...namespaces, ...script, "--inside", dir], { stdio: "inherit" });
  killOnExit(child);
  const [status] = await once(child, "exit");
  return status ?? 1;
}

/** Call it inside the namespaces. */
export async function enterLab(dir: string): Promise<Lab> {
  // systemd-nspawn keeps state in /run, and current versions of systemd need cgroup version 2 at the usual
  // path.
  await mustExec("mount", ["-t", "tmpfs", "run", "/run"]);
  if (existsSync(hybridCgroups)) await mustExec("mount", ["--bind", hybridCgroups, "/sys/fs/cgroup"]);
  await mustExec("ip", ["link", "add", "lan", "up", "type", "bridge"]);
  const debs = { deb: debIn(dir), releasedDeb: debIn(releasedDirIn(dir)) };
  return { dir, ...debs, image: await debianImage(guestPackages), cgroup: cgroupOf(dir) };
}

async function installHostPackages(): Promise<void> {
  const isMissing = (command: string) => spawnSync("sh", ["-c", `command -v ${command}`]).status !== 0;
  const missing = Object.entries(hostPackages).flatMap(([command, name]) =>
    isMissing(command) ? [name] : [],
  );
  if (missing.length === 0) return;

  const options = { timeoutMs: 600_000 };
  await mustExec("apt-get", ["update"], options);
  await mustExec("apt-get", ["install", "--yes", "--no-install-recommends", ...missing], options);
}

/** Packages `binary` as a release does, from an archive that lacks only the documents. */
function buildPackage(dir: string, binary: string, version = currentVersion()): void {
  const contents = join(dir, "archive");
  mkdirSync(contents, { recursive: true });
  copyFileSync(binary, join(contents, "etcd"));
  for (const path of ["LICENSE", "deploy/systemd/etclite.service"])
    copyFileSync(join(repository, path), join(contents, basename(path)));

  const archive = `${contents}.tar`;
  createSync({ file: archive, cwd: dir }, [basename(contents)]);
  buildDeb(version, architecture as Architecture, archive, debIn(dir));
}
