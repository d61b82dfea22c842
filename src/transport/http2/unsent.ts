import type { Duplex } from "node:stream";
import type { ConnectionSendBudget } from "../../lib/connection-send-budget.ts";

/**
 * Charges the bytes buffered in a socket to the connection's send budget. Runtimes do not report partial
 * drains, so the count must be refreshed before a client is penalized.
 */
export class Unsent {
  readonly #socket: Duplex;
  readonly #room: ConnectionSendBudget | undefined;
  #bytes = 0;

  constructor(socket: Duplex, room: ConnectionSendBudget | undefined) {
    this.#socket = socket;
    this.#room = room;
  }

  /** Refreshes the count. Call it after writing to the socket and after the socket drains. */
  count(): void {
    const bytes = this.#socket.destroyed ? 0 : this.#socket.writableLength;
    const more = bytes - this.#bytes;
    if (more === 0) return;
    this.#bytes = bytes;
    this.#room?.changePending(more);
  }
}
