/** Moves the unusable data of a member aside before it rejoins under a new ID. Nothing is deleted. */
import { stat } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import type { Config } from "../../config/config.ts";
import { humanBytes } from "../../lib/human-bytes.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { exists } from "../../lib/runtime/exists.ts";
import { recordFileNames } from "../../replication/raft/auto/bootstrap-record.ts";
import { reserveName } from "../../server/datadir/data-disks.ts";
import { quarantinePrefix, resolveDataPaths } from "../../server/datadir/data-paths.ts";
import { type FreeBytes, freeOnDisk, spareBytes } from "../../server/datadir/import-space.ts";

/** The files and directories of a member other than its WAL and its bootstrap record. */
const names = ["store", "store.2", "snapshots"];

/**
 * Moves the WAL and the backend into subdirectories named after `now`, and returns those directories. The WAL moves first: an
 * interruption then leaves a backend without a WAL, which no server accepts as valid.
 */
export async function quarantineDataDir(config: Config, now: Date): Promise<string[]> {
  const dir = resolve(config.dataDir);
  const walDir = config.walDir === "" ? undefined : resolve(config.walDir);
  const paths = await resolveDataPaths(dir, walDir);
  const suffix = await freeName([paths.log, paths.stores, join(dir, "member")], now);
  const created = new Set<string>();
  const move = async (path: string, to: string) => {
    if (!(await exists(path))) return;
    await nodeDisk.makeDir(to);
    created.add(to);
    await nodeDisk.rename(path, join(to, path.slice(dirname(path).length + 1)));
    await nodeDisk.syncDir(to);
    await nodeDisk.syncDir(dirname(path));
  };
  // The WAL directory may be a mount point, which cannot be renamed, so its files are moved.
  const logFiles = await nodeDisk.list(paths.log).catch(() => []);
  for (const name of logFiles
    .filter((file) => !file.startsWith(quarantinePrefix) && file !== reserveName)
    .sort()
    .reverse()) {
    await move(join(paths.log, name), join(paths.log, suffix));
  }
  for (const name of names) await move(join(paths.stores, name), join(paths.stores, suffix));
  for (const name of recordFileNames) await move(join(dir, "member", name), join(dir, "member", suffix));
  return [...created];
}

/** Adds a counter if the name for this second is taken. */
async function freeName(dirs: readonly string[], now: Date): Promise<string> {
  const name = `${quarantinePrefix}${now.toISOString().replaceAll(/[-:]|\.\d+/g, "")}`;
  const taken = new Set((await Promise.all(dirs.map((dir) => nodeDisk.list(dir).catch(() => [])))).flat());
  for (let count = 1; ; count++) {
    const candidate = count === 1 ? name : `${name}-${count}`;
    if (!taken.has(candidate)) return candidate;
  }
}

/**
 * Checks that a copy as large as the current backend fits beside it. A disk that keeps corrupting data would
 * otherwise fill up.
 * @throws Error if there is not enough disk space. The message suggests what to remove.
 */
export async function checkDiskSpaceForSnapshot(
  config: Config,
  freeBytes: FreeBytes = freeOnDisk,
): Promise<void> {
  if (config.storageBackend === "memory") return;
  const { stores } = await resolveDataPaths(
    resolve(config.dataDir),
    config.walDir === "" ? undefined : resolve(config.walDir),
  );
  const needed = (await bytesIn(join(stores, "store"))) + spareBytes;
  const free = await freeBytes(stores);
  if (free >= needed) return;
  const kept = (await nodeDisk.list(stores)).filter((name) => name.startsWith(quarantinePrefix)).sort();
  const remove =
    kept.length === 0
      ? "free disk space there"
      : `remove earlier quarantined data if it is not needed: rm -r ${kept.map((name) => join(stores, name)).join(" ")}`;
  throw new Error(
    `this member cannot use its data, and lacks disk space for a copy of the cluster's: about ${humanBytes(needed)} are needed in ` +
      `${stores}, and ${humanBytes(free)} are free there; ${remove}`,
  );
}

async function bytesIn(dir: string): Promise<number> {
  const names = await nodeDisk.list(dir).catch(() => []);
  const sizes = await Promise.all(names.map(async (name) => (await stat(join(dir, name))).size));
  return sizes.reduce((sum, size) => sum + size, 0);
}
