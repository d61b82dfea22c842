/**
 * Standard input and output by their descriptors. The process shares them with its parent and with the other
 * commands of a script. The runtimes' streams, such as `process.stdout`, make a pipe or socket non-blocking
 * for all of those on first access, and read more input than was requested.
 */
import { closeSync, constants, openSync, read, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { isatty } from "node:tty";

/** How often a descriptor is polled if another process has made it non-blocking. */
const retryMs = 5;
/** The status that a shell reports for a process killed by SIGPIPE. */
const brokenPipeStatus = 141;

const isNode = !("bun" in process.versions || "deno" in process.versions);
/** Node cannot exit during a read of a descriptor, and only the stream decodes a Windows console's input. */
const readsStream = isNode || process.platform === "win32";

/**
 * Node opens its output streams by itself, for a worker or when a socket closes. This undoes the effect
 * early.
 */
export function keepOutputsBlocking(): void {
  if (!isNode) return;

  type Stream = { _handle?: { setBlocking?(isBlocking: boolean): void } };
  for (const stream of [process.stdout, process.stderr]) (stream as Stream)._handle?.setBlocking?.(true);
}

let exitsOnBrokenPipe = true;

/** For a command that must complete its changes, even if nobody reads its output. */
export function ignoreBrokenPipes(): void {
  exitsOnBrokenPipe = false;
}

/**
 * Writes all of `data`, waiting while a pipe is full. Exits the process on EPIPE, and on any other error of
 * stdout. Other errors of stderr only lose the text, so that a log on a full disk cannot fail a backup.
 */
export function writeAll(fd: 1 | 2, data: string | Uint8Array): void {
  const bytes = typeof data === "string" ? Buffer.from(data) : data;
  for (let at = 0; at < bytes.length;) {
    try {
      at += writeSync(fd, bytes, at);
    } catch (error) {
      const failure = error as NodeJS.ErrnoException;
      if (failure.code !== "EAGAIN") {
        exitUnlessHarmless(fd, failure);
        return;
      }
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, retryMs);
    }
  }
}

function exitUnlessHarmless(fd: 1 | 2, { code, message }: NodeJS.ErrnoException): void {
  if (code === "EPIPE" && exitsOnBrokenPipe) process.exit(brokenPipeStatus);
  if (code === "EPIPE" || fd === 2) return;

  writeAll(2, `Error: cannot write output: ${message}\n`);
  process.exit(1);
}

/**
 * Waits for standard input and returns at most `bytesMax` bytes of it, or none at its end.
 * @throws The system's error if it cannot be read.
 */
export async function readInput(bytesMax: number): Promise<Buffer> {
  if (readsStream) return readStream(bytesMax);

  const buffer = Buffer.allocUnsafe(bytesMax);
  for (;;) {
    try {
      return buffer.subarray(0, await readOnce(buffer));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "EAGAIN" && code !== "EINTR") throw error;
      await sleep(retryMs);
    }
  }
}

let chunks: AsyncIterator<Buffer> | undefined;
let unread: Buffer = Buffer.alloc(0);

async function readStream(bytesMax: number): Promise<Buffer> {
  chunks ??= process.stdin[Symbol.asyncIterator]();
  if (unread.length === 0) unread = (await chunks.next()).value ?? unread;

  const bytes = unread.subarray(0, bytesMax);
  unread = unread.subarray(bytesMax);
  return bytes;
}

function readOnce(buffer: Buffer): Promise<number> {
  return new Promise((resolve, reject) => {
    read(0, buffer, 0, buffer.length, null, (error, length) => (error ? reject(error) : resolve(length)));
  });
}

/**
 * Exits without changing a terminal's mode. The runtimes would restore the mode that it had at startup, also
 * from a background job while an editor is using it.
 */
export function exitProcess(status: number): never {
  // These listeners run last, so the others can still write.
  if (isNode) process.once("exit", () => abandonFileCalls(status));
  process.once("exit", closeTerminals);
  process.exit(status);
}

/**
 * Like `exitProcess`, for a caller that may run in the callback of a file call. Node lists that call as
 * pending until the callback has returned, and abandoning it would start Node twice.
 */
export function exitAfterCallback(status: number): void {
  if (isNode && hasFileCall()) setImmediate(exitProcess, status);
  else exitProcess(status);
}

const hasFileCall = () => process.getActiveResourcesInfo().some((name) => /^(FSReq|CloseReq)/.test(name));

/**
 * Node's exit waits for its thread pool, where a call may be blocked by a full pipe or a share that does not
 * respond. Replacing the process ends those threads, and keeps the PID and the exit status.
 */
function abandonFileCalls(status: number): void {
  if (!hasFileCall()) return;

  // A failed `execve` aborts Node. The executable may be gone after an upgrade, or run under an emulator.
  const { spawnSync } = process.getBuiltinModule("node:child_process");
  const isExecutable = spawnSync(process.execPath, ["--version"], { env: {}, stdio: "ignore" }).status === 0;
  if (!isExecutable) return;

  try {
    process.execve?.(process.execPath, [process.execPath, "--eval", `process.exit(${status})`], {});
  } catch {
    // Windows has no such call.
  }
}

function closeTerminals(): void {
  const terminals = [0, 1, 2].filter((fd) => isatty(fd));
  if (terminals.length === 0) return;

  // Once a terminal has no descriptor left, its owner hangs up, and SIGHUP would replace the exit status.
  try {
    openSync("/dev/tty", constants.O_RDONLY | constants.O_NONBLOCK);
  } catch (error) {
    const hasControllingTerminal = (error as NodeJS.ErrnoException).code !== "ENXIO";
    if (hasControllingTerminal) return;
  }

  for (const fd of terminals) closeSync(fd);
}
