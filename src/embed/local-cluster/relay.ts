/**
 * A TCP relay on the loopback interface that can hold, delay and reset the connections that pass through it.
 */
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";

export interface Conditions {
  /** The port to forward to. If undefined, new connections are reset. */
  readonly targetPort: number | undefined;
  /** Nothing is forwarded in either direction, including the end of a connection. */
  readonly isHeld: boolean;
  readonly requestDelayMs: number;
  readonly responseDelayMs: number;
}

const host = "127.0.0.1";
/** The bytes that one direction of a connection may queue. At the limit, the relay stops reading. */
const queuedBytesMax = 4 * 1024 * 1024;

export class Relay {
  readonly #conditions: () => Conditions;
  readonly #connections = new Set<RelayedConnection>();
  #server: Server | undefined;

  /** Call `update` whenever the result of `conditions` changes. */
  constructor(conditions: () => Conditions) {
    this.#conditions = conditions;
  }

  /** Starts listening, also after `close`, and resolves to the port. Rejects with the system error. */
  listen(port: number): Promise<number> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
      const connection = new RelayedConnection(socket, this.#conditions, () =>
        this.#connections.delete(connection),
      );
      this.#connections.add(connection);
      connection.update();
    });
    this.#server = server;
    return new Promise((resolve, reject) => {
      server.on("error", reject);
      server.listen({ port, host, exclusive: true }, () => resolve((server.address() as AddressInfo).port));
    });
  }

  update(): void {
    for (const connection of this.#connections) connection.update();
  }

  /** Resets all connections and discards their queued data. */
  reset(): void {
    for (const connection of this.#connections) connection.reset();
  }

  /** Resets all connections at once, and resolves when the port is free. */
  async close(): Promise<void> {
    const server = this.#server;
    this.#server = undefined;
    const closed = new Promise((resolve) => (server ? server.close(resolve) : resolve(undefined)));
    this.reset();
    await closed;
  }
}

class RelayedConnection {
  readonly #conditions: () => Conditions;
  readonly #onClosed: () => void;
  readonly #client: Socket;
  readonly #requests: Direction;
  /** Undefined while a new connection is held, as in the accept queue of a stopped process. */
  #target: { readonly socket: Socket; readonly responses: Direction } | undefined;

  constructor(client: Socket, conditions: () => Conditions, onClosed: () => void) {
    this.#client = client;
    this.#conditions = conditions;
    this.#onClosed = onClosed;
    this.#requests = this.#directionFrom(client, "requestDelayMs");
    // A client that times out while it is held must not keep a file descriptor.
    for (const event of ["end", "close"]) client.on(event, () => this.#target ?? this.reset());
  }

  update(): void {
    const { targetPort: port, isHeld } = this.#conditions();
    if (this.#target === undefined) {
      if (isHeld) return;
      if (port === undefined) {
        this.reset();
        return;
      }
      const socket = connect({ host, port, allowHalfOpen: true, noDelay: true });
      this.#target = { socket, responses: this.#directionFrom(socket, "responseDelayMs") };
      this.#target.responses.sendTo(this.#client);
      socket.once("connect", () => this.#requests.sendTo(socket));
    }
    this.#requests.flush();
    this.#target.responses.flush();
  }

  reset(): void {
    this.#requests.discard();
    this.#target?.responses.discard();
    for (const socket of [this.#client, this.#target?.socket]) {
      if (socket === undefined || socket.destroyed) continue;
      if (socket.connecting || socket.writableEnded) socket.destroy();
      else socket.resetAndDestroy();
    }
    this.#onClosed();
  }

  #directionFrom(source: Socket, delay: "requestDelayMs" | "responseDelayMs"): Direction {
    source.on("close", () => {
      if (this.#client.destroyed && this.#target?.socket.destroyed) this.reset();
    });
    const delayMs = () => {
      const conditions = this.#conditions();
      return conditions.isHeld ? undefined : conditions[delay];
    };
    return new Direction(source, delayMs, () => this.reset());
  }
}

/** Forwards the data of one socket in order, followed by its end or its reset. */
class Direction {
  readonly #source: Socket;
  /** Returns undefined while the connection is held. */
  readonly #delayMs: () => number | undefined;
  readonly #onReset: () => void;
  #queue: { readonly receivedMs: number; readonly event: Buffer | "end" | "reset" }[] = [];
  #queuedBytes = 0;
  #destination: Socket | undefined;
  #isBlocked = false;
  #timer: ReturnType<typeof setTimeout> | undefined;

  constructor(source: Socket, delayMs: () => number | undefined, onReset: () => void) {
    this.#source = source;
    this.#delayMs = delayMs;
    this.#onReset = onReset;
    const enqueue = (event: Buffer | "end" | "reset") => {
      this.#queue.push({ receivedMs: performance.now(), event });
      if (typeof event !== "string") this.#queuedBytes += event.length;
      this.flush();
    };
    source.on("data", enqueue);
    source.on("end", () => enqueue("end"));
    source.on("error", () => enqueue("reset"));
  }

  sendTo(destination: Socket): void {
    this.#destination = destination;
    const unblock = () => {
      this.#isBlocked = false;
      this.flush();
    };
    destination.on("drain", unblock).on("close", unblock);
    this.flush();
  }

  /** Forwards everything that is due. */
  flush(): void {
    clearTimeout(this.#timer);
    const [destination, delayMs] = [this.#destination, this.#delayMs()];
    while (destination !== undefined && delayMs !== undefined && !this.#isBlocked && this.#queue.length > 0) {
      const { receivedMs, event } = this.#queue[0]!;
      const waitMs = receivedMs + delayMs - performance.now();
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.flush(), Math.ceil(waitMs));
        break;
      }
      this.#queue.shift();
      if (event === "reset") this.#onReset();
      else if (event === "end") destination.end();
      else {
        this.#queuedBytes -= event.length;
        this.#isBlocked = destination.writable && !destination.write(event);
      }
    }
    if (this.#queuedBytes >= queuedBytesMax) this.#source.pause();
    else if (this.#source.isPaused()) this.#source.resume();
  }

  discard(): void {
    clearTimeout(this.#timer);
    this.#queue = [];
    this.#destination = undefined;
  }
}
