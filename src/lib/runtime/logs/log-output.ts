/**
 * Writes log lines to stderr, stdout or files, in order and without blocking the event loop. Lines are
 * buffered during a write and sent with the next one. If the reader is too slow (a suspended terminal, a full
 * pipe), lines are dropped and counted, so that memory and latency stay bounded.
 */
import { closeSync, openSync, write, writeSync } from "node:fs";
import type { LogSink } from "../../logger.ts";
import { preciseWallMs } from "../wall-clock.ts";
import { type LogRotation, RotatingFile } from "./rotating-file.ts";

/** Buffer limit per output. Further lines are dropped. */
export const queuedBytesMax = 4 * 1024 * 1024;
/** Total time for which `flushSync` retries an output that is not accepting data. */
const flushSyncMsMax = 1_000;
const retryMs = 5;
const lineFeed = 10;

export interface LogOutput extends LogSink {
  /** Total number of dropped lines. */
  readonly droppedLines: number;
  /** Resolves when all buffered lines have been written or dropped. */
  flush(): Promise<void>;
  /** Like `flush`, but blocks. For use at process exit. */
  flushSync(): void;
  /** Starts a new file in each output that rotates. Call it only while no write is in progress. */
  rotate(): void;
  /** Flushes, then closes the files. */
  close(): Promise<void>;
}

/**
 * Opens `outputs`: "stderr", "stdout", or paths of files to append to. Once writing succeeds again after
 * lines were dropped, `onDropped` is called with their number; it may itself log.
 * @throws Error with etcd's message if a file cannot be opened.
 */
export function openLogOutput(
  outputs: readonly string[],
  onDropped?: (lines: number) => void,
  rotation?: LogRotation,
): LogOutput {
  const queues: FileQueue[] = [];
  for (const output of outputs) {
    try {
      queues.push(openQueue(output, onDropped, rotation));
    } catch (cause) {
      for (const queue of queues) queue.closeSync();
      throw new Error(`open sink "${output}": open ${output}: ${reason(cause)}`);
    }
  }
  return {
    get droppedLines() {
      return queues.reduce((sum, queue) => sum + queue.droppedLines, 0);
    },
    write(line, urgent) {
      for (const queue of queues) queue.push(line);
      if (urgent) for (const queue of queues) queue.flushSync();
    },
    async flush() {
      await Promise.all(queues.map((queue) => queue.flush()));
    },
    flushSync() {
      for (const queue of queues) queue.flushSync();
    },
    rotate() {
      for (const queue of queues) queue.rotate();
    },
    async close() {
      await Promise.all(queues.map((queue) => queue.close()));
    },
  };
}

function openQueue(
  output: string,
  onDropped: ((lines: number) => void) | undefined,
  rotation: LogRotation | undefined,
): FileQueue {
  if (output === "stderr") return new FileQueue({ fd: 2 }, onDropped);
  if (output === "stdout") return new FileQueue({ fd: 1 }, onDropped);
  const path = output.replace(/^file:\/\//, "");
  if (rotation) return new FileQueue(new RotatingFile(path, rotation, preciseWallMs), onDropped);
  const fd = openSync(path, "a", 0o666);
  return new FileQueue({ fd, close: () => closeSync(fd) }, onDropped);
}

/** The destination of a queue. */
interface LogFile {
  readonly fd: number;
  /** Absent for stdout and stderr, which must stay open. */
  readonly close?: () => void;
}

function reason(cause: unknown): string {
  const { code, message } = cause as NodeJS.ErrnoException;
  if (code === "ENOENT") return "no such file or directory";
  if (code === "EACCES") return "permission denied";
  if (code === "EISDIR") return "is a directory";
  return message;
}

/** Buffers lines for one file descriptor, with at most one write in flight. */
class FileQueue {
  droppedLines = 0;
  readonly #file: LogFile;
  readonly #onDropped: ((lines: number) => void) | undefined;
  #waiting: string[] = [];
  #waitingBytes = 0;
  /** The bytes of the write in progress. */
  #current: Buffer | undefined;
  /** Set while `#current` waits to be retried after EAGAIN. */
  #retry: NodeJS.Timeout | undefined;
  #scheduled = false;
  #reported = 0;
  #broken = false;
  /** The descriptor of a file whose last line may be incomplete. */
  #partialLineFd: number | undefined;
  #idle: (() => void)[] = [];

  constructor(file: LogFile, onDropped: ((lines: number) => void) | undefined) {
    this.#file = file;
    this.#onDropped = onDropped;
  }

  push(line: string): void {
    if (this.#broken || this.#waitingBytes >= queuedBytesMax) {
      this.droppedLines++;
      return;
    }
    this.#waiting.push(line);
    // A cheap and close estimate, because logs are almost entirely ASCII.
    this.#waitingBytes += line.length;
    if (this.#scheduled || this.#current !== undefined) return;
    this.#scheduled = true;
    setImmediate(() => {
      this.#scheduled = false;
      this.#writeNext();
    });
  }

  flush(): Promise<void> {
    if (this.#broken || (this.#current === undefined && this.#waiting.length === 0)) return Promise.resolve();
    return new Promise((resolve) => this.#idle.push(resolve));
  }

  async close(): Promise<void> {
    await this.flush();
    this.closeSync();
  }

  rotate(): void {
    if (this.#file instanceof RotatingFile) this.#file.rotate();
  }

  closeSync(): void {
    this.#file.close?.();
    this.#broken = true;
  }

  flushSync(): void {
    if (this.#broken) return;
    let rest = this.#take();
    if (this.#retry !== undefined) {
      // No write is in flight, so take over the bytes that were waiting for a retry.
      clearTimeout(this.#retry);
      rest = Buffer.concat([this.#current as Buffer, rest]);
      this.#finish();
    } else if (this.#current !== undefined) {
      // A write is in the thread pool and cannot be awaited here. Give it time to finish instead of writing
      // it twice.
      sleep(retryMs);
    }
    for (let waitedMs = 0; rest.length > 0 && waitedMs <= flushSyncMsMax; ) {
      try {
        rest = rest.subarray(writeSync(this.#file.fd, rest));
        if (rest.length === 0) rest = this.#take();
      } catch (cause) {
        if (!isBusy(cause)) return;
        sleep(retryMs);
        waitedMs += retryMs;
      }
    }
  }

  /** Dequeues the bytes to write next. For a rotating file, only the lines that fit. */
  #take(): Buffer {
    return this.#file instanceof RotatingFile ? this.#takeFitting(this.#file) : this.#takeAll();
  }

  #takeAll(): Buffer {
    const text = this.#waiting.join("");
    this.#waiting = [];
    this.#waitingBytes = 0;
    return Buffer.from(text, "utf8");
  }

  #takeFitting(file: RotatingFile): Buffer {
    if (this.#current === undefined) file.follow();
    // Fast path: a UTF-16 code unit needs at most three bytes, so usually all lines are known to fit without
    // encoding each.
    if (file.fits(3 * this.#waitingBytes)) {
      const all = this.#takeAll();
      file.grow(all.length);
      return all;
    }
    const parts: Buffer[] = [];
    for (const line of this.#waiting) {
      const bytes = Buffer.from(line, "utf8");
      // Never rotate while a write to the current file is in flight.
      if (this.#current === undefined && !file.fitsLine(bytes.length)) {
        if (parts.length > 0) break;
        file.rotate();
      }
      file.grow(bytes.length);
      parts.push(bytes);
      this.#waitingBytes -= line.length;
    }
    this.#waiting.splice(0, parts.length);
    return Buffer.concat(parts);
  }

  #writeNext(): void {
    if (this.#current !== undefined) return;
    if (this.#waiting.length > 0) {
      const next = this.#take();
      // After a failed write (a full disk), terminate the partial line first.
      this.#write(this.#partialLineFd === this.#file.fd ? Buffer.concat([Buffer.of(lineFeed), next]) : next);
    } else this.#becomeIdle();
  }

  #write(bytes: Buffer): void {
    this.#current = bytes;
    write(this.#file.fd, bytes, 0, bytes.length, null, (error, written) => {
      if (error) {
        this.#fail(bytes, error);
      } else if (written < bytes.length) {
        this.#write(bytes.subarray(written));
      } else {
        this.#partialLineFd = undefined;
        this.#finish();
        this.#reportDropped();
        this.#writeNext();
      }
    });
  }

  #fail(bytes: Buffer, error: NodeJS.ErrnoException): void {
    if (isBusy(error)) {
      this.#retry = setTimeout(() => {
        this.#retry = undefined;
        this.#write(bytes);
      }, retryMs);
      return;
    }
    // The pipe is closed or the disk is full. A logging failure must not stop the server.
    this.droppedLines += linesIn(bytes);
    this.#partialLineFd = this.#file.fd;
    if (error.code === "EPIPE") {
      this.#broken = true;
      this.#waiting = [];
    }
    this.#finish();
    this.#writeNext();
  }

  #finish(): void {
    this.#current = undefined;
    this.#retry = undefined;
  }

  #reportDropped(): void {
    const lines = this.droppedLines - this.#reported;
    if (lines === 0) return;
    this.#reported = this.droppedLines;
    this.#onDropped?.(lines);
  }

  #becomeIdle(): void {
    const waiting = this.#idle;
    this.#idle = [];
    for (const resolve of waiting) resolve();
  }
}

const isBusy = (cause: unknown): boolean => (cause as NodeJS.ErrnoException).code === "EAGAIN";

function linesIn(bytes: Uint8Array): number {
  let lines = 0;
  for (const byte of bytes) if (byte === lineFeed) lines++;
  return lines;
}

function sleep(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}
