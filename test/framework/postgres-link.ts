/** A fault-injecting TCP proxy in front of a PostgreSQL server or a witness. */
import { connect, createServer, type Socket } from "node:net";
import { setTimeout } from "node:timers/promises";
import { freePort } from "./ports.ts";

/**
 * - `hold`: requests stop arriving, and the server does not see the client close its connection.
 * - `holdCommit`: the same, but only from the Sync message that would commit the next statement. Needs
 *   `sslmode=disable`.
 * - `loseResponse`: the next request arrives, but the connection closes instead of delivering the response.
 */
export type LinkFault = "hold" | "holdCommit" | "loseResponse";

const syncMessage = Buffer.from([0x53, 0, 0, 0, 4]);

/** The properties of a link in each direction, and its traffic. */
class LinkShape {
  delayMs = 0;
  bytesPerSecond = Number.POSITIVE_INFINITY;
  /** Both directions together. */
  bytes = 0;
  /** The reads that delivered those bytes. */
  chunks = 0;
  connections = 0;
}

const packetBytes = 16 * 1024;

/**
 * Calls `deliver` with each packet from `socket`, and `onClose` after the last, as late as `shape` requires.
 */
function carry(
  socket: Socket,
  shape: LinkShape,
  deliver: (chunk: Buffer) => void,
  onClose: () => void,
): void {
  let idleAtMs = 0;
  let queue: Promise<unknown> = Promise.resolve();
  const later = (bytes: number, action: () => void) => {
    idleAtMs = Math.max(idleAtMs, performance.now()) + (1000 * bytes) / shape.bytesPerSecond;
    const dueMs = idleAtMs + shape.delayMs;
    queue = queue
      .then(() =>
        dueMs > performance.now() ? setTimeout(Math.max(0, dueMs - performance.now())) : undefined,
      )
      .then(action);
  };
  socket.on("data", (chunk: Buffer) => {
    shape.bytes += chunk.length;
    shape.chunks++;
    const step = Number.isFinite(shape.bytesPerSecond) ? packetBytes : chunk.length;
    for (let at = 0; at < chunk.length; at += step) {
      const packet = chunk.subarray(at, at + step);
      later(packet.length, () => deliver(packet));
    }
  });
  socket.on("error", () => {}).on("close", () => later(0, onClose));
}

class Relay {
  fault: LinkFault | undefined;
  readonly serverClosed: Promise<unknown>;
  readonly #client: Socket;
  readonly #server: Socket;
  #held: Buffer[] = [];

  constructor(client: Socket, serverPort: number, fault: LinkFault | undefined, shape: LinkShape) {
    const server = connect(serverPort, "127.0.0.1").setNoDelay(true);
    this.#client = client.setNoDelay(true);
    this.#server = server;
    this.fault = fault;
    this.serverClosed = new Promise((resolve) => server.once("close", resolve));
    const respond = (chunk: Buffer) => {
      if (this.fault === "loseResponse") this.destroy();
      else if (client.writable) client.write(chunk);
    };
    carry(
      client,
      shape,
      (chunk) => this.#request(chunk),
      () => this.fault === undefined && server.end(),
    );
    carry(server, shape, respond, () => client.end());
  }

  #request(chunk: Buffer): void {
    if (this.fault === "holdCommit" && chunk.subarray(-syncMessage.length).equals(syncMessage)) {
      this.#server.write(chunk.subarray(0, -syncMessage.length));
      this.#held.push(syncMessage);
      this.fault = "hold";
    } else if (this.fault === "hold") {
      this.#held.push(chunk);
    } else {
      this.#server.write(chunk);
    }
  }

  async heal(): Promise<void> {
    this.fault = undefined;
    for (const chunk of this.#held.splice(0)) this.#server.write(chunk);
    if (!this.#client.destroyed) return;
    this.#server.end();
    await this.serverClosed;
  }

  destroy(): void {
    this.#client.destroy();
    this.#server.destroy();
  }
}

export class PostgresLink {
  readonly port: number;
  readonly shape = new LinkShape();
  readonly #relays = new Set<Relay>();
  readonly #listener = createServer();
  #isCut = false;

  private constructor(port: number, serverPort: number) {
    this.port = port;
    this.#listener.on("connection", (client) => {
      const relay = new Relay(client, serverPort, this.#isCut ? "hold" : undefined, this.shape);
      this.shape.connections++;
      this.#relays.add(relay);
      void relay.serverClosed.then(() => this.#relays.delete(relay));
    });
  }

  static async open(server: { readonly port: number }): Promise<PostgresLink> {
    const link = new PostgresLink(await freePort(), server.port);
    await new Promise<void>((resolve, reject) => {
      link.#listener.once("error", reject).listen({ port: link.port, host: "127.0.0.1" }, resolve);
    });
    return link;
  }

  get openConnections(): number {
    return this.#relays.size;
  }

  /** Affects the connections that are open now. New ones work. */
  inject(fault: LinkFault): void {
    for (const relay of this.#relays) relay.fault = fault;
  }

  /** Holds the requests of all connections, including new ones. */
  cut(): void {
    this.#isCut = true;
    this.inject("hold");
  }

  /** Delivers the held requests. Waits until the server has run those whose client has gone. */
  async heal(): Promise<void> {
    this.#isCut = false;
    await Promise.all([...this.#relays].map((relay) => relay.heal()));
  }

  close(): void {
    this.#listener.close();
    for (const relay of this.#relays) relay.destroy();
  }
}
