/**
 * The destinations of a log. Each has one call in flight at most, and none of them runs on the event loop.
 *
 * A regular file is open only during a write. A process cannot exit, even after SIGKILL, while the kernel
 * waits to close its file on a share that does not respond. A file that has been renamed or removed, for
 * example by logrotate, is also created again by the next write.
 */
import { appendFileSync, write, writeSync } from "node:fs";
import { appendFile, open, stat } from "node:fs/promises";
import { setTimeout as sleep } from "node:timers/promises";

/** The methods fail with the system's error. */
export interface LogFile {
  /** Set for a stream, where a write lasts until the reader has taken it. */
  readonly hasReader?: true;
  /** Appends complete lines. Calls must not overlap. */
  append(lines: Buffer): Promise<void>;
  /** Like `append`, but blocks. For use at process exit. */
  appendSync(lines: Buffer): void;
  /** Makes the next `append` start a new file. Absent if the file does not rotate. */
  rotate?(): void;
  close?(): Promise<void>;
}

/** The pause when a non-blocking pipe is full, or no descriptor is free. */
const retryMs = 5;

interface Writer {
  /** Resolves to the number of bytes written, which may be fewer. */
  write(bytes: Uint8Array): Promise<number>;
}

/** The part of Deno's API that is used here. Its `node:fs` writes on the event loop. */
interface DenoFiles {
  readonly stdout: Writer;
  readonly stderr: Writer;
  open(path: string, options: { append: true }): Promise<DenoFile>;
  writeFile(
    path: string,
    bytes: Uint8Array,
    options: { append: true; create?: false; mode?: number | undefined },
  ): Promise<void>;
}

interface DenoFile extends Writer {
  writeSync(bytes: Uint8Array): number;
  close(): void;
}

const deno = (globalThis as { Deno?: DenoFiles }).Deno;

/** Standard output or standard error. It is never closed. */
export function standardStream(fd: 1 | 2): LogFile {
  const writer = (fd === 1 ? deno?.stdout : deno?.stderr) ?? writerOf(fd);
  return streamOf(writer, (bytes) => writeSync(fd, bytes));
}

/** Opens a FIFO or a device. It stays open, because the reader of a FIFO takes a close for the end. */
export async function openSpecialFile(path: string): Promise<LogFile> {
  if (deno !== undefined) {
    const file = await deno.open(path, { append: true });
    return { ...streamOf(file, (bytes) => file.writeSync(bytes)), close: async () => file.close() };
  }

  const handle = await open(path, "a");
  const stream = streamOf(writerOf(handle.fd), (bytes) => writeSync(handle.fd, bytes));
  return { ...stream, close: () => handle.close() };
}

/** Creates the file if it is missing. A write creates it again, with the mode that it has now. */
export async function openRegularFile(path: string): Promise<LogFile> {
  await appendTo(path, Buffer.alloc(0));
  const mode = (await stat(path)).mode & 0o777;
  return {
    append: (lines) => appendTo(path, lines, mode),
    appendSync: (lines) => appendFileSync(path, lines, { mode }),
  };
}

/**
 * Opens, writes and closes a file. `mode` applies only if the file is created. It waits for a free
 * descriptor, because the log must be able to report that there was none.
 */
export async function appendTo(path: string, bytes: Uint8Array, mode?: number): Promise<void> {
  for (;;) {
    try {
      return await appendOnce(path, bytes, mode);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "EMFILE" && code !== "ENFILE") throw error;
      await sleep(retryMs);
    }
  }
}

async function appendOnce(path: string, bytes: Uint8Array, mode: number | undefined): Promise<void> {
  if (deno === undefined) return appendFile(path, bytes, { mode });

  // Deno would apply the mode to an existing file too.
  try {
    await deno.writeFile(path, bytes, { append: true, create: false });
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOENT") throw error;
    await deno.writeFile(path, bytes, { append: true, mode });
  }
}

function writerOf(fd: number): Writer {
  return {
    write: (bytes) =>
      new Promise((resolve, reject) => {
        write(fd, bytes, 0, bytes.length, null, (error, count) => (error ? reject(error) : resolve(count)));
      }),
  };
}

function streamOf(writer: Writer, writeSome: (bytes: Uint8Array) => number): LogFile {
  return {
    hasReader: true,
    async append(lines) {
      for (let at = 0; at < lines.length;) {
        try {
          at += await writer.write(lines.subarray(at));
        } catch (error) {
          if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
          await sleep(retryMs);
        }
      }
    },
    appendSync(lines) {
      for (let at = 0; at < lines.length;) at += writeSome(lines.subarray(at));
    },
  };
}
