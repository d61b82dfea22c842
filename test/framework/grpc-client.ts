/**
 * A minimal gRPC client over node:http2 for suites that kill the server. It never retries or reconnects,
 * because the caller must know when the outcome of a call is indeterminate.
 */
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import type { SecureContextOptions } from "node:tls";

/** gRPC status codes that the suites check for. */
export const unavailable = 14;
export const deadlineExceeded = 4;

export class GrpcError extends Error {
  readonly code: number;
  constructor(code: number, message: string) {
    super(message);
    this.name = "GrpcError";
    this.code = code;
  }
}

/** Size of the message prefix: a compression flag and a 4-byte length. */
const prefixBytes = 5;

export interface ConnectionOptions extends SecureContextOptions {
  /**
   * Whether open calls continue after a graceful GOAWAY, as those of gRPC's libraries do. By default they
   * fail at once, so that the caller can move to another member. New calls fail in either case.
   */
  readonly drains?: boolean;
}

/** A gRPC client with a single connection. */
export class GrpcClient {
  /**
   * Resolves once connected and rejects if connecting fails. A call can only have taken effect if this
   * resolved.
   */
  readonly connected: Promise<void>;
  readonly #session: ClientHttp2Session;
  readonly #authority: string;
  #broken: GrpcError | undefined;
  readonly #calls = new Set<GrpcCall>();

  constructor(url: string, { drains = false, ...tls }: ConnectionOptions = {}) {
    this.#authority = new URL(url).host;
    // Avoid setLocalWindowSize: after it, Bun 1.4.5 never reopens the connection window.
    this.#session = connect(url, { settings: { initialWindowSize: 16 * 1024 * 1024 }, ...tls });
    this.#session.setMaxListeners(0);
    this.connected = new Promise((resolve, reject) => {
      this.#session.once("connect", () => resolve());
      this.#session.once("error", reject);
      this.#session.once("close", () => reject(new GrpcError(unavailable, "the connection is closed")));
    });
    this.connected.catch(() => undefined); // awaiting this promise is optional
    this.#session.on("error", (error) => this.#break(error.message));
    this.#session.on("goaway", (code) => {
      const message = "the server is going away";
      if (drains && code === constants.NGHTTP2_NO_ERROR) this.#broken ??= new GrpcError(unavailable, message);
      else this.#break(message);
    });
    this.#session.on("close", () => this.#break("the connection is closed"));
  }

  #break(message: string): void {
    this.#broken ??= new GrpcError(unavailable, message);
    for (const call of [...this.#calls]) call.fail(this.#broken);
  }

  /** Starts a call. `onMessage` receives each response message. */
  call(
    path: string,
    onMessage: (message: Uint8Array) => void,
    metadata: Readonly<Record<string, string>> = {},
  ): GrpcCall {
    if (this.#broken) return GrpcCall.failed(this.#broken);
    const stream = this.#session.request({
      ...metadata,
      ":method": "POST",
      ":path": path,
      ":authority": this.#authority,
      "content-type": "application/grpc",
      te: "trailers",
    });
    const call = new GrpcCall(stream, onMessage, () => this.#calls.delete(call));
    this.#calls.add(call);
    return call;
  }

  /** Makes a unary call. Rejects with a `GrpcError` on failure or after `timeoutMs`. */
  async unary(
    path: string,
    message: Uint8Array,
    timeoutMs = 30_000,
    metadata: Readonly<Record<string, string>> = {},
  ): Promise<Uint8Array> {
    let response: Uint8Array | undefined;
    const keep = (part: Uint8Array) => {
      response = part;
    };
    const call = this.call(path, keep, metadata);
    const timer = setTimeout(
      () => call.fail(new GrpcError(deadlineExceeded, `${path} timed out`)),
      timeoutMs,
    );
    try {
      call.send(message);
      call.end();
      await call.ended;
    } finally {
      clearTimeout(timer);
    }
    if (response === undefined) throw new GrpcError(13, "response has no message");
    return response;
  }

  get isBroken(): boolean {
    return this.#broken !== undefined;
  }

  close(): void {
    this.#break("closed by the client");
    this.#session.destroy();
  }
}

/**
 * A call in progress. `ended` resolves if the server finishes it with status 0 and rejects with the error
 * otherwise.
 */
export class GrpcCall {
  readonly ended: Promise<void>;
  #settle!: (error: GrpcError | undefined) => void;
  #stream: ClientHttp2Stream | undefined;
  /** The incomplete message: its chunks, their total size in bytes, and the message length once known. */
  #chunks: Buffer[] = [];
  #waiting = 0;
  #length: number | undefined;
  #trailers: Record<string, unknown> = {};

  constructor(
    stream: ClientHttp2Stream | undefined,
    onMessage: (message: Uint8Array) => void,
    onEnd: () => void,
  ) {
    this.#stream = stream;
    this.ended = new Promise((resolve, reject) => {
      this.#settle = (error) => {
        onEnd();
        if (error) reject(error);
        else resolve();
      };
    });
    this.ended.catch(() => undefined); // awaiting this promise is optional
    stream?.on("response", (headers) => Object.assign(this.#trailers, headers));
    stream?.on("trailers", (headers) => Object.assign(this.#trailers, headers));
    stream?.on("data", (chunk: Buffer) => this.#read(chunk, onMessage));
    stream?.on("error", (error: Error) => this.fail(new GrpcError(unavailable, error.message)));
    stream?.on("close", () => this.#finish());
  }

  static failed(error: GrpcError): GrpcCall {
    const call = new GrpcCall(
      undefined,
      () => undefined,
      () => undefined,
    );
    call.#settle(error);
    return call;
  }

  send(message: Uint8Array): void {
    if (!this.#stream || this.#stream.destroyed) return;
    const frame = Buffer.allocUnsafe(5 + message.length);
    frame.writeUInt8(0, 0);
    frame.writeUInt32BE(message.length, 1);
    frame.set(message, 5);
    this.#stream.write(frame);
  }

  /** Half-closes the stream. */
  end(): void {
    this.#stream?.end();
  }

  /** Cancels the call and discards any further responses. */
  cancel(): void {
    this.fail(new GrpcError(1, "cancelled by the client"));
  }

  /** Aborts the call with `error`. */
  fail(error: GrpcError): void {
    this.#settle(error);
    this.#stream?.destroy();
    this.#stream = undefined;
  }

  #read(chunk: Buffer, onMessage: (message: Uint8Array) => void): void {
    this.#chunks.push(chunk);
    this.#waiting += chunk.length;
    while (this.#waiting >= prefixBytes + (this.#length ?? 0)) {
      // Runs once per prefix and once per message, regardless of the number of chunks.
      const all = Buffer.concat(this.#chunks);
      this.#length ??= all.readUInt32BE(1);
      const end = prefixBytes + this.#length;
      this.#chunks = [all];
      if (this.#waiting < end) return;
      this.#chunks = [all.subarray(end)];
      this.#waiting -= end;
      this.#length = undefined;
      onMessage(new Uint8Array(all.subarray(prefixBytes, end)));
    }
  }

  #finish(): void {
    const status = this.#trailers["grpc-status"];
    if (status === undefined) this.#settle(new GrpcError(unavailable, "the stream ended without a status"));
    else if (Number(status) === 0) this.#settle(undefined);
    else
      this.#settle(
        new GrpcError(Number(status), decodeURIComponent(String(this.#trailers["grpc-message"] ?? ""))),
      );
  }
}
