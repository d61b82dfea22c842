/** `--audit-log`: connects the records to their files, and reports what is dropped. */
import type { Config } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { AuditLog } from "../../server/audit/audit-log.ts";
import { unknownStart } from "../../server/audit/search/segments.ts";
import { openAuditFiles } from "./audit-files.ts";
import { DeferredFiles } from "./deferred-files.ts";

export interface OpenAudit {
  readonly log: AuditLog;
  /** Resolves when all pending lines have been written or dropped, within a few seconds. */
  close(): Promise<void>;
}

type RecordKind = "changes" | "denials";

/**
 * Opens the audit log, or resolves with undefined if `--audit-log` is not set. While its disk is not mounted
 * or does not respond, records are dropped.
 * @throws ConfigError if a file cannot be opened.
 */
export async function openAudit(
  config: Config,
  metrics: Metrics,
  logger: Pick<Logger, "problems" | "warn">,
): Promise<OpenAudit | undefined> {
  const path = config.auditLog.replace(/^file:\/\//, "");
  if (path === "") return undefined;
  const rotation = {
    maxBytes: config.auditLogMaxMegabytes * 1024 * 1024,
    maxBackups: config.auditLogMaxBackups,
    maxAgeDays: config.auditLogMaxAgeDays,
    localTime: false,
    compress: false,
  };

  /** What has happened before the files were open. */
  const missed = { changes: 0, denials: 0, hasSegmentStart: false };
  const deferred = new DeferredFiles({
    clock: systemClock,
    open: () =>
      openAuditFiles({
        path,
        rotation,
        onDroppedChanges: (lines) => log.dropped(lines),
        onDroppedDenials: (lines) => log.droppedDenials(lines),
      }),
    onOpen() {
      if (missed.hasSegmentStart) log.segmentStarts(unknownStart);
      if (missed.changes > 0) log.dropped(missed.changes);
      if (missed.denials > 0) log.droppedDenials(missed.denials);
    },
  });

  const write = (kind: RecordKind, line: string) => {
    if (deferred.files === undefined) missed[kind]++;
    else deferred.files[kind].write(line, false);
  };
  const log: AuditLog = new AuditLog({
    write: (line) => write("changes", line),
    writeDenial: (line) => write("denials", line),
    wallMs: () => systemClock.wallMs(),
    lastRevision: () => deferred.files?.lastRevision,
    linesAt: async (revisions) => deferred.files?.linesAt(revisions) ?? [],
    startFile(revision) {
      missed.hasSegmentStart = deferred.files === undefined;
      return deferred.files?.startFile(revision) ?? false;
    },
  });
  await deferred.start();

  const droppedLines = (kind: RecordKind) => missed[kind] + (deferred.files?.[kind].droppedLines ?? 0);
  registerAuditMetrics(metrics, log, () => droppedLines("changes") + droppedLines("denials"));
  logger.problems?.observeCount("audit-log", () => droppedLines("changes"), "drops audit records");
  logger.problems?.observe(() => [
    { kind: "audit-log", subject: path, text: deferred.problem, remedy: "mount the disk of the audit log" },
  ]);

  const close = async () => {
    const neverWritten = deferred.files === undefined ? missed.changes + missed.denials : 0;
    const lines = neverWritten + (await deferred.close());
    if (lines > 0)
      logger.warn("dropped audit records, and could not record that in the audit log", { path, lines });
  };
  return { log, close };
}

function registerAuditMetrics(metrics: Metrics, log: AuditLog, droppedLines: () => number): void {
  metrics.observed(
    "counter",
    "etclite_audit_log_lines_total",
    "Total number of audit log lines, including dropped lines.",
    () => log.lines,
  );
  metrics.observed(
    "counter",
    "etclite_audit_log_dropped_lines_total",
    "Total number of audit log lines dropped because the disk was full or too slow.",
    droppedLines,
  );
}
