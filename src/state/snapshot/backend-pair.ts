/**
 * Holds a member's backends: the current one and, while a leader's snapshot is being installed, the next one.
 * After a crash, the WAL determines which of the two is current (see replication/raft/start/bootstrap.ts).
 */

import type { DiskFile } from "../../lib/disk.ts";
import type { Backend } from "../../storage/backend/backend.ts";

export interface BackendPair {
  readonly current: Backend;
  /** Name of the current store in error messages: its file path, if it has one. */
  readonly displayName: string;
  /** A complete next store that was found at startup. */
  readonly next: Backend | undefined;
  /**
   * Reads the current store in full, and resolves with whether it is intact. It is opened again for that, so
   * nothing may use it yet.
   */
  checkCurrent(): Promise<boolean>;
  /** Creates an empty next store, replacing any existing one. A crash before `completeNext` discards it. */
  createNext(): Promise<Backend>;
  /** Marks the next store as complete and durable. */
  completeNext(): Promise<void>;
  /** Closes the next store, if there is one, and removes it. */
  dropNext(): Promise<void>;
  /**
   * Closes the next store, if any, on shutdown. No store is renamed or removed afterwards, even by operations
   * still in progress; the next start determines from the WAL which one it needs.
   */
  close(): Promise<void>;
  /** Makes the next store current and returns the previous one. */
  useNext(): Backend;
  /** Removes the previous store, which must be closed. */
  removeOld(): Promise<void>;
  /**
   * Creates a file that disappears when it is closed. Rejects if the disk cannot spare `bytes`. Undefined
   * without a disk.
   */
  createTemporaryFile?(bytes: number): Promise<DiskFile>;
}

/** A pair that does not outlive the process. `create` returns an empty store. */
export class MemoryBackendPair implements BackendPair {
  readonly displayName = "the store";
  readonly #create: () => Backend;
  #current: Backend;
  #next: Backend | undefined;

  constructor(create: () => Backend, current: Backend = create()) {
    this.#create = create;
    this.#current = current;
  }

  get current(): Backend {
    return this.#current;
  }

  get next(): Backend | undefined {
    return this.#next;
  }

  async checkCurrent(): Promise<boolean> {
    return true;
  }

  async createNext(): Promise<Backend> {
    await this.dropNext();
    this.#next = this.#create();
    return this.#next;
  }

  async completeNext(): Promise<void> {}

  async dropNext(): Promise<void> {
    const next = this.#next;
    this.#next = undefined;
    await next?.close();
  }

  close(): Promise<void> {
    return this.dropNext();
  }

  useNext(): Backend {
    if (this.#next === undefined) throw new Error("there is no next store");
    const old = this.#current;
    this.#current = this.#next;
    this.#next = undefined;
    return old;
  }

  async removeOld(): Promise<void> {}
}
