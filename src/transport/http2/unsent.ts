import type { Duplex } from "node:stream";
import type { ConnectionSendBudget } from "../../lib/connection-send-budget.ts";

/**
 * Counts the bytes that wait in a socket against the room for answers of its connection. Runtimes do not tell when a
 * small part of them has left: so they are counted again before a client has to give something up.
 */
export class Unsent {
  readonly #socket: Duplex;
  readonly #room: ConnectionSendBudget | undefined;
  #bytes = 0;

  constructor(socket: Duplex, room: ConnectionSendBudget | undefined) {
    this.#socket = socket;
    this.#room = room;
  }

  /** To be called when something was written, and when some of it has left. */
  count(): void {
    const bytes = this.#socket.destroyed ? 0 : this.#socket.writableLength;
    const more = bytes - this.#bytes;
    if (more === 0) return;
    this.#bytes = bytes;
    this.#room?.changePending(more);
  }
}
