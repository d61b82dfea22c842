import type { Socket } from "node:net";
import type { CoarseTimers } from "../timers/coarse-timers.ts";

/**
 * Connections that are waiting for their client to send, oldest first. They never time out, but `Admission`
 * closes them at its connection limit.
 */
export class IdleSockets {
  readonly #timers: Pick<CoarseTimers, "now">;
  /** Maps each socket to the time it became idle. */
  readonly #sockets = new Map<Socket, number>();

  constructor(timers: Pick<CoarseTimers, "now">) {
    this.#timers = timers;
  }

  get size(): number {
    return this.#sockets.size;
  }

  /** Iterates from oldest to most recent. */
  [Symbol.iterator](): Iterator<Socket> {
    return this.#sockets.keys();
  }

  add(socket: Socket): void {
    this.#sockets.set(socket, this.#timers.now());
  }

  /** Removes a socket that has become active or has closed. */
  delete(socket: Socket): void {
    this.#sockets.delete(socket);
  }

  /** Closes the oldest connection. Returns false if none has been idle for `minAgeMs`. */
  closeOldest(minAgeMs = 0): boolean {
    for (const [socket, sinceMs] of this.#sockets) {
      if (this.#timers.now() - sinceMs < minAgeMs) return false;
      this.#sockets.delete(socket);
      socket.destroy();
      return true;
    }
    return false;
  }

  closeAll(): void {
    while (this.closeOldest());
  }
}
