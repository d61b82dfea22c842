/** Puts a file into the target, and notices when the target takes nothing any more. */
import type { Clock } from "../../lib/clock.ts";
import { type BackupContent, type BackupTarget, BackupTargetError, NameTakenError } from "../target.ts";

/** A target gets this long for an answer, */
const patienceMs = 60_000;
/** and longer for what it may have taken and not passed on yet: for so many bytes, at so many a second. */
const bufferedBytesMax = 64 * 1024 * 1024;
const slowestBytesPerSecond = 64 * 1024;

/** A file that was written is not there any more. What follows it cannot be restored. */
export class FileGoneError extends Error {
  constructor(name: string) {
    super(`${name} is gone from the backup`);
    this.name = "FileGoneError";
  }
}

export interface Upload {
  readonly target: BackupTarget;
  readonly clock: Clock;
  readonly name: string;
  readonly content: BackupContent;
  readonly totalBytes: number;
  /** The file that this one follows: a folder may have been unmounted for a while, or removed. */
  readonly after?: string | undefined;
  /** Ends the upload, with its reason. */
  readonly signal: AbortSignal;
  /** Hears at once that the target does not answer: a call to a file system may go on for as long as that hangs. */
  readonly onSilence: (error: Error) => void;
}

/** Rejects with a FileGoneError, the target's error, the content's or the signal's reason. */
export async function upload(options: Upload): Promise<void> {
  const { target, clock, name, content, totalBytes, after, signal, onSilence } = options;
  const silence = new AbortController();
  const bufferedSeconds = Math.min(totalBytes, bufferedBytesMax) / slowestBytesPerSecond;
  const waitMs = Math.round(patienceMs + bufferedSeconds * 1000);
  const waitAgain = () =>
    clock.after(waitMs, () => {
      const seconds = Math.round(waitMs / 1000);
      const error = new BackupTargetError(
        `${target.location}: no answer for ${seconds} seconds while writing ${name}`,
      );
      onSilence(error);
      silence.abort(error);
    });
  let timer = waitAgain();
  async function* watched(): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const piece of content) {
      timer.cancel();
      timer = waitAgain();
      yield piece;
    }
  }
  try {
    if (after !== undefined && !(await target.has(after))) throw new FileGoneError(after);
    await target.create(name, watched(), totalBytes, AbortSignal.any([signal, silence.signal]));
  } catch (error) {
    // The names are this member's own: an attempt that seemed to fail has done it.
    if (!(error instanceof NameTakenError)) throw error;
  } finally {
    timer.cancel();
  }
}
