/**
 * Detects that the disk of a directory is not mounted. Its path then leads to the file system below the mount
 * point, where the directory appears empty and would be created again. Linux only: elsewhere the tables are
 * missing, and nothing is detected.
 */

import { readdir, readFile, readlink, realpath, stat } from "node:fs/promises";
import { basename, dirname, join, relative, resolve } from "node:path";
import { replaceFile } from "../../lib/disk.ts";
import { nodeDisk } from "../disk/disk.ts";

/** The files that list mount points. */
export interface MountTables {
  /** @see proc_pid_mountinfo(5). */
  readonly mountinfo: string;
  /** @see fstab(5). */
  readonly fstab: string;
  /** The directory of the administrator's systemd.mount(5) units. */
  readonly units: string;
  /**
   * The mount points that `recordMounts` has seen, one per line. It covers disks that a script or udev
   * mounts.
   */
  readonly record: string | undefined;
}

const systemTables = (): MountTables => ({
  mountinfo: "/proc/self/mountinfo",
  fstab: "/etc/fstab",
  units: "/etc/systemd/system",
  record: process.env["ETCLITE_MOUNT_RECORD"] || undefined,
});

/** Linux's limit for one path. */
const linksMax = 40;

/** The message names the mount point and the ways out. */
export class MissingDiskError extends Error {
  readonly mountPoint: string;

  constructor(dir: string, { point, listedIn }: ExpectedMount) {
    super(
      `the disk of ${dir} is not mounted at ${point}: mount it, or an empty replacement. ` +
        `If the directory no longer has its own disk, remove ${point} from ${listedIn}`,
    );
    this.mountPoint = point;
  }
}

interface ExpectedMount {
  readonly point: string;
  readonly listedIn: string;
}

interface Mount {
  readonly id: string;
  readonly device: string;
  /** The directory of the file system that appears at `point`. */
  readonly root: string;
  readonly point: string;
  /** Btrfs can mount a subvolume at the place where it appears anyway. */
  readonly isSubvolume: boolean;
}

/** Whether `path` is `dir` or below it. Both must be absolute and normalized. */
export const isWithin = (path: string, dir: string): boolean =>
  dir === "/" || `${path}/`.startsWith(`${dir}/`);

/** Decodes the octal escapes in a field of fstab or mountinfo, such as `\040` for a space. */
export const unescapeMountField = (field: string): string =>
  field.replace(/\\([0-7]{3})/g, (_, octal) => String.fromCharCode(Number.parseInt(octal, 8)));

/**
 * Resolves with an error for a mount point that is on the path to one of `dirs` and has no disk. Never
 * rejects.
 */
export async function findMissingDisk(
  dirs: readonly string[],
  tables = systemTables(),
): Promise<MissingDiskError | undefined> {
  const [declared, recorded] = await Promise.all([readDeclared(tables), readRecorded(tables)]);
  if (declared.length === 0 && recorded.length === 0) return undefined;

  const mounts = await readMounts(tables);
  if (mounts.length === 0) return undefined;

  const paths = await Promise.all(
    dirs.map(async (dir) => ({ given: resolve(dir), real: await resolveLinks(dir) })),
  );
  for (const expected of [...declared, ...recorded]) {
    const isBelowPoint = (path: string) => isWithin(path, expected.point);
    const dir = paths.find(({ given, real }) => isBelowPoint(given) || isBelowPoint(real))?.given;
    if (dir === undefined) continue;

    const point = await resolveLinks(expected.point);
    const pointsOnPath = pointsOn(await resolveLinks(dir), mounts);
    const hasInnerDisk = pointsOnPath.some((inner) => isWithin(inner, point));
    if (hasInnerDisk || hasDisk(point, mounts)) continue;

    // Files at the path are the live data, unless the disk that would cover them is still declared and has
    // been in use.
    const isListed = (list: ExpectedMount[]) => list.some((other) => other.point === expected.point);
    const isCertain = isListed(declared) && isListed(recorded);
    if (isCertain) return new MissingDiskError(dir, expected);

    const files = await listOrEmpty(dir);
    if (files.length === 0) return new MissingDiskError(dir, expected);
  }
  return undefined;
}

/** @throws MissingDiskError as found by `findMissingDisk`. */
export async function requireDisks(dirs: readonly string[]): Promise<void> {
  const missing = await findMissingDisk(dirs);
  if (missing !== undefined) throw missing;
}

/** Resolves with the mount points on the path to `dir`, apart from the root. The innermost is last. */
export async function mountPointsOf(dir: string, tables = systemTables()): Promise<string[]> {
  const [path, mounts] = await Promise.all([resolveLinks(dir), readMounts(tables)]);
  return pointsOn(path, mounts);
}

/**
 * Notes the mount point of the disk that holds the file at `path`, whether or not a table declares it.
 * Resolves with a check that rejects while `path` leads below that mount point instead. The check costs one
 * `stat` unless the file has been replaced.
 */
export async function createMountCheck(path: string, tables = systemTables()): Promise<() => Promise<void>> {
  const absolute = resolve(path);
  const point = (await mountPointsOf(absolute, tables)).at(-1);
  let checkedFile: string | undefined;

  return async () => {
    if (point === undefined) return;

    const found = await stat(absolute).catch(() => undefined);
    const file = found && `${found.dev}:${found.ino}`;
    if (file !== undefined && file === checkedFile) return;

    const [real, mounts] = await Promise.all([resolveLinks(absolute), readMounts(tables)]);
    // An unreadable table, as without a free descriptor, is no evidence of a missing disk.
    if (mounts.length === 0) return;

    const isDetached = isWithin(real, point) && !hasDisk(point, mounts);
    if (isDetached) throw new Error(`the disk of ${absolute} is no longer mounted at ${point}`);
    checkedFile = file;
  };
}

function pointsOn(path: string, mounts: readonly Mount[]): string[] {
  const points = new Set(mounts.map(({ point }) => point));
  return [...points]
    .filter((point) => point !== "/" && isWithin(path, point) && hasDisk(point, mounts))
    .sort();
}

/**
 * Replaces the record, if the service has one, with the current mount points of `dirs`. Rejects with the
 * system's error.
 */
export async function recordMounts(dirs: readonly string[], tables = systemTables()): Promise<void> {
  const { record } = tables;
  if (record === undefined) return;

  const points = await Promise.all(dirs.map((dir) => mountPointsOf(dir, tables)));
  const text = [...new Set(points.flat())].map((point) => `${point}\n`).join("");
  const recorded = await readOrEmpty(record);
  if (text !== recorded) await replaceFile(nodeDisk, dirname(record), basename(record), text);
}

/** Returns the device, as `MAJOR:MINOR`, of the mount that holds an open file. Undefined if it is unknown. */
export async function mountedDeviceOf(descriptor: number): Promise<string | undefined> {
  const fdinfo = await readOrEmpty(`/proc/self/fdinfo/${descriptor}`);
  const id = /^mnt_id:\s*(\d+)/m.exec(fdinfo)?.[1];
  const mounts = await readMounts(systemTables());
  return mounts.find((mount) => mount.id === id)?.device;
}

/**
 * Like `realpath`, but the path and the targets of its links need not exist. Unlike Bun's, it needs no /proc.
 */
export async function resolveLinks(path: string, linksLeft = linksMax): Promise<string> {
  const absolute = resolve(path);
  const real = await realpath(absolute).catch(() => undefined);
  if (real !== undefined) return real;

  const isRoot = dirname(absolute) === absolute;
  if (isRoot) return absolute;

  const parent = await resolveLinks(dirname(absolute), linksLeft);
  const entry = join(parent, basename(absolute));
  const target = await readlink(entry).catch(() => undefined);
  if (target === undefined || linksLeft === 0) return entry;
  return resolveLinks(resolve(parent, target), linksLeft - 1);
}

/**
 * systemd's `ReadWritePaths=` binds a directory to itself, so that even a bare mount point is listed as a
 * mount.
 */
function hasDisk(point: string, mounts: readonly Mount[]): boolean {
  const above = mounts.filter((mount) => mount.point !== point && isWithin(point, mount.point));
  const isBoundToItself = ({ device, root }: Mount) =>
    above.some((outer) => {
      const coveredDir = join(outer.root, relative(outer.point, point));
      return outer.device === device && coveredDir === root;
    });

  const atPoint = mounts.filter((mount) => mount.point === point);
  return atPoint.some((mount) => mount.isSubvolume || !isBoundToItself(mount));
}

async function readMounts({ mountinfo }: MountTables): Promise<Mount[]> {
  return (await readLines(mountinfo)).map((line) => {
    const fields = line.split(" ").map(unescapeMountField);
    const [id = "", , device = "", root = "", point = ""] = fields;
    const options = fields.at(-1)!.split(",");
    return { id, device, root, point, isSubvolume: options.includes(`subvol=${root}`) };
  });
}

async function readDeclared({ fstab, units }: MountTables): Promise<ExpectedMount[]> {
  const declared: ExpectedMount[] = [];
  const add = (source: string | undefined, point: string | undefined, listedIn: string) => {
    if (source === undefined || !point?.startsWith("/")) return;

    // A directory that is bound to itself has no disk of its own.
    const resolved = resolve(point);
    const isOwnSource = source.startsWith("/") && resolve(source) === resolved;
    if (resolved !== "/" && !isOwnSource) declared.push({ point: resolved, listedIn });
  };

  for (const line of await readLines(fstab)) {
    const [source, point] = line.split(/\s+/).map(unescapeMountField);
    add(source, point, fstab);
  }

  for (const name of await listOrEmpty(units)) {
    if (!name.endsWith(".mount")) continue;

    const unit = join(units, name);
    const text = await readOrEmpty(unit);
    const source = /^What\s*=\s*(.*\S)/m.exec(text)?.[1];
    const point = /^Where\s*=\s*(.*\S)/m.exec(text)?.[1];
    add(source, point, unit);
  }
  return declared;
}

async function readRecorded({ record }: MountTables): Promise<ExpectedMount[]> {
  if (record === undefined) return [];
  return (await readLines(record)).map((point) => ({ point, listedIn: record }));
}

/** Leaves out blank lines and comments. */
async function readLines(path: string): Promise<string[]> {
  const lines = (await readOrEmpty(path)).split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

const readOrEmpty = (path: string): Promise<string> => readFile(path, "utf8").catch(() => "");
const listOrEmpty = (dir: string): Promise<string[]> => readdir(dir).catch(() => []);
