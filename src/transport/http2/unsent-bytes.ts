import type { Duplex } from "node:stream";
import type { ConnectionSendBudget } from "../admission/connection-send-budget.ts";

/**
 * Charges the bytes buffered in a socket to the connection's send budget. Runtimes do not report partial
 * drains, so the count must be refreshed before a client is penalized.
 */
export class UnsentBytes {
  readonly #socket: Duplex;
  #sendBudget: ConnectionSendBudget | undefined;
  #bytes = 0;

  constructor(socket: Duplex, sendBudget: ConnectionSendBudget | undefined) {
    this.#socket = socket;
    this.#sendBudget = sendBudget;
  }

  /** Releases the charge for good. */
  stop(): void {
    this.#sendBudget?.changePending(-this.#bytes);
    this.#sendBudget = undefined;
  }

  /** Refreshes the count. Call it after writing to the socket and after the socket drains. */
  count(): void {
    const bytes = this.#socket.destroyed ? 0 : this.#socket.writableLength;
    const delta = bytes - this.#bytes;
    if (delta === 0) return;
    this.#bytes = bytes;
    this.#sendBudget?.changePending(delta);
  }
}
