/** The two files of `--audit-log`: the changes and the denials. */
import { readFile, stat } from "node:fs/promises";
import { dirname, extname } from "node:path";
import { ConfigError } from "../../config/config.ts";
import { createCallQueue } from "../../lib/call-queue.ts";
import { messageOf } from "../../lib/caught.ts";
import { createMountCheck, requireDisks } from "../../runtime/files/mounts.ts";
import { type LogOutput, type LogOutputOptions, openLogOutput } from "../../runtime/logs/log-output.ts";
import type { LogRotation } from "../../runtime/logs/rotating-file.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { auditLinesAt, lastAuditRevision } from "../../server/audit/search/by-revision.ts";
import { parseRecord } from "../../server/audit/search/segments.ts";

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
/** Searches accumulate while the share does not respond, also those whose callers have left. */
const searchesMax = 64;

/** For opening and searching. A member that restarts within its process must not occupy a further thread. */
const enqueue = createCallQueue();

type AuditOutput = Pick<LogOutput, "write" | "droppedLines" | "close">;

export interface AuditFiles {
  readonly changes: AuditOutput;
  readonly denials: AuditOutput;
  /** @see AuditLogOptions.lastRevision */
  readonly lastRevision?: number;
  /** @see AuditLogOptions.startFile. It must be called before the first change is written. */
  startFile(revision: number): boolean;
  /** @see AuditLogOptions.linesAt */
  linesAt(revisions: readonly number[]): Promise<string[]>;
}

export interface AuditFilesOptions {
  /** A path, "stdout" or "stderr". */
  readonly path: string;
  readonly rotation: LogRotation;
  readonly onDroppedChanges: (lines: number) => void;
  readonly onDroppedDenials: (lines: number) => void;
}

/** `audit.denied.log` for `audit.log`. */
export function denialPathOf(path: string): string {
  const extension = extname(path);
  return `${path.slice(0, path.length - extension.length)}.denied${extension}`;
}

/** @throws MissingDiskError if the disk is not mounted, or ConfigError if a file cannot be opened. */
export function openAuditFiles(options: AuditFilesOptions): Promise<AuditFiles> {
  return enqueue(() => openFiles(options));
}

async function openFiles(options: AuditFilesOptions): Promise<AuditFiles> {
  const { path, rotation, onDroppedChanges, onDroppedDenials } = options;
  const isStream = /^(stdout|stderr)$|^\/(dev\/(std|fd\/)|proc\/)/.test(path);
  if (isStream) return streamOf(await openOutput(path, { onDropped: onDroppedChanges }));

  await requireDisks([dirname(path)]);
  // Each write opens its file. It would create one below the mount point of a detached disk, which hides
  // those records when it returns.
  const changes = await openOutput(path, {
    onDropped: onDroppedChanges,
    beforeWrite: await createMountCheck(path),
    rotation,
  });
  try {
    const found = await stat(path);
    if (!found.isFile()) return streamOf(changes);

    // The log may be writable but not readable. It then cannot be searched either.
    const lastRevision = await lastAuditRevision(path).catch(() => 0);
    const shortText = found.size < markerBytesMax ? await readFile(path, "utf8").catch(() => "") : "";
    const denials = await openOutput(denialPathOf(path), {
      onDropped: onDroppedDenials,
      beforeWrite: await createMountCheck(denialPathOf(path)),
      rotation: {
        ...rotation,
        maxBytes: Math.min(rotation.maxBytes, denialFileBytesMax),
        maxBackups: Math.min(rotation.maxBackups || denialBackupsMax, denialBackupsMax),
      },
    });

    const startFile = (revision: number): boolean => {
      if (found.size === 0) return revision > 1;
      // A member that keeps restarting before its first election must not rotate its history away.
      if (parseRecord(shortText)?.start_revision === revision) return false;

      changes.rotate();
      return true;
    };
    return { changes, denials, lastRevision, startFile, linesAt: searchOf(path) };
  } catch (error) {
    await changes.close(0);
    throw error;
  }
}

function openOutput(path: string, options: LogOutputOptions): Promise<LogOutput> {
  return openLogOutput([path], options).catch((error: unknown) => {
    throw new ConfigError(`--audit-log: ${messageOf(error)}`, { settings: ["auditLog"] });
  });
}

function searchOf(path: string): AuditFiles["linesAt"] {
  let searches = 0;
  return async (revisions) => {
    if (searches === searchesMax) throw new Error(`${searchesMax} searches are waiting for ${path}`);

    searches++;
    return enqueue(() => auditLinesAt(path, revisions)).finally(() => searches--);
  };
}

/** A stream such as stdout carries both kinds of record, and can neither be rotated nor searched. */
function streamOf(output: LogOutput): AuditFiles {
  return {
    changes: output,
    denials: rateLimited(output),
    startFile: (revision) => revision > 1,
    linesAt: async () => [],
  };
}

/** Rate-limits denial records on a stream, whose retention is outside the server's control. */
function rateLimited(output: LogOutput): AuditOutput {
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
    close: async () => 0,
  };
  return limited;
}
