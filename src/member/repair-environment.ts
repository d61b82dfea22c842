/** What a running member needs to decide on a repair, and to report those that it has made. */

import { basename } from "node:path";
import type { Config } from "../config/config.ts";
import { KilledRepairs } from "../datadir/killed-repairs.ts";
import { dirsOf, storesDirOf } from "../datadir/layout.ts";
import type { DataDir } from "../datadir/open-data.ts";
import { listRepairs } from "../datadir/repair-records.ts";
import { findAbandonedSnapshots, findOwnSnapshot } from "../datadir/stop-snapshot-file.ts";
import type { Fault } from "../lib/problems.ts";
import { policyOf } from "../recovery/policy.ts";
import { walExtentOf } from "../recovery/rebuild/wal-extent.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { existsBlocking } from "../runtime/files/exists.ts";
import { systemClock } from "../runtime/system-clock.ts";
import type { RepairEnvironment } from "../server/corruption/prospects.ts";

/** Undefined if the settings permit no repair. */
export function repairEnvironmentOf(
  config: Config,
  { walDir }: DataDir,
  runId = "",
): RepairEnvironment | undefined {
  const { mayRepair, mayLose } = policyOf(config);
  if (!mayRepair || walDir === undefined) return undefined;

  const requireSpace = async (bytes: number) => {
    const { requireSpaceForRepair } = await import("../datadir/copy-space.ts");
    return requireSpaceForRepair(dirsOf(config), bytes);
  };
  const backupEnd = async () => (await import("./base-sources.ts")).backupEndOf(config);
  const snapshotEnd = async () => (await findOwnSnapshot(dirsOf(config)))?.position.appliedIndex ?? 0;

  return {
    walExtent: () => walExtentOf({ disk: nodeDisk, dir: walDir, clock: systemClock }),
    mayLose,
    runId,
    killedRepairs: () => new KilledRepairs(storesDirOf(config.dataDir)).obstacle(),
    requireSpace,
    snapshotEnd,
    backupEnd: config.backupTo === "" ? undefined : backupEnd,
  };
}

/** Returns a source of problems, which lists each automatic repair until its old files are deleted. */
export async function repairFaults(storesDir: string): Promise<() => Fault[]> {
  const repairs = (await listRepairs(storesDir)).filter(({ isAutomatic }) => isAutomatic);

  const faultOf = (quarantine: string): Fault => ({
    kind: "repaired",
    subject: quarantine,
    text: `has repaired its database; the old files are in member/snap/etclite/${basename(quarantine)}`,
  });
  return () =>
    repairs
      .map(({ quarantine }) => quarantine)
      .filter(isKept)
      .map(faultOf);
}

/**
 * Returns a source of problems, which lists each snapshot with writes that a single member has lost, until
 * that file is removed. Call it once the WAL is open.
 */
export async function lostWriteFaults(config: Config): Promise<() => Fault[]> {
  const snapshots = await findAbandonedSnapshots(dirsOf(config));
  return () =>
    snapshots
      .filter(({ path }) => isKept(path))
      .map(({ path, position }) => ({
        kind: "data-loss",
        subject: path,
        text: `has lost writes that the snapshot of an earlier stop has, up to revision ${position.revision}: ${path}`,
        remedy: "restore that file with `etclite utl snapshot restore`, or repeat those writes and delete it",
      }));
}

function isKept(path: string): boolean {
  try {
    return existsBlocking(path);
  } catch {
    return true;
  }
}
