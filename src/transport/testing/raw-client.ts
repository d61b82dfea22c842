/**
 * An HTTP/2 test client that sends exactly the frames it is given, valid or not, and records every frame it
 * receives.
 */
import { connect, type Socket } from "node:net";
import { connect as tlsConnect } from "node:tls";
import { HpackDecoder } from "../hpack/decoder.ts";
import { encodeFields, type Field } from "../hpack/encoder.ts";
import { clientPreface, defaultHeaderTableBytes } from "../http2/protocol.ts";

export interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

/** A decoded response. */
export interface RawResponse {
  readonly status: string | undefined;
  readonly headers: Record<string, string>;
  readonly trailers: Record<string, string>;
  readonly body: Buffer;
  /** Error code of the RST_STREAM that ended the stream, if any. */
  readonly resetCode: number | undefined;
}

/** Timeout for each wait. */
const timeoutMs = 60_000;

export class RawClient {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  isClosed = false;
  #buffered: Buffer = Buffer.alloc(0);
  #settingsSent = 0;
  #waiters: (() => void)[] = [];
  readonly #decoder = new HpackDecoder({ tableBytes: defaultHeaderTableBytes, maxListBytes: 1 << 20 });
  readonly #lists = new Map<Frame, string[]>();

  private constructor(socket: Socket) {
    this.socket = socket;
    socket.on("data", (chunk: Buffer) => this.#receive(chunk));
    socket.on("error", () => {});
    socket.on("close", () => {
      this.isClosed = true;
      this.#wake();
    });
  }

  /** Connects without sending anything. */
  static async plain(port: number): Promise<RawClient> {
    const socket = connect({ port, host: "127.0.0.1", noDelay: true });
    const client = new RawClient(socket);
    await new Promise<void>((resolve, reject) => {
      socket.once("connect", resolve);
      socket.once("error", reject);
    });
    return client;
  }

  /** Connects, then sends the preface and `settings`. */
  static async open(port: number, settings: readonly (readonly [number, number])[] = []): Promise<RawClient> {
    const client = await RawClient.plain(port);
    client.sendPreface(settings);
    return client;
  }

  /** Like `open`, over TLS, without verifying the server. */
  static async secure(port: number): Promise<RawClient> {
    const options = { port, host: "127.0.0.1", rejectUnauthorized: false, ALPNProtocols: ["h2"] };
    const socket = tlsConnect(options);
    const client = new RawClient(socket);
    await new Promise<void>((resolve, reject) => {
      socket.once("secureConnect", resolve);
      socket.once("error", reject);
    });
    client.sendPreface([]);
    return client;
  }

  /** Sends the preface and `settings`. */
  sendPreface(settings: readonly (readonly [number, number])[]): void {
    this.send(clientPreface);
    this.settings(settings);
  }

  // ---- sending ----

  send(bytes: Uint8Array | string): void {
    this.socket.write(bytes);
  }

  frame(type: number, flags: number, streamId: number, payload: Uint8Array = Buffer.alloc(0)): void {
    this.send(frameBytes(type, flags, streamId, payload));
  }

  settings(values: readonly (readonly [number, number])[]): void {
    const payload = Buffer.alloc(6 * values.length);
    for (const [index, [id, value]] of values.entries()) {
      payload.writeUInt16BE(id, 6 * index);
      payload.writeUInt32BE(value, 6 * index + 2);
    }
    this.#settingsSent++;
    this.frame(4, 0, 0, payload);
  }

  headers(streamId: number, fields: readonly Field[], isEnd: boolean): void {
    this.frame(1, isEnd ? 5 : 4, streamId, encodeFields(fields));
  }

  data(streamId: number, payload: Uint8Array, isEnd: boolean): void {
    this.frame(0, isEnd ? 1 : 0, streamId, payload);
  }

  windowUpdate(streamId: number, increment: number): void {
    this.frame(8, 0, streamId, uint32(increment));
  }

  reset(streamId: number, code = 8): void {
    this.frame(3, 0, streamId, uint32(code));
  }

  ping(payload = "12345678"): void {
    this.frame(6, 0, 0, Buffer.from(payload, "latin1"));
  }

  /** Opens a gRPC call. */
  call(streamId: number, path: string, more: readonly Field[] = []): void {
    this.headers(streamId, [...grpcFields(path), ...more], false);
  }

  /** Sends a complete unary request. */
  unary(streamId: number, path: string, message: Uint8Array): void {
    this.call(streamId, path);
    this.data(streamId, grpcMessage(message), true);
  }

  /**
   * Sends a body on each of these open streams, a frame per stream in turn, obeying flow control and
   * acknowledging SETTINGS. Must be the only source of DATA on the connection so far, and be called once.
   */
  async upload(bodies: ReadonlyMap<number, Buffer>, isEnd: boolean): Promise<void> {
    const rest = new Map(bodies);
    // Window updates minus bytes sent, by stream ID. ID 0 is the connection.
    const credit = new Map<number, number>([[0, 65_535]]);
    const add = (id: number, bytes: number) => credit.set(id, (credit.get(id) ?? 0) + bytes);
    let initialBytes = 65_535;

    const receive = ({ type, flags, streamId, payload }: (typeof this.frames)[number]) => {
      const isWindowUpdate = type === 8;
      if (isWindowUpdate) add(streamId, payload.readUInt32BE(0));

      const isSettings = type === 4 && flags === 0;
      if (!isSettings) return;
      for (let at = 0; at < payload.length; at += 6) {
        const isInitialWindowSize = payload.readUInt16BE(at) === 4;
        if (isInitialWindowSize) initialBytes = payload.readUInt32BE(at + 2);
      }
      this.frame(4, 1, 0);
    };

    const sendFrame = (id: number, body: Buffer) => {
      const count = Math.min(body.length, 16_384, credit.get(0)!, initialBytes + (credit.get(id) ?? 0));
      if (count <= 0) return;

      this.data(id, body.subarray(0, count), isEnd && count === body.length);
      add(0, -count);
      add(id, -count);
      rest.delete(id);
      if (count < body.length) rest.set(id, body.subarray(count));
    };

    let seen = 0;
    while (rest.size > 0) {
      for (const frame of this.frames.slice(seen)) receive(frame);
      seen = this.frames.length;

      const before = credit.get(0);
      for (const [id, body] of [...rest]) sendFrame(id, body);
      if (credit.get(0) === before) await this.until("a larger window", () => this.frames.length > seen);
    }
  }

  destroy(): void {
    this.socket.destroy();
  }

  // ---- receiving ----

  #receive(chunk: Buffer): void {
    this.#buffered = Buffer.concat([this.#buffered, chunk]);
    while (this.#buffered.length >= 9) {
      const length = this.#buffered.readUIntBE(0, 3);
      if (this.#buffered.length < 9 + length) break;
      const frame: Frame = {
        type: this.#buffered[3]!,
        flags: this.#buffered[4]!,
        streamId: this.#buffered.readUInt32BE(5),
        payload: this.#buffered.subarray(9, 9 + length),
      };
      this.#buffered = this.#buffered.subarray(9 + length);
      if (frame.type === 1) {
        this.#lists.set(frame, this.#decoder.decode(frame.payload, 0, frame.payload.length).fields);
      }
      this.frames.push(frame);
    }
    this.#wake();
  }

  #wake(): void {
    const waiters = this.#waiters;
    this.#waiters = [];
    for (const waiter of waiters) waiter();
  }

  /**
   * Waits until `find` returns something other than undefined or false. Rejects on timeout or when the
   * connection closes.
   */
  async until<T>(what: string, find: () => T | undefined): Promise<T> {
    const endMs = performance.now() + timeoutMs;
    for (;;) {
      const found = find();
      if (found !== undefined && found !== false) return found;
      if (this.isClosed)
        throw new Error(`connection closed while waiting for ${what}; got ${this.#summary()}`);
      const remainingMs = endMs - performance.now();
      if (remainingMs <= 0) throw new Error(`timed out waiting for ${what}; got ${this.#summary()}`);
      await this.#waitForChange(remainingMs);
    }
  }

  #waitForChange(withinMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, withinMs);
      this.#waiters.push(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  #summary(): string {
    return JSON.stringify(this.frames.slice(-8).map(({ type, flags, streamId }) => [type, flags, streamId]));
  }

  async closed(): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    while (!this.isClosed) {
      const remainingMs = endMs - performance.now();
      if (remainingMs <= 0) throw new Error(`connection still open; got ${this.#summary()}`);
      await this.#waitForChange(remainingMs);
    }
  }

  /** Waits for the first frame of `type`, optionally on a specific stream. */
  frameOf(type: number, streamId?: number): Promise<Frame> {
    return this.until(`frame of type ${type}`, () =>
      this.frames.find(
        (frame) => frame.type === type && (streamId === undefined || frame.streamId === streamId),
      ),
    );
  }

  /** Waits for GOAWAY and returns its fields. */
  async goaway(): Promise<{ lastStreamId: number; code: number; text: string }> {
    const { payload } = await this.frameOf(7);
    const text = payload.toString("latin1", 8);
    return { lastStreamId: payload.readUInt32BE(0), code: payload.readUInt32BE(4), text };
  }

  /** Waits for RST_STREAM on a stream and returns its error code. */
  async resetCode(streamId: number): Promise<number> {
    return (await this.frameOf(3, streamId)).payload.readUInt32BE(0);
  }

  /**
   * Waits until the server has processed everything sent so far. Uses SETTINGS because pings are
   * rate-limited.
   */
  async sync(): Promise<void> {
    this.settings([]);
    const expected = this.#settingsSent;
    await this.until("SETTINGS acknowledgement", () => {
      const acks = this.frames.filter(({ type, flags }) => type === 4 && flags === 1);
      return acks.length >= expected || undefined;
    });
  }

  fieldsOf(frame: Frame): Record<string, string> {
    const fields: Record<string, string> = {};
    const list = this.#lists.get(frame) ?? [];
    for (let at = 0; at < list.length; at += 2) fields[list[at]!] = list[at + 1]!;
    return fields;
  }

  /** Returns the body bytes received on a stream so far. */
  bodyOf(streamId: number): Buffer {
    const chunks = this.frames.filter(({ type, streamId: id }) => type === 0 && id === streamId);
    return Buffer.concat(chunks.map(({ payload }) => payload));
  }

  /** Waits for a stream to end and returns its response. */
  async response(streamId: number): Promise<RawResponse> {
    const last = await this.until(`end of stream ${streamId}`, () =>
      this.frames.find(
        ({ type, flags, streamId: id }) =>
          id === streamId && (type === 3 || (type <= 1 && (flags & 1) === 1)),
      ),
    );
    const blocks = this.frames.filter(({ type, streamId: id }) => type === 1 && id === streamId);
    const headers = blocks[0] === undefined ? {} : this.fieldsOf(blocks[0]);
    const trailers = blocks[1] === undefined ? headers : this.fieldsOf(blocks[1]);
    const resetCode = last.type === 3 ? last.payload.readUInt32BE(0) : undefined;
    return { status: headers[":status"], headers, trailers, body: this.bodyOf(streamId), resetCode };
  }
}

export function frameBytes(type: number, flags: number, streamId: number, payload: Uint8Array): Buffer {
  const header = Buffer.alloc(9);
  header.writeUIntBE(payload.length, 0, 3);
  header[3] = type;
  header[4] = flags;
  header.writeUInt32BE(streamId, 5);
  return Buffer.concat([header, payload]);
}

export function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** Adds the gRPC length prefix to a message. */
export function grpcMessage(message: Uint8Array, flag = 0): Buffer {
  return Buffer.concat([Buffer.of(flag), uint32(message.length), message]);
}

/** Splits a body into gRPC messages. */
export function grpcMessages(body: Buffer): Buffer[] {
  const messages: Buffer[] = [];
  for (let at = 0; at < body.length;) {
    const length = body.readUInt32BE(at + 1);
    messages.push(body.subarray(at + 5, at + 5 + length));
    at += 5 + length;
  }
  return messages;
}

export function requestFields(method: string, path: string): Field[] {
  return [
    [":method", method],
    [":scheme", "http"],
    [":path", path],
    [":authority", "localhost"],
  ];
}

export function grpcFields(path: string): Field[] {
  return [...requestFields("POST", path), ["content-type", "application/grpc"], ["te", "trailers"]];
}
