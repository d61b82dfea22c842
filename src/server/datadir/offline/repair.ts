/**
 * Replaces the corrupt database of a stopped single member, for `utl repair` and for a member that heals
 * itself.
 */

import { join } from "node:path";
import { decodeLogMetadata } from "../../../codec/log-metadata.ts";
import type { RaftIndex, Revision, Term } from "../../../lib/ids.ts";
import { rm } from "../../../lib/runtime/disk/claimed-files.ts";
import { confirmRead } from "../../../lib/runtime/disk/confirm-read.ts";
import { nodeDisk } from "../../../lib/runtime/disk/disk.ts";
import { systemClock } from "../../../lib/runtime/system-clock.ts";
import { bumpRevision, type RevisionBump } from "../../../replication/raft/revision-bump.ts";
import {
  appliedPosition,
  deriveMetadata,
  describeLoss,
  replacementOf,
  termOf,
} from "../../../replication/raft/start/reconcile.ts";
import { storedConfState } from "../../../state/membership/conf-state-row.ts";
import { BackendCorruptError, fromNewDatabase } from "../../../storage/backend/errors.ts";
import { openBackend } from "../../../storage/backend/open.ts";
import { openCorruptionJournal } from "../../../storage/backend/sqlite/check/corruption-journal.ts";
import { Salvage } from "../../../storage/backend/sqlite/check/salvage.ts";
import { replaceWal, salvageWal, type WalFiles } from "../../../storage/wal/salvage.ts";
import { databaseBytes, withSpaceFor } from "../copy-space.ts";
import { syncFiles } from "../create-backend.ts";
import { recordBump } from "../history-state.ts";
import type { Inventory } from "../inventory.ts";
import { names } from "../layout.ts";
import { freeQuarantineName } from "../quarantine.ts";
import { type LockedDataDir, requireOwnWal } from "./open-stopped.ts";
import { type Losses, rebuildStore } from "./rebuild-store.ts";

export interface RepairReport extends Losses {
  readonly source: "wal" | "database";
  /** The revision of the old database. Undefined if it is unreadable. */
  readonly revisionBefore: Revision | undefined;
  readonly revision: Revision;
  /** What is wrong with the WAL, if writes after `recoveredRevision` may have been lost with it. */
  readonly walLoss: string | undefined;
  /** Where the corrupt database now is. Undefined if the result was not accepted. */
  readonly quarantine: string | undefined;
}

export interface RepairOptions {
  /** Decides whether the rebuilt database replaces the old one. */
  readonly accepts: (report: RepairReport) => boolean;
  readonly acceptsMissingWal?: boolean;
}

/** Whether the result is a state that the member really had. It may lack old versions and the last writes. */
export const keepsEveryKey = (report: RepairReport): boolean =>
  [report.keys, report.unidentifiedRows, report.writes, report.incompleteBuckets].every(
    ({ length }) => length === 0,
  );

/** The data belongs to a cluster of several members. */
export class ClusterMemberError extends Error {}

/** @throws ClusterMemberError, or BackendCorruptError if too much is lost. Nothing has changed then. */
export async function repairDataDir(locked: LockedDataDir, options: RepairOptions): Promise<RepairReport> {
  const { store, found } = locked;
  if (found.isCache) {
    throw new Error(
      "the data directory is the cache of a shared log and needs no repair: remove it, and the member reloads its data from the log",
    );
  }

  if (options.acceptsMissingWal) await nodeDisk.makeDir(found.log);
  else requireOwnWal(locked);

  const files = { disk: nodeDisk, dir: found.log, clock: systemClock };
  const staging = join(found.stores, names.repairing);
  try {
    await rm(staging, { recursive: true, force: true });
    const copy = { purpose: "repair the database", dir: staging, bytes: databaseBytes(found), beside: found };
    const { replacement, report, made } = await withSpaceFor(copy, (quotaBytes) =>
      build(store, files, staging, quotaBytes),
    );
    if (!options.accepts(report)) return report;

    if (made !== undefined) await recordBump(found.stores, made);
    // This commits the repair. The next start completes it, and continues from the database if the WAL is
    // still the old one.
    await rename(staging, join(found.stores, names.repaired), found.stores);

    // The old entries must not reach a new member or a backup: without the corruption journal, rejected
    // entries would succeed there.
    const oldSegments = await replaceWal(files, replacement);
    const quarantine = await finishRepair(found);

    // On another file system, the segments stay where they are until the server removes them.
    for (const [name, path] of oldSegments)
      await nodeDisk.rename(path, join(quarantine, name)).catch(() => {});
    return { ...report, quarantine };
  } catch (error) {
    throw fromNewDatabase(error, staging);
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

/**
 * Puts a repaired database in the place of the old one, and returns the new path of that. It can be repeated
 * after an interruption.
 */
export async function finishRepair({ stores, databases: [old] }: Inventory): Promise<string> {
  const quarantine = join(stores, await freeQuarantineName([stores], new Date()));

  if (old !== undefined) await rename(old.dir, quarantine, stores);
  await rename(join(stores, names.repaired), old?.dir ?? join(stores, names.database), stores);
  return quarantine;
}

async function rename(from: string, to: string, parent: string): Promise<void> {
  await nodeDisk.rename(from, to);
  await nodeDisk.syncDir(parent);
}

/**
 * Selects the WAL alone if it has every entry of the old database, and otherwise that database and the
 * entries after it.
 */
async function selectSource(store: string, files: WalFiles) {
  const whole = await salvageWal(files, { index: 0 as RaftIndex, term: 0 as Term });
  const old = await confirmRead(() => Salvage.open(store)).catch((error: Error) => {
    if (whole.entries.length === 0 || !(error instanceof BackendCorruptError)) throw error;
    return undefined;
  });

  const applied = old && appliedPosition(old.position);
  const isSufficient = !applied?.index || whole.entries[applied.index - 1]?.term === applied.term;
  if (isSufficient) return { old, log: whole };

  return { old, salvage: old, log: await salvageWal(files, applied) };
}

/** Creates the new database in `dir`, durably, and returns the WAL for it. */
async function build(store: string, files: WalFiles, dir: string, quotaBytes: number) {
  const { records } = await openCorruptionJournal(store);
  const rejected = records.flatMap((record) => (record.event === "rejected" ? [record.index] : []));
  const { old, salvage, log } = await selectSource(store, files);
  const target = await openBackend({ kind: "sqlite", dir, sync: false, isBulkLoad: true, quotaBytes });

  const fill = async () => {
    const index = (log.last.index + 1) as RaftIndex;
    const term = termOf(log);
    const losses = await rebuildStore(target, {
      salvage,
      entries: log.entries,
      walFiles: files,
      rejected,
      index,
      term,
    });

    const confState = storedConfState(target);
    if (confState === undefined)
      throw new Error(
        "neither the database nor the WAL has the cluster's membership: restore a snapshot or a backup",
      );

    const metadata = log.metadata ?? deriveMetadata(target);
    const members = [...confState.voters, ...confState.votersOutgoing, ...confState.learners];
    if (metadata === undefined || members.some((id) => id !== decodeLogMetadata(metadata).nodeId)) {
      throw new ClusterMemberError(
        "this member belongs to a cluster, and a repair could make it diverge: start it, and replace it if that fails. If no member " +
          "has better data, start this one with --force-new-cluster first",
      );
    }

    let made: RevisionBump | undefined;
    const onBump = async (result: RevisionBump) => {
      made = result;
    };
    if (!log.isComplete) await bumpRevision(target, term, { onBump }, log.last.index);

    const report = {
      ...losses,
      source: salvage ? "database" : "wal",
      revisionBefore: old?.position.revision,
      revision: target.position.revision,
      walLoss: log.isComplete ? undefined : describeLoss(log, files.dir),
      quarantine: undefined,
    } as const;
    return { report, made, replacement: replacementOf(target, log, metadata) };
  };

  const built = await fill().finally(() => Promise.all([old?.close(), target.close()]));
  await syncFiles(dir);
  return built;
}
