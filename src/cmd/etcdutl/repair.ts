import type { Config } from "../../config/config.ts";
import { memoryBudget } from "../../config/memory-budget.ts";
import { KilledRepairs } from "../../datadir/killed-repairs.ts";
import { dirsOf } from "../../datadir/layout.ts";
import {
  type LockedDataDir,
  lockStopped,
  type OnLockWait,
  releaseToOwner,
  requireOwnWal,
} from "../../datadir/offline/open-stopped.ts";
import { fromBinaryKey } from "../../lib/binary-key.ts";
import { silentLogger } from "../../lib/logger.ts";
import { printableLines } from "../../lib/printable.ts";
import { repairForOperator } from "../../recovery/rebuild/for-operator.ts";
import { surveyWalIn, type Uploads, type WithSources } from "../../recovery/rebuild/perform.ts";
import { ClusterMemberError, singleSources } from "../../recovery/rebuild/rebuild-member.ts";
import { recreatedLeaseTtlSeconds } from "../../recovery/rebuild/rebuild-store.ts";
import { rejectCache, withRepairSite } from "../../recovery/rebuild/repair-site.ts";
import { findIntactSnapshot, snapshotSources } from "../../recovery/rebuild/snapshot-base.ts";
import type { RepairReport } from "../../recovery/report.ts";
import { disableJit } from "../../runtime/memory/jit.ts";
import { PressureCollector, processMemory } from "../../runtime/memory/memory-pressure.ts";
import { systemMemory } from "../../runtime/memory/system-memory.ts";
import { holdProcess } from "../../runtime/process/lifetime.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { hexId } from "../../state/requests/describe.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { keyName } from "../../storage/backend/sqlite/format/verify-row.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";
import { type MemberSettings, readSettings } from "./member-settings.ts";

export async function repair(call: CommandCall, onLockWait: OnLockWait): Promise<number> {
  const { flags, output } = call;
  const format = flags.string("write-out");
  if (format !== "simple" && format !== "json") {
    return failWith(output, ExitCode.badFeature, `${format} not supported as output format`);
  }
  try {
    const settings = await readSettings("repair", call);
    const stopCollecting = keepWithinMemoryLimit(settings.config);
    const report = await repairMember(settings, call, onLockWait).finally(stopCollecting);
    output.out(format === "json" ? jsonOf(report) : textOf(report));
    return ExitCode.success;
  } catch (error) {
    return failWith(output, ExitCode.error, error);
  }
}

/** Treats memory as a server does, whose limit the command may share. Returns a function that ends that. */
function keepWithinMemoryLimit(config: Config): () => void {
  const budget = memoryBudget(config, systemMemory().bytes);
  if (!budget.mayCompile) disableJit();

  const pressure =
    processMemory &&
    new PressureCollector({ readLimits: () => budget, memory: processMemory, clock: systemClock });
  return () => pressure?.stop();
}

/** @throws Error with a remedy if nothing has changed. */
async function repairMember(
  { config, hasOnlyDirs }: MemberSettings,
  { flags, output }: CommandCall,
  onLockWait: OnLockWait,
): Promise<RepairReport> {
  const walDir = config.walDir || undefined;
  const run = async (locked: LockedDataDir) => {
    rejectCache(locked.found);
    requireOwnWal(locked);
    const isDryRun = flags.bool("dry-run");
    const report = await repairForOperator({
      sourcesOf: (hasPeers) => (hasOnlyDirs ? withoutSettings : sourcesOf)(config, hasPeers),
      findSnapshot: () => findIntactSnapshot(dirsOf(config)),
      uploads: await uploadsIn(config),
      withSite: (work) => withRepairSite(locked, work),
      surveyWal: () => surveyWalIn({ dataDir: config.dataDir, walDir }),
      clock: systemClock,
      maxLearners: config.maxLearners,
      isDryRun,
      onWarning: (text) => output.err(`${text}\n`),
    });

    if (!isDryRun) await new KilledRepairs(locked.found.stores).clear();
    return report;
  };

  try {
    const locked = await lockStopped(config.dataDir, walDir, flags.durationMs("timeout"), {
      mayLackDatabase: true,
      onLockWait,
    });
    return await run(locked).finally(() => releaseToOwner(locked));
  } catch (error) {
    if (!(error instanceof BackendCorruptError)) throw error;

    const remedy = hasOnlyDirs
      ? "Pass the member's flags or --config-file to continue the backup or a peer's database with the WAL. Otherwise restore a snapshot"
      : "Restore a snapshot or a backup";
    throw new Error(`cannot repair: ${error.message}. ${remedy}`);
  }
}

/** Without the member's settings, neither the backup nor the peers are known. */
async function withoutSettings(config: Config, hasPeers: boolean): Promise<WithSources> {
  if (hasPeers) throw new ClusterMemberError();
  return async (_wal, use) => use(singleSources([], await snapshotSources(dirsOf(config))));
}

async function sourcesOf(config: Config, hasPeers: boolean): Promise<WithSources> {
  const { baseSourcesOf } = await import("../../member/base-sources.ts");

  // A halted member may still be serving its metrics ports.
  const withoutMetrics = { ...config, listenMetricsUrls: [] };
  const environment = { config: withoutMetrics, logger: silentLogger, signal: new AbortController().signal };
  const withSources = baseSourcesOf(environment, hasPeers);

  return (wal, use) => {
    const releaseProcess = holdProcess();
    return withSources(wal, use).finally(releaseProcess);
  };
}

async function uploadsIn(config: Config): Promise<Uploads | undefined> {
  if (config.backupTo === "") return undefined;

  const { uploadsOf } = await import("../../member/base-sources.ts");
  const uploads = uploadsOf(config);
  const endIndex = () => {
    const releaseProcess = holdProcess();
    return uploads.endIndex().finally(releaseProcess);
  };
  return { ...uploads, endIndex };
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

const doubtTexts: Record<RepairReport["doubts"][number], string> = {
  keys:
    "may be wrong: the keys could not be verified. Deleted keys may be back, values may be outdated, " +
    "and recent keys may be missing",
  metadata:
    "may be wrong: users, roles, leases and members could not be verified. Deleted ones may be back, recent ones " +
    "may be missing, and passwords, permissions and whether authentication is enabled may be outdated",
};

function textOf(report: RepairReport): string {
  const lines = report.hasPeers ? linesInCluster(report) : linesOfSingle(report);
  return printableLines([...lines, outcomeOf(report)]);
}

function outcomeOf({ quarantine, droppedEntries, walLoss, isCopyPartial }: RepairReport): string {
  if (quarantine === undefined) return "dry run: nothing was changed";
  if (droppedEntries === undefined) return `the old database is in ${quarantine}`;
  if (isCopyPartial)
    return `for lack of disk space, only the first MiB of the dropped bytes is in ${quarantine}`;
  return walLoss === undefined ? "the WAL is unchanged" : `the dropped bytes are in ${quarantine}`;
}

function linesInCluster({ base, recoveredIndex, walLoss, isRecovering }: RepairReport): string[] {
  const wait =
    "it then needs a response from every other voter, so also repair any other member that has halted";
  return [
    `the member keeps its ID and its WAL up to entry ${recoveredIndex}, which its next start applies to ${base}`,
    walLoss === undefined ? "no loss was detected" : `lost writes, unless a peer has them: ${walLoss}`,
    ...(isRecovering ? [wait] : []),
  ];
}

function linesOfSingle(report: RepairReport): string[] {
  const { keys, unidentifiedRows, writes, recreatedLeases, incompleteBuckets, historyBefore } = report;
  const losses = [
    ...report.doubts.map((doubt) => doubtTexts[doubt]),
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

  const withoutLoss = report.revisionBefore === undefined ? unverified : "no data was lost";
  const sources = {
    wal: "the WAL",
    database: "its intact rows and the WAL",
    base: `${report.base} and the WAL`,
  };
  const isKept = report.droppedEntries !== undefined;
  const action = isKept
    ? "continued the intact database with the WAL"
    : `rebuilt the database from ${sources[report.source]}`;
  return [
    `${action}; revision ${report.revision}; before: ${report.revisionBefore ?? "unknown"}, recovered: ${report.recoveredRevision}`,
    ...(losses.length > 0 ? losses : [withoutLoss]),
  ];
}

/** Keys are in base64, as in etcdctl's JSON. */
function jsonOf(report: RepairReport): string {
  const keys = report.keys.map(({ key, modRevision }) => ({ key: btoa(key), modRevision }));
  return `${JSON.stringify({ ...report, keys, recreatedLeases: report.recreatedLeases.map(hexId) })}\n`;
}
