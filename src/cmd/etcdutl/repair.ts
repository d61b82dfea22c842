/** `etclite utl repair`: replaces the corrupt database of a stopped single member, and reports what was lost. */
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { missingWalError } from "../../lib/lost-data-error.ts";
import { confirmRead } from "../../lib/runtime/confirm-read.ts";
import { nodeDisk } from "../../lib/runtime/disk.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import {
  appliedPosition,
  deriveMetadata,
  describeLoss,
  replacementOf,
  skipLostWrites,
  termOf,
} from "../../replication/raft/reconcile.ts";
import { syncFiles } from "../../server/datadir/create-backend.ts";
import { type LockedDataDir, lockStopped } from "../../server/datadir/open-stopped.ts";
import { type Losses, rebuildStore, recreatedLeaseTtlSeconds } from "../../server/datadir/rebuild-store.ts";
import { isWalBound, verifyWalBinding } from "../../server/datadir/wal-binding.ts";
import { storedConfState } from "../../state/membership/conf-state-row.ts";
import { hexId } from "../../state/requests/describe.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { openBackend } from "../../storage/backend/open.ts";
import { openCorruptionJournal } from "../../storage/backend/sqlite/corruption-journal.ts";
import { Salvage } from "../../storage/backend/sqlite/salvage.ts";
import { keyName } from "../../storage/backend/sqlite/verify-row.ts";
import { walExists } from "../../storage/wal/open.ts";
import { replaceWal, salvageWal, type WalFiles } from "../../storage/wal/salvage.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

interface RepairReport extends Losses {
  readonly source: "wal" | "database";
  /** The revision of the old database. Undefined if it is unreadable. */
  readonly revisionBefore: Revision | undefined;
  readonly revision: Revision;
  /** What is wrong with the WAL, if writes after `recoveredRevision` may have been lost with it. */
  readonly walLoss: string | undefined;
  /** Where the corrupt database now is. Undefined after a dry run. */
  readonly quarantine: string | undefined;
}

export async function repair({ flags, output }: CommandCall): Promise<number> {
  const format = flags.string("write-out");
  if (format !== "simple" && format !== "json") {
    return failWith(output, ExitCode.badFeature, `${format} not supported as output format`);
  }
  try {
    const walDir = flags.string("wal-dir") || undefined;
    const dataDir = await lockStopped(flags.string("data-dir"), walDir, flags.durationMs("timeout"));
    const report = await repairLocked(dataDir, flags.bool("dry-run")).finally(dataDir.release);
    output.out(format === "json" ? jsonOf(report) : textOf(report));
    return ExitCode.success;
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) return failWith(output, ExitCode.error, error);
    return failWith(
      output,
      ExitCode.error,
      `cannot repair: ${error.message}. Restore a snapshot or a backup`,
    );
  }
}

async function repairLocked(
  { store, paths, isCache }: LockedDataDir,
  isDryRun: boolean,
): Promise<RepairReport> {
  if (isCache) {
    throw new Error(
      "the data directory is the cache of a shared log and needs no repair: remove it, and the member reloads its data from the log",
    );
  }
  await verifyWalBinding(paths);
  if (!(await walExists(paths.log)) && !(await isWalBound(paths))) throw missingWalError(store, paths.log);
  const files = { disk: nodeDisk, dir: paths.log, clock: systemClock };
  const staging = join(paths.stores, "store.repair");
  try {
    const { replacement, report } = await build(store, files, staging);
    if (isDryRun) return { ...report, quarantine: undefined };
    const quarantine = join(paths.stores, `corrupt-${new Date().toISOString().replaceAll(/[-:.]/g, "")}`);
    // Follow the same steps as when installing a leader's snapshot: the snapshot record in the WAL commits the repair.
    const next = join(paths.stores, store.endsWith(".2") ? "store" : "store.2");
    await rename(staging, next, paths.stores);
    // The old entries must not reach a new member or a backup: without the corruption journal, rejected entries would succeed there.
    const oldSegments = await replaceWal(files, replacement);
    await rename(store, quarantine, paths.stores);
    await rename(next, store, paths.stores);
    // On another file system, the segments stay where they are until the server removes them.
    for (const [name, path] of oldSegments)
      await nodeDisk.rename(path, join(quarantine, name)).catch(() => {});
    return { ...report, quarantine };
  } finally {
    await rm(staging, { recursive: true, force: true });
  }
}

async function rename(from: string, to: string, parent: string): Promise<void> {
  await nodeDisk.rename(from, to);
  await nodeDisk.syncDir(parent);
}

/** Selects the WAL alone if it has every entry of the old database, and otherwise that database and the entries after it. */
async function selectSource(store: string, files: WalFiles) {
  const whole = await salvageWal(files, { index: 0 as RaftIndex, term: 0 as Term });
  const old = await confirmRead(() => Salvage.open(store)).catch((error: Error) => {
    if (whole.entries.length === 0 || !(error instanceof BackendCorruptError)) throw error;
    return undefined;
  });
  const applied = old && appliedPosition(old.position);
  const isSufficient = !applied?.index || whole.entries[applied.index - 1]?.term === applied.term;
  return isSufficient ? { old, log: whole } : { old, salvage: old, log: await salvageWal(files, applied) };
}

/** Creates the new database in `dir`, durably, and returns the WAL for it. */
async function build(store: string, files: WalFiles, dir: string) {
  const { records } = await openCorruptionJournal(store);
  const rejected = records.flatMap((record) => (record.event === "rejected" ? [record.index] : []));
  const { old, salvage, log } = await selectSource(store, files);
  await rm(dir, { recursive: true, force: true });
  const target = await openBackend({ kind: "sqlite", dir, sync: false });
  const fill = async () => {
    const [index, term] = [(log.last.index + 1) as RaftIndex, termOf(log)];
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
      throw new Error(
        "this member belongs to a cluster, and a repair could make it diverge: start it, and replace it if that fails. If no member " +
          "has better data, start this one with --force-new-cluster first",
      );
    }
    if (!log.isComplete) await skipLostWrites(target, term);
    const report = {
      ...losses,
      source: salvage ? "database" : "wal",
      revisionBefore: old?.position.revision,
      revision: target.position.revision,
      walLoss: log.isComplete ? undefined : describeLoss(log, files.dir),
    } as const;
    return { report, replacement: replacementOf(target, log, metadata) };
  };
  const built = await fill().finally(() => Promise.all([old?.close(), target.close()]));
  await syncFiles(dir);
  return built;
}

/** Compares the revisions before and after the repair. */
function revisionLosses({ revisionBefore, recoveredRevision: recovered, walLoss }: RepairReport): string[] {
  const lines = [];
  if (revisionBefore !== undefined && recovered < revisionBefore)
    lines.push(`lost revisions: ${recovered + 1} to ${revisionBefore}`);
  if (walLoss !== undefined) lines.push(`lost writes, if any, after revision ${recovered}: ${walLoss}`);
  return lines;
}

const unverified = "no loss was detected, but the old database cannot confirm where the WAL should end";

function textOf(report: RepairReport): string {
  const { keys, unidentifiedRows, writes, recreatedLeases, incompleteBuckets, historyBefore } = report;
  const losses = [
    ...revisionLosses(report),
    ...keys.map(
      ({ key, modRevision }) => `lost key: ${keyName(fromBinaryKey(key))} (mod revision ${modRevision})`,
    ),
    ...unidentifiedRows.map((rows) => `lost, keys unknown: ${rows}`),
    ...writes.map((write) => `lost write: ${write}`),
    ...incompleteBuckets.map((bucket) => `lost rows of bucket: ${bucket}`),
    ...recreatedLeases.map(
      (id) => `lost lease: ${hexId(id)}, recreated with a TTL of ${recreatedLeaseTtlSeconds} s`,
    ),
    ...(historyBefore === undefined ? [] : [`lost history: compacted at revision ${historyBefore}`]),
  ];
  const source = report.source === "wal" ? "the WAL" : "its intact rows and the WAL";
  const lines = [
    `rebuilt the database from ${source}; revision ${report.revision}; before: ${report.revisionBefore ?? "unknown"}, recovered: ${report.recoveredRevision}`,
    ...(losses.length > 0 ? losses : [report.revisionBefore === undefined ? unverified : "no data was lost"]),
    report.quarantine === undefined
      ? "dry run: nothing was changed"
      : `the old database is in ${report.quarantine}`,
  ];
  return `${lines.join("\n")}\n`;
}

/** Keys are in base64, as in etcdctl's JSON. */
function jsonOf(report: RepairReport): string {
  const keys = report.keys.map(({ key, modRevision }) => ({ key: btoa(key), modRevision }));
  return `${JSON.stringify({ ...report, keys, recreatedLeases: report.recreatedLeases.map(hexId) })}\n`;
}
