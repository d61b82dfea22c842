/** `etclite utl repair`: replaces the corrupt database of a stopped single member, and reports what was lost. */
import { link, rm } from "node:fs/promises";
import { join } from "node:path";
import type { Backend } from "../backend/backend.ts";
import { BackendCorruptError } from "../backend/errors.ts";
import { openBackend } from "../backend/open.ts";
import { openCorruptionJournal } from "../backend/sqlite/corruption-journal.ts";
import { Salvage } from "../backend/sqlite/salvage.ts";
import { keyName } from "../backend/sqlite/verify-row.ts";
import { decodeLogMetadata } from "../codec/log-metadata.ts";
import type { ConfState } from "../codec/raftpb/entry.ts";
import { syncFiles } from "../datadir/create-backend.ts";
import { type LockedDataDir, lockStopped } from "../datadir/open-stopped.ts";
import {
  type Losses,
  type RebuildSource,
  rebuildStore,
  recreatedLeaseTtlSeconds,
} from "../datadir/rebuild-store.ts";
import { verifyWalBinding } from "../datadir/wal-binding.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import type { CommandCall } from "../lib/command-line/command.ts";
import type { RaftIndex, Revision } from "../lib/ids.ts";
import { confStateFromJson, confStateKey, metaBucket } from "../membership/conf-state-row.ts";
import { nodeDisk } from "../runtime/disk.ts";
import { missingEntries } from "../wal/missing-entries.ts";
import { openWal } from "../wal/open.ts";
import { listSegments } from "../wal/segment-list.ts";
import { verifyWal } from "../wal/verify.ts";
import type { WalContents } from "../wal/wal.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

interface RepairReport extends Losses {
  readonly source: "wal" | "database";
  readonly revision: Revision;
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
  const { records } = await openCorruptionJournal(store);
  const rejected = records.flatMap((record) => (record.event === "rejected" ? [record.index] : []));
  const isWalComplete = (await verifyWal(paths.log)).firstIndex === 1;
  const salvage = isWalComplete ? undefined : await Salvage.open(store);
  const applied = salvage?.position.appliedIndex ?? (0 as RaftIndex);
  const staging = join(paths.stores, "store.repair");
  // The smallest segment size makes the snapshot record below start a new segment.
  const walOptions = { dir: paths.log, metadata: new Uint8Array(0), segmentBytes: 0 };
  const { wal, contents } = await openWal(walOptions, applied);
  try {
    const missing = salvage && missingEntries(contents, salvage.position);
    if (missing !== undefined) throw new Error(missing);
    const term = contents.hardState?.term ?? contents.lastTerm;
    const index = (contents.lastIndex + 1) as RaftIndex;
    const source = { salvage, entries: contents.entries, rejected, index, term };
    const { confState, ...built } = await build(staging, source, contents).finally(() => salvage?.close());
    const report = { ...built, source: isWalComplete ? "wal" : "database" } as const;
    if (isDryRun) return { ...report, quarantine: undefined };
    // Follow the same steps as when installing a leader's snapshot: the snapshot record in the WAL commits
    // the repair.
    const next = join(paths.stores, store.endsWith(".2") ? "store" : "store.2");
    await rename(staging, next, paths.stores);
    await new Promise<void>((resolve, reject) => {
      const hardState = { ...contents.hardState!, commit: index };
      const batch = { entries: [], snapshot: { index, term, confState }, hardState, mustSync: true };
      wal.save(batch, (error) => (error ? reject(error) : resolve()));
    });
    const quarantine = join(paths.stores, `corrupt-${new Date().toISOString().replaceAll(/[-:.]/g, "")}`);
    await rename(store, quarantine, paths.stores);
    await rename(next, store, paths.stores);
    // The old entries must not reach a new member or a backup: without the corruption journal, rejected
    // entries would succeed there.
    for (const { name } of (await listSegments(nodeDisk, paths.log)).segments.slice(0, -1)) {
      // The segments are kept only for inspection, so they are not copied if the WAL is on another file
      // system.
      await link(join(paths.log, name), join(quarantine, name)).catch(() => {});
    }
    wal.release(index, 1);
    return { ...report, quarantine };
  } finally {
    await wal.close();
    await rm(staging, { recursive: true, force: true });
  }
}

async function rename(from: string, to: string, parent: string): Promise<void> {
  await nodeDisk.rename(from, to);
  await nodeDisk.syncDir(parent);
}

/** Creates the new database in `dir`, durably. */
async function build(dir: string, source: RebuildSource, { metadata }: WalContents) {
  await rm(dir, { recursive: true, force: true });
  const target = await openBackend({ kind: "sqlite", dir, sync: false });
  const fill = async () => {
    const losses = await rebuildStore(target, source);
    const confState = confStateOf(target);
    const members = [...confState.voters, ...confState.votersOutgoing, ...confState.learners];
    if (members.some((id) => id !== decodeLogMetadata(metadata).nodeId)) {
      throw new Error(
        "this member belongs to a cluster, and a repair could make it diverge: replace the member instead",
      );
    }
    return { ...losses, confState, revision: target.position.revision };
  };
  const built = await fill().finally(() => target.close());
  await syncFiles(dir);
  return built;
}

function confStateOf(backend: Backend): ConfState {
  const row = backend
    .meta(metaBucket, undefined, Number.MAX_SAFE_INTEGER)
    .find(({ key }) => key === confStateKey);
  if (row === undefined) throw new Error("the data directory has no cluster membership");
  return confStateFromJson(row.value);
}

function textOf(report: RepairReport): string {
  const { keys, unidentifiedRows, writes, recreatedLeases, incompleteBuckets, historyBefore } = report;
  const losses = [
    ...keys.map(
      ({ key, modRevision }) => `lost key: ${keyName(fromBinaryKey(key))} (mod revision ${modRevision})`,
    ),
    ...unidentifiedRows.map((rows) => `lost, keys unknown: ${rows}`),
    ...writes.map((write) => `lost write: ${write}`),
    ...incompleteBuckets.map((bucket) => `lost rows of bucket: ${bucket}`),
    ...recreatedLeases.map(
      (id) => `lost lease: ${hexOf(id)}, recreated with a TTL of ${recreatedLeaseTtlSeconds} s`,
    ),
    ...(historyBefore === undefined ? [] : [`lost history: compacted at revision ${historyBefore}`]),
  ];
  const source = report.source === "wal" ? "the WAL" : "its intact rows and the WAL";
  const lines = [
    `rebuilt the database from ${source}; revision ${report.revision}`,
    ...(losses.length > 0 ? losses : ["no data was lost"]),
    report.quarantine === undefined
      ? "dry run: nothing was changed"
      : `the old database is in ${report.quarantine}`,
  ];
  return `${lines.join("\n")}\n`;
}

const hexOf = (id: bigint): string => BigInt.asUintN(64, id).toString(16).padStart(16, "0");

/** Keys are in base64, as in etcdctl's JSON. */
function jsonOf(report: RepairReport): string {
  const keys = report.keys.map(({ key, modRevision }) => ({ key: btoa(key), modRevision }));
  return `${JSON.stringify({ ...report, keys, recreatedLeases: report.recreatedLeases.map(hexOf) })}\n`;
}
