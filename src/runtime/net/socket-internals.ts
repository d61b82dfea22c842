/**
 * The only code that uses private interfaces of a runtime. Their meaning can change in any release, so
 * sockets are modified only on versions that have passed transport/listen/socket-internals.test.ts. On all
 * others, the public interfaces apply.
 *
 * On Bun, sockets are JavaScript streams around a native socket. For every chunk the stream runs its state
 * machine and schedules a tick, which adds up to a tenth to the CPU time of a small request.
 * The stream is needed only to buffer, so chunks bypass it whenever nothing is buffered. That is as fast as
 * `Bun.listen`, and leaves connecting, TLS handshakes, backpressure, errors and closing to one implementation
 * on all runtimes.
 */
import { type Server, Socket } from "node:net";

/** The part of Bun's native socket (`Bun.Socket`) that is used here. */
interface NativeSocket {
  /**
   * Returns the number of bytes accepted, which is negative if the socket is closed. Does not buffer the
   * rest.
   */
  write(bytes: Uint8Array): number;
  /** `Socket.resume` does not undo it. */
  pause(): void;
  resume(): void;
}

type BunSocket = Socket & { readonly _handle?: NativeSocket | null };
/** The part of Deno's handle that is used here. `reading` is whether the stream wants input. */
type DenoSocket = Socket & { readonly _handle?: { readonly reading: boolean; readStop(): number } | null };
type WriteCallback = (error?: Error | null) => void;

/** Whether `versions`, as in `process.versions`, names a runtime whose internals have been tested. */
export function hasTestedInternals({ bun, deno }: Readonly<Record<string, string | undefined>>): boolean {
  return bun === "1.5.0" || deno?.startsWith("2.9.") === true;
}

const isTestedBun = "bun" in process.versions && hasTestedInternals(process.versions);
const isTestedDeno = "deno" in process.versions && hasTestedInternals(process.versions);
const { push: pushToStream, write: writeToStream } = Socket.prototype;

/**
 * Speeds up `write` and the "data" event of a connected socket without changing their contracts. Call it
 * after the TLS handshake, if there is one, and do not use `setEncoding` afterwards. It has no effect on
 * Node. On Deno it only restores the "end" event of a TLS socket (see `deferReadStop`).
 *
 * A write takes the direct path if it is a `Uint8Array` without a callback. As on any socket, the caller may
 * reuse the array if `writableLength` is 0 after the write; on a direct TLS socket that is the normal case.
 */
export function useDirectIo(socket: Socket): void {
  if (isTestedDeno && "encrypted" in socket) deferReadStop(socket);
  if (!isTestedBun) return;
  socket.push = push;
  socket.write = write;
}

/**
 * Like `Socket.pause`. Bun would keep reading until the stream's buffer is full, which can take another
 * 512 KiB.
 */
export function pauseReading(socket: BunSocket): void {
  socket.pause();
  if (!isTestedBun) return;

  // The native socket is paused only if the caller has not resumed the stream by then.
  setImmediate(() => {
    if (!socket.isPaused()) return;
    socket._handle?.pause();
    socket.once("resume", () => socket._handle?.resume());
  });
}

/** Returns the socket underlying a server's TLS socket, or undefined if the runtime does not expose it. */
export function rawSocketOf(socket: Socket & { readonly _parent?: unknown }): Socket | undefined {
  return socket._parent instanceof Socket ? socket._parent : undefined;
}

/**
 * Returns the file descriptor of a connected socket or a listening server on Bun. Undefined on other
 * runtimes, and once it is closed. This modifies nothing, so it applies to every version.
 */
export function bunDescriptorOf(
  owner: (Socket | Server) & { readonly _handle?: { readonly fd?: unknown } | null },
): number | undefined {
  if (!("bun" in process.versions)) return undefined;

  const fd = owner._handle?.fd;
  return typeof fd === "number" && fd >= 0 ? fd : undefined;
}

/**
 * Deno 2.9 loses the end of a TLS stream if the stream stops reading while Deno delivers the last bytes, and
 * the connection then stays open forever. Stopping after that delivery costs at most one more socket read.
 */
function deferReadStop(socket: DenoSocket): void {
  const handle = socket._handle;
  if (!handle) return;
  const { readStop } = handle;
  handle.readStop = () => {
    setImmediate(() => {
      if (!handle.reading && !socket.destroyed) readStop.call(handle);
    });
    return 0;
  };
}

function push(this: Socket, chunk: Buffer | null): boolean {
  const isIdle = this.readableFlowing === true && this.readableLength === 0 && !this.destroyed;
  if (chunk === null || !isIdle) return pushToStream.call(this, chunk);

  const hasListener = this.emit("data", chunk);
  if (hasListener) return true;

  // The stream keeps the chunk for a later listener.
  return pushToStream.call(this, chunk);
}

function write(
  this: BunSocket,
  chunk: Uint8Array | string,
  encoding?: BufferEncoding | WriteCallback,
  callback?: WriteCallback,
): boolean {
  const handle = this._handle;
  const isIdle = this.writableLength === 0 && this.writableCorked === 0 && this.writable;
  const hasOnlyChunk = encoding === undefined && callback === undefined;
  if (isIdle && handle && hasOnlyChunk && typeof chunk !== "string") {
    const written = handle.write(chunk);
    if (written === chunk.length) return true;
    // The stream buffers the rest, or reports the error.
    if (written > 0) chunk = chunk.subarray(written);
  }
  return writeToStream.call(this, chunk, encoding as BufferEncoding, callback);
}
