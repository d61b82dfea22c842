/** The memory that the operating system allows this process. */
import { totalmem } from "node:os";
import { unescapeMountField } from "../files/mounts.ts";
import { readOrEmpty, reservationLimit } from "../process/reservation-limit.ts";

export interface SystemMemory {
  readonly bytes: number;
  readonly source: "cgroup" | "host" | "reservation limit";
}

const mountTable = "/proc/self/mountinfo";

let detect: (() => SystemMemory) | undefined;
let detected: SystemMemory | undefined;

/**
 * Returns the lowest of the host's memory, the cgroup's limit and half of a reservation limit, as of the
 * first call or the last `refreshSystemMemory`.
 */
export function systemMemory(): SystemMemory {
  return detected ?? refreshSystemMemory();
}

/** Reads the cgroup's limit again, and returns the new `systemMemory`. Never throws. */
export function refreshSystemMemory(): SystemMemory {
  detect ??= createMemoryDetector(readOrEmpty);
  detected = detect();
  return detected;
}

/**
 * Returns a function that reads the cgroup's limit at each call. `read` returns a file's text, or "" if it
 * fails. The file's last text then applies, so that a flood which takes all descriptors does not lift
 * the limit.
 */
export function createMemoryDetector(read: (path: string) => string): () => SystemMemory {
  const hostBytes = hostMemoryBytes(read);
  // Thread stacks and free parts of the heaps count against a reservation limit, but not as used memory.
  const usableBytes = (reservationLimit(read)?.limitBytes ?? Number.POSITIVE_INFINITY) / 2;

  const lastTexts = new Map<string, string>();
  const readOrLast = (path: string): string => {
    const text = read(path);
    if (text !== "") lastTexts.set(path, text);
    return lastTexts.get(path) ?? "";
  };

  // With thousands of mounts, reading their table blocks the event loop for over 10 ms.
  let cgroupMounts: string | undefined;
  const readFile = (path: string): string => {
    if (path !== mountTable) return readOrLast(path);

    cgroupMounts ??= cgroupMountsIn(read(path));
    return cgroupMounts ?? "";
  };

  return () => {
    const candidates: SystemMemory[] = [
      { bytes: hostBytes, source: "host" },
      { bytes: cgroupLimitBytes(readFile), source: "cgroup" },
      { bytes: usableBytes, source: "reservation limit" },
    ];
    return candidates.reduce((lowest, next) => (next.bytes < lowest.bytes ? next : lowest));
  };
}

/**
 * A system container, as of LXC, cannot see the cgroup that limits it. Only its /proc/meminfo shows the
 * limit, whereas sysinfo(2) describes the physical host. A daemon outside the container serves that file, so
 * polling it could block the event loop.
 */
function hostMemoryBytes(read: (path: string) => string): number {
  const shownKiB = Number(/^MemTotal:\s+(\d+) kB$/m.exec(read("/proc/meminfo"))?.[1]);
  return shownKiB > 0 ? Math.min(totalmem(), shownKiB * 1024) : totalmem();
}

/** Returns the lines of the mount table that describe cgroups, or undefined if it could not be read. */
function cgroupMountsIn(table: string): string | undefined {
  if (table === "") return undefined;

  const mounts = table.split("\n").filter((mount) => mount.includes(" - cgroup"));
  return mounts.join("\n");
}

/**
 * Returns the lowest memory limit of this process's cgroup and its visible ancestors, or Infinity if there is
 * none. `read` returns a file's text, or "" if it is missing.
 * @see cgroups(7) for /proc/self/cgroup, and proc_pid_mountinfo(5).
 */
export function cgroupLimitBytes(read: (path: string) => string): number {
  const memberships = read("/proc/self/cgroup");
  // On a host that mounts both versions, the memory controller belongs to version 1.
  const v1 = /^\d+:(?:[^:\n]*,)?memory(?:,[^:\n]*)?:(.*)$/m.exec(memberships)?.[1];
  const cgroup = v1 ?? /^0::(.*)$/m.exec(memberships)?.[1];
  if (cgroup === undefined) return Number.POSITIVE_INFINITY;

  const isMount = v1 === undefined ? / - cgroup2 / : / - cgroup \S+ (?:\S*,)?memory(?:,|$)/;
  // Above memory.high, the kernel throttles the process.
  const files = v1 === undefined ? ["memory.max", "memory.high"] : ["memory.limit_in_bytes"];

  const limits = read(mountTable)
    .split("\n")
    .filter((mount) => isMount.test(mount))
    .flatMap((mount) => directoriesOf(cgroup, mount))
    .flatMap((directory) => files.map((file) => Number(read(`${directory}/${file}`))));
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

/** Returns the directories of `cgroup` and of its ancestors within a mount, which may show only a subtree. */
function directoriesOf(cgroup: string, mount: string): string[] {
  const [root = "", mountPoint = ""] = mount.split(" ").slice(3, 5).map(unescapeMountField);
  const prefix = root === "/" ? root : `${root}/`;
  if (!`${cgroup}/`.startsWith(prefix)) return [];
  const directories = [mountPoint];
  for (const name of cgroup.slice(prefix.length).split("/")) {
    if (name !== "") directories.push(`${directories.at(-1)}/${name}`);
  }
  return directories;
}
