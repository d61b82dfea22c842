/**
 * A WebSocket test client that sends exactly the frames it is given, valid or not, and exposes every frame it
 * receives.
 */
import { connect, type Socket } from "node:net";

/** Timeout for each wait. */
const timeoutMs = 20_000;

export interface ServerFrame {
  readonly opcode: number;
  readonly isLast: boolean;
  readonly payload: Buffer;
}

/** Encodes a client frame. */
export function clientFrame(
  opcode: number,
  payload: string | Uint8Array,
  { isLast = true, isMasked = true, reserved = 0 } = {},
): Buffer {
  const bytes = Buffer.from(payload);
  const { length } = bytes;
  const head = Buffer.alloc(length < 126 ? 2 : length < 0x10000 ? 4 : 10);
  head[0] = (isLast ? 0x80 : 0) | reserved | opcode;
  head[1] = (isMasked ? 0x80 : 0) | (head.length === 2 ? length : head.length === 4 ? 126 : 127);
  if (head.length === 4) head.writeUInt16BE(length, 2);
  if (head.length === 10) head.writeBigUInt64BE(BigInt(length), 2);
  if (!isMasked) return Buffer.concat([head, bytes]);
  const mask = Buffer.of(1, 2, 3, 4);
  return Buffer.concat([head, mask, bytes.map((byte, at) => byte ^ mask[at & 3]!)]);
}

export class WebSocketClient {
  readonly socket: Socket;
  isClosed = false;
  #received = Buffer.alloc(0);
  #wake: (() => void) | undefined;

  private constructor(socket: Socket) {
    this.socket = socket;
    const wake = () => this.#wake?.();
    socket.on("data", (chunk: Buffer) => {
      this.#received = Buffer.concat([this.#received, chunk]);
      wake();
    });
    socket.on("error", () => {});
    socket.on("close", () => {
      this.isClosed = true;
      wake();
    });
  }

  /** Connects and sends an upgrade request. Resolves to the client and the response head. */
  static async upgrade(
    port: number,
    path: string,
    { method = "GET", headers = {} }: { method?: string; headers?: Record<string, string> } = {},
  ): Promise<{ client: WebSocketClient; head: string }> {
    const client = new WebSocketClient(connect({ port, host: "127.0.0.1", noDelay: true }));
    const fields = {
      Host: "127.0.0.1",
      Connection: "keep-alive, Upgrade",
      Upgrade: "websocket",
      "Sec-WebSocket-Version": "13",
      "Sec-WebSocket-Key": "dGhlIHNhbXBsZSBub25jZQ==",
      ...headers,
    };
    const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);
    client.socket.write(`${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`);
    const head = await client.#take(() => {
      const end = client.#received.indexOf("\r\n\r\n");
      return end < 0 ? undefined : end + 4;
    });
    return { client, head: head?.toString() ?? "" };
  }

  /** Like `upgrade`, but throws unless the upgrade is accepted. */
  static async open(port: number, path: string): Promise<WebSocketClient> {
    const { client, head } = await WebSocketClient.upgrade(port, path);
    if (!head.startsWith("HTTP/1.1 101 ")) throw new Error(head);
    return client;
  }

  send(...frames: Buffer[]): void {
    this.socket.write(Buffer.concat(frames));
  }

  /** Resolves to the next frame, or undefined once the server has closed the connection. */
  async next(): Promise<ServerFrame | undefined> {
    const bytes = await this.#take(() => {
      const length = frameLength(this.#received);
      return length <= this.#received.length ? length : undefined;
    });
    if (bytes === undefined) return undefined;
    const head = bytes[1] === 127 ? 10 : bytes[1] === 126 ? 4 : 2;
    return { opcode: bytes[0]! & 15, isLast: bytes[0]! >= 0x80, payload: bytes.subarray(head) };
  }

  /** Skips to the server's close frame and returns its code and reason. */
  async closeReason(): Promise<string> {
    for (;;) {
      const frame = await this.next();
      if (frame === undefined) return "none";
      if (frame.opcode !== 8) continue;
      const { payload } = frame;
      return payload.length === 0 ? "" : `${payload.readUInt16BE(0)} ${payload.toString("utf8", 2)}`.trim();
    }
  }

  /** Resolves when the server has closed the connection. */
  async closed(): Promise<void> {
    await this.#until(() => this.isClosed);
  }

  async #take(lengthOf: () => number | undefined): Promise<Buffer | undefined> {
    await this.#until(() => lengthOf() !== undefined || this.isClosed);
    const length = lengthOf();
    if (length === undefined) return undefined;
    const taken = this.#received.subarray(0, length);
    this.#received = this.#received.subarray(length);
    return taken;
  }

  async #until(isTrue: () => boolean): Promise<void> {
    const endMs = performance.now() + timeoutMs;
    while (!isTrue()) {
      if (performance.now() > endMs) throw new Error("timed out waiting for the server");
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, 100);
        this.#wake = () => {
          clearTimeout(timer);
          resolve();
        };
      });
    }
  }
}

/**
 * The length of the unmasked frame that starts `bytes`, with its header. Infinite while the header is
 * incomplete.
 */
function frameLength(bytes: Buffer): number {
  const unknown = Number.POSITIVE_INFINITY;
  const size = bytes[1];
  if (size === undefined) return unknown;
  if (size === 126) return bytes.length < 4 ? unknown : 4 + bytes.readUInt16BE(2);
  if (size === 127) return bytes.length < 10 ? unknown : 10 + Number(bytes.readBigUInt64BE(2));
  return 2 + size;
}
