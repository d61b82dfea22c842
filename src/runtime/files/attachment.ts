/** Tells whether a disk was attached again. It may then have lost its power, although the host has not. */
import { readdirSync, readFileSync, realpathSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { isWithin, unescapeMountField } from "./mounts.ts";

/** Where Linux describes its disks and mounts. */
interface DiskTables {
  readonly sysfs: string;
  readonly mountinfo: string;
}

const systemTables: DiskTables = { sysfs: "/sys", mountinfo: "/proc/self/mountinfo" };

/**
 * Returns the sequence numbers of the disks that hold `dir`. Linux gives a disk a new one at each attachment,
 * since 5.15. Empty if they are unknown, as for a network share. Never throws.
 * @see `diskseq` in Linux's Documentation/ABI/stable/sysfs-block.
 */
export function diskSequencesOf(dir: string, tables = systemTables): string[] {
  if (process.platform !== "linux") return [];

  try {
    return sequencesOf(blockDeviceOf(dir, tables));
  } catch {
    return [];
  }
}

/** Returns the device's directory in sysfs. */
function blockDeviceOf(dir: string, { sysfs, mountinfo }: DiskTables): string {
  // The layout of `dev_t`, as in glibc's major(3) and minor(3).
  const { dev } = statSync(dir, { bigint: true });
  const major = (dev >> 8n) & 0xfffn;
  const minor = (dev & 0xffn) | ((dev >> 12n) & 0xffff_ff00n);
  if (major !== 0n) return realpathSync(join(sysfs, "dev", "block", `${major}:${minor}`));

  // Btrfs invents its device numbers, but its mount names the device.
  const source = mountSourceOf(realpathSync(dir), mountinfo);
  const name = basename(source.startsWith("/dev/mapper/") ? realpathSync(source) : source);
  return realpathSync(join(sysfs, "class", "block", name));
}

/** @see proc_pid_mountinfo(5). */
function mountSourceOf(path: string, mountinfo: string): string {
  let innermost = { point: "", source: "none" };
  for (const line of readFileSync(mountinfo, "utf8").trim().split("\n")) {
    const fields = line.split(" ").map(unescapeMountField);
    const point = fields[4]!;
    if (isWithin(path, point) && point.length >= innermost.point.length)
      innermost = { point, source: fields.at(-2)! };
  }
  return innermost.source;
}

/** Includes the disks below a logical volume or a RAID array, which outlasts their attachment. */
function sequencesOf(device: string): string[] {
  const isPartition = readdirSync(device).includes("partition");
  const disk = isPartition ? join(device, "..") : device;

  const slaves = join(disk, "slaves");
  const below = readdirSync(slaves).flatMap((name) => sequencesOf(realpathSync(join(slaves, name))));
  return [readFileSync(join(disk, "diskseq"), "latin1").trim(), ...below.sort()];
}
