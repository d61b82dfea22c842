/**
 * Writes log lines to stderr, stdout or files, in order and without blocking the event loop. Lines are
 * buffered during a write and sent with the next one. If the reader is too slow (a suspended terminal, a full
 * pipe, a share that does not respond), lines are dropped and counted, so that memory and latency stay
 * bounded.
 */
import { stat } from "node:fs/promises";
import { resolve } from "node:path";
import { setImmediate as nextIteration } from "node:timers/promises";
import { errnoMessage } from "../../lib/errno-message.ts";
import type { LogSink } from "../../lib/logger.ts";
import { waitAtMost } from "../../lib/wait-at-most.ts";
import { isStreamPath } from "../files/stream-path.ts";
import { systemClock } from "../system-clock.ts";
import { preciseWallMs } from "../wall-clock.ts";
import { type LogFile, openRegularFile, openSpecialFile, standardStream } from "./log-file.ts";
import { type LogRotation, RotatingFile } from "./rotating-file.ts";

/** Buffer limit per output. Further lines are dropped, unless they are urgent. */
export const queuedBytesMax = 4 * 1024 * 1024;

/** A reader that takes a batch within this time is sent a larger one. */
const promptWriteMs = 500;
/** Batches grow slowly, because the buffer of a pipe makes the first writes to any reader prompt. */
const batchGrowth = 1.125;

export interface LogOutputOptions {
  /** Called with the number of dropped lines once their output has caught up. It may itself log. */
  readonly onDropped?: (lines: number) => void;
  /** Precedes each write, except that of `flushSync`. If it rejects, the write's lines are dropped. */
  readonly beforeWrite?: () => Promise<void>;
  /** Applies to the outputs that are regular files. */
  readonly rotation?: LogRotation | undefined;
  /**
   * The size in bytes at which a write to a slow reader takes no further line, and the size of the batch that
   * `dropBacklog` keeps. Unlimited if omitted.
   */
  readonly slowBatchBytes?: number;
}

export interface LogOutput extends LogSink {
  /** Total number of dropped lines. All lines of a write that has failed count. */
  readonly droppedLines: number;
  /** Resolves when all buffered lines have been written or dropped. */
  flush(): Promise<void>;
  /**
   * Like `flush`, but blocks. For a process that cannot wait. It skips the outputs with a write in flight,
   * which may have stalled.
   */
  flushSync(): void;
  /** Drops the buffered lines, apart from the urgent ones and the last batch, and reports that. */
  dropBacklog(): void;
  /** Makes the next write start a new file in each output that rotates. */
  rotate(): void;
  /**
   * Flushes for at most `timeoutMs`, drops the rest, and closes the files. Resolves to the number of dropped
   * lines that `onDropped` has not been called for. Never rejects.
   */
  close(timeoutMs: number): Promise<number>;
}

/**
 * Opens `outputs`: "stderr", "stdout", or paths of files to append to.
 * @throws Error with etcd's message if a file cannot be opened.
 */
export async function openLogOutput(
  outputs: readonly string[],
  options: LogOutputOptions = {},
): Promise<LogOutput> {
  const queues: FileQueue[] = [];
  for (const output of outputs) {
    try {
      queues.push(new FileQueue(await openFile(output, options.rotation), options));
    } catch (cause) {
      for (const queue of queues) queue.close();
      throw new Error(`open sink "${output}": open ${output}: ${errnoMessage(cause)}`);
    }
  }

  const flush = async () => {
    await Promise.all(queues.map((queue) => queue.flush()));
  };
  return {
    get droppedLines() {
      return queues.reduce((sum, queue) => sum + queue.droppedLines, 0);
    },
    write(line, urgent) {
      for (const queue of queues) queue.push(line, urgent);
    },
    flush,
    flushSync() {
      for (const queue of queues) queue.flushSync();
    },
    dropBacklog() {
      for (const queue of queues) queue.dropBacklog();
    },
    rotate() {
      for (const queue of queues) queue.rotate();
    },
    async close(timeoutMs) {
      await waitAtMost(systemClock, timeoutMs, flush());
      for (const queue of queues) queue.close();
      return queues.reduce((sum, queue) => sum + queue.unreportedLines, 0);
    },
  };
}

async function openFile(output: string, rotation: LogRotation | undefined): Promise<LogFile> {
  if (output === "stderr") return standardStream(2);
  if (output === "stdout") return standardStream(1);

  // An application can change its working directory.
  const path = resolve(output.replace(/^file:\/\//, ""));
  // If the file cannot be examined, opening it reports why.
  const found = await stat(path).catch(() => undefined);
  if (found !== undefined && !found.isFile()) return openSpecialFile(path);

  // A rotation would rename /dev/stdout itself if that is redirected to a file.
  const isRotated = rotation !== undefined && !(await isStreamPath(path));
  return isRotated ? RotatingFile.open(path, rotation, preciseWallMs) : openRegularFile(path);
}

/** Buffers the lines for one file, with at most one write in flight. */
class FileQueue {
  droppedLines = 0;
  readonly #file: LogFile;
  readonly #options: LogOutputOptions;
  #waiting: string[] = [];
  /** Counts characters: a cheap and close estimate, because logs are almost entirely ASCII. */
  #waitingBytes = 0;
  readonly #urgentLines = new Set<string>();
  /** The number of lines in the write that is in flight. */
  #writingLines = 0;
  /** Set while lines are waiting or being written. Never rejects. */
  #draining: Promise<void> | undefined;
  #reportedLines = 0;
  /** A failed write, as on a full disk, may have left an incomplete line. */
  #hasFailed = false;
  #isClosed = false;

  constructor(file: LogFile, options: LogOutputOptions) {
    this.#file = file;
    this.#options = options;
  }

  get unreportedLines(): number {
    return this.droppedLines - this.#reportedLines;
  }

  push(line: string, isUrgent: boolean): void {
    const isFull = this.#waitingBytes >= queuedBytesMax && !isUrgent;
    if (this.#isClosed || isFull) {
      this.droppedLines++;
      return;
    }

    if (isUrgent) this.#urgentLines.add(line);
    this.#waiting.push(line);
    this.#waitingBytes += line.length;
    this.#draining ??= this.#drain();
  }

  async flush(): Promise<void> {
    await this.#draining;
  }

  flushSync(): void {
    if (this.#writingLines > 0 || this.#waiting.length === 0) return;

    const lines = this.#take(Number.POSITIVE_INFINITY);
    try {
      this.#file.appendSync(this.#encode(lines));
    } catch {
      this.droppedLines += lines.length;
    }
  }

  dropBacklog(): void {
    const { slowBatchBytes = Number.POSITIVE_INFINITY } = this.#options;
    const backlog = this.#take(this.#waitingBytes - slowBatchBytes);
    const lastBatch = this.#take(Number.POSITIVE_INFINITY);
    const urgent = backlog.filter((line) => this.#urgentLines.has(line));
    this.droppedLines += backlog.length - urgent.length;

    // The report comes first, so that the log still ends with its last line.
    this.#reportDropped();
    for (const line of [...urgent, ...lastBatch]) this.push(line, false);
  }

  rotate(): void {
    this.#file.rotate?.();
  }

  /** Drops what has not been written. The file is closed once its write has returned. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.droppedLines += this.#writingLines + this.#take(Number.POSITIVE_INFINITY).length;
    this.flush()
      .then(() => this.#file.close?.())
      .catch(() => {});
  }

  async #drain(): Promise<void> {
    // The lines of one event-loop iteration share a write.
    await nextIteration();

    const { slowBatchBytes = Number.POSITIVE_INFINITY } = this.#options;
    const firstBatchBytes = this.#file.hasReader ? slowBatchBytes : Number.POSITIVE_INFINITY;
    let batchBytes = firstBatchBytes;
    while (this.#waiting.length > 0) {
      const lines = this.#take(batchBytes);
      const hasBacklog = this.#waiting.length > 0;
      const startMs = systemClock.monotonicMs();
      this.#reportIfCaughtUp();
      await this.#write(lines);
      this.#reportIfCaughtUp();

      // A write takes an iteration of the event loop, in which a busy server logs many small batches.
      const isPrompt = systemClock.monotonicMs() - startMs < promptWriteMs;
      if (!isPrompt) batchBytes = firstBatchBytes;
      else if (hasBacklog) batchBytes *= batchGrowth;
    }
    this.#draining = undefined;
  }

  /** Dequeues lines until they have `bytes`. */
  #take(bytes: number): string[] {
    let count = 0;
    let takenBytes = 0;
    while (count < this.#waiting.length && takenBytes < bytes) takenBytes += this.#waiting[count++]!.length;

    this.#waitingBytes -= takenBytes;
    return this.#waiting.splice(0, count);
  }

  #encode(lines: readonly string[]): Buffer {
    return Buffer.from((this.#hasFailed ? "\n" : "") + lines.join(""), "utf8");
  }

  /** A logging failure must not stop the server, so this never rejects. */
  async #write(lines: readonly string[]): Promise<void> {
    this.#writingLines = lines.length;
    try {
      if (this.#options.beforeWrite !== undefined) await this.#options.beforeWrite();
      await this.#file.append(this.#encode(lines));
      this.#hasFailed = false;
    } catch {
      if (!this.#isClosed) this.droppedLines += lines.length;
      this.#hasFailed = true;
    }
    this.#writingLines = 0;
  }

  /** The report is a line too, which a full queue or a full disk would drop. */
  #reportIfCaughtUp(): void {
    if (this.#waiting.length === 0 && !this.#hasFailed) this.#reportDropped();
  }

  #reportDropped(): void {
    const lines = this.unreportedLines;
    if (lines === 0 || this.#isClosed) return;

    this.#reportedLines = this.droppedLines;
    this.#options.onDropped?.(lines);
  }
}
