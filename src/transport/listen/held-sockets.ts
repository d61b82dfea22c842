import type { Socket } from "node:net";
import type { Clock, Timer } from "../../lib/clock.ts";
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
  /** A connection is closed when its first request has waited for this long. */
  readonly requestTimeoutMs: number;
  /** The memory for the input of all held connections. */
  readonly bytesMax: number;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
}

interface HeldConnection {
  readonly input: HeldInput;
  /** Set once a request has started. */
  expiry?: { readonly atMs: number; readonly timer: Timer };
  /** Removes the listeners from the socket. */
  readonly detach: () => void;
  readonly serve: (first: Buffer) => void;
}

/**
 * The connections that wait for a hold to end, which can take hours. A write that its client has abandoned
 * must not be executed then, because it could overwrite a later one. The client's close arrives behind its
 * request, so all input is read. A client that has sent no request can wait without a limit.
 */
export class HeldSockets {
  readonly #options: HeldSocketsOptions;
  readonly #connections = new Map<Socket, HeldConnection>();
  #heldBytes = 0;

  constructor(options: HeldSocketsOptions) {
    this.#options = options;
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
    const { clock, requestTimeoutMs, bytesMax } = this.#options;
    const { input } = connection;
    this.#heldBytes -= input.memoryBytes;
    input.append(chunk);
    this.#heldBytes += input.memoryBytes;

    if (input.hasRequest) {
      connection.expiry ??= {
        atMs: clock.monotonicMs() + requestTimeoutMs,
        timer: clock.after(requestTimeoutMs, () => this.#close(socket)),
      };
    }

    this.#review(socket, connection);
    while (this.#heldBytes > bytesMax) this.#closeLargest();
  }

  /** Closes or releases a connection, unless it must continue to wait. */
  #review(socket: Socket, { input, expiry, serve }: HeldConnection): void {
    const { clock, hold } = this.#options;
    // After a pause of this process, the hold can end before the timer fires.
    const hasExpired = expiry !== undefined && clock.monotonicMs() >= expiry.atMs;
    if (hasExpired || input.hasCancellation) {
      this.#close(socket);
      return;
    }
    if (hold.applies(input.isOperator)) return;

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
    const { input, expiry, detach } = this.#connections.get(socket)!;
    this.#connections.delete(socket);
    this.#heldBytes -= input.memoryBytes;
    expiry?.timer.cancel();
    detach();
  }
}
