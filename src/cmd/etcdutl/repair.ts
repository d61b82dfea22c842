import { fromBinaryKey } from "../../lib/binary-key.ts";
import { lockStopped } from "../../server/datadir/offline/open-stopped.ts";
import { recreatedLeaseTtlSeconds } from "../../server/datadir/offline/rebuild-store.ts";
import { type RepairReport, repairDataDir } from "../../server/datadir/offline/repair.ts";
import { hexId } from "../../state/requests/describe.ts";
import { BackendCorruptError } from "../../storage/backend/errors.ts";
import { keyName } from "../../storage/backend/sqlite/format/verify-row.ts";
import type { CommandCall } from "../flags/command.ts";
import { ExitCode, failWith } from "./exit-codes.ts";

export async function repair({ flags, output }: CommandCall): Promise<number> {
  const format = flags.string("write-out");
  if (format !== "simple" && format !== "json") {
    return failWith(output, ExitCode.badFeature, `${format} not supported as output format`);
  }
  try {
    const walDir = flags.string("wal-dir") || undefined;
    const dataDir = await lockStopped(flags.string("data-dir"), walDir, flags.durationMs("timeout"));
    const report = await repairDataDir(dataDir, { accepts: () => !flags.bool("dry-run") }).finally(
      dataDir.release,
    );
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

  const withoutLoss = report.revisionBefore === undefined ? unverified : "no data was lost";
  const source = report.source === "wal" ? "the WAL" : "its intact rows and the WAL";
  const lines = [
    `rebuilt the database from ${source}; revision ${report.revision}; before: ${report.revisionBefore ?? "unknown"}, recovered: ${report.recoveredRevision}`,
    ...(losses.length > 0 ? losses : [withoutLoss]),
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
