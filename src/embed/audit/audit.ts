/** `--audit-log`: the file of changes, the file of denials, and their metrics. */
import { readFileSync, statSync } from "node:fs";
import { dirname, extname } from "node:path";
import { type Config, ConfigError } from "../../config/config.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Metrics } from "../../lib/metrics.ts";
import { findMissingDisk, requireDisks } from "../../lib/runtime/files/mounts.ts";
import { type LogOutput, openLogOutput } from "../../lib/runtime/logs/log-output.ts";
import type { LogRotation } from "../../lib/runtime/logs/rotating-file.ts";
import { systemClock } from "../../lib/runtime/system-clock.ts";
import { AuditLog } from "../../server/audit/audit-log.ts";
import { auditLinesAt } from "../../server/audit/search/by-revision.ts";
import { parseRecord, unknownStart } from "../../server/audit/search/segments.ts";
import { type AuditOutput, DeferredOutput } from "./deferred-output.ts";

/**
 * Any client that can reach the port can cause denials, so their disk usage is capped regardless of the
 * `--audit-log-max-*` flags.
 */
const denialFileBytesMax = 10 * 1024 * 1024;
const denialBackupsMax = 4;
/** Rate limit for denial records when they share an output with change records. */
const sharedDenialsPerSecond = 10;
/** A file that holds only a `start_revision` marker is shorter than this. */
const markerBytesMax = 128;

export interface OpenAudit {
  readonly log: AuditLog;
  /** Resolves when all pending lines have been written or dropped. */
  close(): Promise<void>;
}

type DenialOutput = Pick<LogOutput, "write" | "droppedLines" | "close">;

/** `audit.denied.log` for `audit.log`. */
export function denialPathOf(path: string): string {
  const extension = extname(path);
  return `${path.slice(0, path.length - extension.length)}.denied${extension}`;
}

/**
 * Opens the audit log, or resolves with undefined if `--audit-log` is not set. While its disk is not mounted,
 * records are dropped.
 * @throws ConfigError if a file cannot be opened.
 */
export async function openAudit(
  config: Config,
  metrics: Metrics,
  { problems }: Pick<Logger, "problems"> = {},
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
  const isStream = /^(stdout|stderr)$|^\/(dev\/(std|fd\/)|proc\/)/.test(path);
  const missing = isStream ? undefined : await findMissingDisk([dirname(path)]);
  /** Set if a segment has started while the file that must be rotated for it was out of reach. */
  let hasMissedSegment = false;
  const open = (file: string, onDropped: (lines: number) => void, limits: LogRotation): AuditOutput => {
    if (missing === undefined) return openOutput(file, onDropped, limits);
    return new DeferredOutput({
      cause: missing,
      open: () => requireDisks([dirname(file)]).then(() => openOutput(file, onDropped, limits)),
      onOpen(lines) {
        if (file === path && hasMissedSegment) log.segmentStarts(unknownStart);
        if (lines > 0) onDropped(lines);
      },
    });
  };

  const changes = open(path, (lines) => log.dropped(lines), rotation);
  const isFile = missing !== undefined || (!isStream && statSync(path).isFile());
  const denials = isFile
    ? open(denialPathOf(path), (lines) => log.droppedDenials(lines), {
        ...rotation,
        maxBytes: Math.min(rotation.maxBytes, denialFileBytesMax),
        maxBackups: Math.min(rotation.maxBackups || denialBackupsMax, denialBackupsMax),
      })
    : rateLimited(changes);
  const log: AuditLog = new AuditLog({
    write: (line) => changes.write(line, false),
    writeDenial: (line) => denials.write(line, false),
    wallMs: () => systemClock.wallMs(),
    linesAt: async (revisions) => (isFile ? auditLinesAt(path, revisions) : []),
    startFile(revision) {
      hasMissedSegment = problemOf(changes) !== undefined;
      return isFile ? startFile(path, changes, revision) : revision > 1;
    },
  });

  registerAuditMetrics(metrics, log, [changes, denials]);
  problems?.observeCount("audit-log", () => changes.droppedLines, "drops audit records");
  problems?.observe(() => [
    { kind: "audit-log", subject: path, text: problemOf(changes), remedy: "mount the disk of the audit log" },
  ]);
  return { log, close: async () => void (await Promise.all([denials.close(), changes.close()])) };
}

const problemOf = (output: AuditOutput) => (output instanceof DeferredOutput ? output.problem : undefined);

function registerAuditMetrics(metrics: Metrics, log: AuditLog, outputs: readonly DenialOutput[]): void {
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
    () => outputs.reduce((sum, output) => sum + output.droppedLines, 0),
  );
}

function openOutput(path: string, onDropped: (lines: number) => void, rotation: LogRotation): AuditOutput {
  try {
    return openLogOutput([path], onDropped, rotation);
  } catch (error) {
    throw new ConfigError(`--audit-log: ${(error as Error).message}`, { settings: ["auditLog"] });
  }
}

/** See `AuditLogOptions.startFile`. */
function startFile(path: string, output: AuditOutput, revision: number): boolean {
  const size = statSync(path, { throwIfNoEntry: false })?.size ?? 0;
  if (size === 0) return revision > 1;
  // A member that keeps restarting before its first election must not rotate its history away.
  if (size < markerBytesMax && parseRecord(readFileSync(path, "utf8"))?.start_revision === revision)
    return false;
  output.rotate();
  return true;
}

/** Rate-limits denial records on a stream such as stdout, whose retention is outside the server's control. */
function rateLimited(output: AuditOutput): DenialOutput {
  let second = 0;
  let written = 0;
  const limited = {
    droppedLines: 0,
    write(line: string) {
      const now = Math.floor(systemClock.monotonicMs() / 1000);
      written = now === second ? written + 1 : 1;
      second = now;
      if (written <= sharedDenialsPerSecond) output.write(line, false);
      else limited.droppedLines++;
    },
    close: async () => {},
  };
  return limited;
}
