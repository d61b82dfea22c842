import type { Socket } from "node:net";
import { type ByteLimit, Carryover, currentBytes } from "../../lib/byte-limit.ts";
import { HeldInput } from "./held-input.ts";

/** Makes new connections wait without a response, so that clients with other endpoints use those. */
export interface Hold {
  /** Whether a connection must wait now. `isOperator`: it has the mark of operator-mark.ts. */
  applies(isOperator: boolean): boolean;
  /** Calls `listener` whenever that may have changed. */
  watch(listener: () => void): void;
}

export interface HeldSocketsOptions {
  readonly hold: Hold;
  /** The memory for the input of all held connections. */
  readonly bytesMax: ByteLimit;
}

interface HeldConnection {
  readonly input: HeldInput;
  /** Removes the listeners from the socket. */
  readonly detach: () => void;
  readonly serve: (first: Buffer) => void;
}

/**
 * The connections that wait for a hold to end, which can take hours. A write that its client has abandoned
 * must not be executed then, because it could overwrite a later one. The client's close arrives behind its
 * request, so all input is read. A client that vanishes without closing cannot be told from one that still
 * waits, so its write is executed late, as on etcd.
 */
export class HeldSockets {
  readonly #options: HeldSocketsOptions;
  readonly #connections = new Map<Socket, HeldConnection>();
  #heldBytes = 0;
  readonly #carryover: Carryover;

  constructor(options: HeldSocketsOptions) {
    this.#options = options;
    this.#carryover = new Carryover(options.bytesMax);
    options.hold.watch(() => {
      for (const [socket, connection] of this.#connections) this.#review(socket, connection);
    });
  }

  /** Calls `serve` now or when the hold ends. If the socket was held, it is paused and `first` was read. */
  pass(socket: Socket, serve: (first?: Buffer) => void): void {
    if (!this.#options.hold.applies(false)) {
      serve();
      return;
    }

    const onData = (chunk: Buffer) => this.#onData(socket, connection, chunk);
    const close = () => this.#close(socket);
    const detach = () => void socket.off("data", onData).off("end", close).off("close", close);
    const connection = { input: new HeldInput(), detach, serve };
    this.#connections.set(socket, connection);
    socket.on("data", onData).on("end", close).on("close", close);
  }

  #onData(socket: Socket, connection: HeldConnection, chunk: Buffer): void {
    const carriedBytes = this.#carryover.update(this.#heldBytes);
    const bytesMax = currentBytes(this.#options.bytesMax) + carriedBytes;

    const { input } = connection;
    this.#heldBytes -= input.memoryBytes;
    input.append(chunk);
    this.#heldBytes += input.memoryBytes;

    this.#review(socket, connection);
    while (this.#heldBytes > bytesMax) this.#closeLargest();
  }

  /** Closes or releases a connection, unless it must continue to wait. */
  #review(socket: Socket, { input, serve }: HeldConnection): void {
    if (input.hasCancellation) {
      this.#close(socket);
      return;
    }
    if (this.#options.hold.applies(input.isOperator)) return;

    this.#remove(socket);
    socket.pause();
    serve(input.bytes);
  }

  #closeLargest(): void {
    let largest: Socket | undefined;
    let largestBytes = 0;
    for (const [socket, { input }] of this.#connections) {
      if (input.memoryBytes <= largestBytes) continue;
      largest = socket;
      largestBytes = input.memoryBytes;
    }
    this.#close(largest!);
  }

  #close(socket: Socket): void {
    this.#remove(socket);
    socket.destroy();
  }

  #remove(socket: Socket): void {
    const { input, detach } = this.#connections.get(socket)!;
    this.#connections.delete(socket);
    this.#heldBytes -= input.memoryBytes;
    detach();
  }
}
