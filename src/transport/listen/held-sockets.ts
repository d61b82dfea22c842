import type { Socket } from "node:net";
import { pauseReading } from "../../lib/runtime/net/socket-internals.ts";
import { operatorMark } from "./operator-mark.ts";

/** Makes new connections wait without a response, so that clients with other endpoints use those. */
export interface Hold {
  /** Whether a connection must wait now. `isOperator`: it has the mark of operator-mark.ts. */
  applies(isOperator: boolean): boolean;
  /** Calls `listener` whenever that may have changed. Returns a function that removes it. */
  watch(listener: () => void): () => void;
}

/**
 * Enough for an ordinary request. The close of a client that has given up arrives behind its request. If that
 * close stayed unread, the write would be executed when the hold ends, and could overwrite a later one.
 */
const readBytesMax = 64 * 1024;

/**
 * The connections that wait for a hold to end, which can take hours. Their first bytes are read, which also
 * reveals when a client closes. The connection limit evicts those that have sent more.
 */
export class HeldSockets {
  readonly #hold: Hold;
  /** For each socket, the function that releases it unless the hold still applies. */
  readonly #reviews = new Set<() => void>();
  /** Stops following the hold. It closes no socket. */
  readonly stop: () => void;

  constructor(hold: Hold) {
    this.#hold = hold;
    this.stop = hold.watch(() => {
      for (const review of this.#reviews) review();
    });
  }

  /** Calls `serve` now or when the hold ends. If the socket was held, it is paused and `first` was read. */
  pass(socket: Socket, serve: (first?: Buffer) => void): void {
    if (!this.#hold.applies(false)) {
      serve();
      return;
    }

    let first = Buffer.alloc(0);
    const review = () => {
      if (this.#hold.applies(first.includes(operatorMark))) return;
      remove();
      socket.pause();
      serve(first);
    };
    const onData = (chunk: Buffer) => {
      first = Buffer.concat([first, chunk]);
      if (first.length >= readBytesMax) pauseReading(socket);
      review();
    };
    const remove = () => {
      this.#reviews.delete(review);
      socket.off("data", onData).off("close", remove);
    };

    this.#reviews.add(review);
    socket.on("data", onData).on("close", remove);
  }
}
