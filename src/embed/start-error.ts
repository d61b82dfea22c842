/** The errors with which the library's `start` methods reject. */
import { BackupTargetError } from "../backup/target.ts";
import { ConfigError } from "../config/config.ts";
import { BootstrapError } from "../lib/bootstrap-error.ts";
import { DirInUseError } from "../lib/runtime/files/dir-lock.ts";
import { MissingDiskError } from "../lib/runtime/files/mounts.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { isLostData } from "../recovery/failure.ts";
import { BackendFormatError, isStoreFull } from "../storage/backend/errors.ts";

/** An embedded server with valid options cannot start. The message names the ways out. */
export class StartError extends Error {
  /**
   * One of:
   * - `"lostData"`: the data directory is corrupt or incomplete, or belongs to a removed member.
   * - `"unknownFormat"`: another version of etclite has written the data, which may be intact.
   * - `"missingDisk"`: the disk of the data directory is not mounted.
   * - `"backup"`: the backup cannot be read, or has writes that the data directory lacks.
   * - `"bootstrap"`: the options, the data directory and the peers disagree about the cluster.
   * - `"other"`: anything else, such as a port that is in use. See `code` and `cause`.
   */
  readonly reason: "lostData" | "unknownFormat" | "missingDisk" | "backup" | "bootstrap" | "other";
  /** The code of the system error that caused this one, if any, such as `"EADDRINUSE"` or `"ENOSPC"`. */
  readonly code: string | undefined;

  constructor(reason: StartError["reason"], message: string, options?: { readonly cause: Error }) {
    super(message, options);
    this.name = "StartError";
    this.reason = reason;
    this.code = systemCodeOf(options?.cause);
  }
}

/**
 * Converts the failure of a start to one of the exported errors. The abort reason of `signal` is kept.
 * @internal
 */
export function asStartFailure(error: unknown, signal: AbortSignal | undefined): unknown {
  if (!(error instanceof Error) || error === signal?.reason) return error;

  const isExported = [ConfigError, DirInUseError, StartError].some((type) => error instanceof type);
  return isExported ? error : new StartError(reasonOf(error), error.message, { cause: error });
}

function reasonOf(error: Error): StartError["reason"] {
  const causes = causesOf(error);
  const isCausedBy = (type: abstract new (...args: never[]) => Error) =>
    causes.some((cause) => cause instanceof type);

  if (isCausedBy(UnknownFormatError) || isCausedBy(BackendFormatError)) return "unknownFormat";
  if (isCausedBy(MissingDiskError)) return "missingDisk";
  if (isCausedBy(BackupTargetError)) return "backup";
  if (isLostData(error)) return "lostData";
  return isCausedBy(BootstrapError) ? "bootstrap" : "other";
}

/** Returns `error` and the chain of its causes. The last may be a plain object with a `code`. */
function causesOf(error: unknown): { readonly code?: unknown }[] {
  if (typeof error !== "object" || error === null) return [];
  return [error, ...causesOf((error as Error).cause)];
}

function systemCodeOf(error: Error | undefined): string | undefined {
  if (causesOf(error).some(isStoreFull)) return "ENOSPC";

  return causesOf(error)
    .map(({ code }) => code)
    .find((code) => typeof code === "string");
}
