/** Uploads a file and detects a stalled target. */
import type { Clock } from "../../lib/clock.ts";
import { sleep } from "../../lib/sleep.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  NameTakenError,
  type OutageWait,
} from "../target.ts";
import { uploadBackoffMs } from "./failures.ts";

/** Base timeout for an upload that makes no progress. */
const baseTimeoutMs = 60_000;
/**
 * The timeout is extended by the time needed to drain this many buffered bytes at the slowest rate: a share
 * of 256 kbit/s.
 */
const bufferedBytesMax = 64 * 1024 * 1024;
const slowestBytesPerSecond = 8 * 1024;

/** An uploaded file no longer exists, so the entries after it cannot be restored. */
export class FileGoneError extends Error {
  constructor(name: string) {
    super(`${name} is missing from the backup`);
    this.name = "FileGoneError";
  }
}

export interface Upload {
  readonly target: BackupTarget;
  readonly clock: Clock;
  readonly name: string;
  readonly content: BackupContent;
  readonly totalBytes: number;
  /** The preceding file, which must still exist. */
  readonly after?: string | undefined;
  /** Runs first, within the timeout. */
  readonly prepare?: () => Promise<void>;
  /** Aborts the upload. */
  readonly signal: AbortSignal;
  /**
   * Called at the first outage that the upload waits for, and as soon as the timeout expires, because a call
   * to a hung file system may never return.
   */
  readonly onStall: (error: Error) => void;
}

/** @throws FileGoneError, an error from the target or the content, or the signal's reason. */
export async function upload(options: Upload): Promise<void> {
  const { target, clock, name, content, totalBytes, after, signal, onStall } = options;
  const stall = new AbortController();
  const bufferedSeconds = Math.min(totalBytes, bufferedBytesMax) / slowestBytesPerSecond;
  const waitMs = Math.round(baseTimeoutMs + bufferedSeconds * 1000);
  const startTimer = () =>
    clock.after(waitMs, () => {
      const seconds = Math.round(waitMs / 1000);
      const error = new BackupTargetError(
        `${target.location}: no response for ${seconds} seconds while writing ${name}`,
      );
      onStall(error);
      stall.abort(error);
    });
  let timer = startTimer();
  async function* watched(): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const chunk of content) {
      timer.cancel();
      timer = startTimer();
      yield chunk;
    }
  }

  // The timeout also limits these waits, because the target reads no content while it repeats a part.
  const ended = AbortSignal.any([signal, stall.signal]);
  let hasWaited = false;
  const wait: OutageWait = (reason, _bytes, failures) => {
    if (!hasWaited) onStall(new BackupTargetError(`${target.location}: could not write ${name}: ${reason}`));
    hasWaited = true;
    return sleep(clock, uploadBackoffMs(failures), ended);
  };

  try {
    await options.prepare?.();
    if (after !== undefined) {
      const hasPredecessor = await target.has(after);
      if (!hasPredecessor) throw new FileGoneError(after);
    }
    await target.create(name, watched(), totalBytes, ended, wait);
  } catch (error) {
    // Names are unique to this member, so an earlier attempt that appeared to fail created the file.
    if (!(error instanceof NameTakenError)) throw error;
  } finally {
    timer.cancel();
  }
}
