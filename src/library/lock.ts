/** A cluster-wide lock. Its keys are compatible with `etcdctl lock` and Go's `concurrency.Mutex`. */
import type { Client } from "../client/client.ts";
import { Mutex } from "../client/concurrency/mutex.ts";
import { Session } from "../client/concurrency/session.ts";
import { leaseRevoke } from "../client/methods/lease.ts";

export interface LockOptions {
  /** Time in seconds after which the lock is released if its holder stops renewing it. Default: 60. */
  readonly ttlSeconds?: number;
  /** Aborts the wait for the lock. */
  readonly signal?: AbortSignal;
}

const defaultTtlSeconds = 60;

export class HeldLock implements AsyncDisposable {
  readonly #session: Session;
  readonly #mutex: Mutex;
  #released: Promise<void> | undefined;

  private constructor(session: Session, mutex: Mutex) {
    this.#session = session;
    this.#mutex = mutex;
  }

  /** Waits until the lock is acquired. If `signal` is aborted, cleans up and rejects with its reason. */
  static async get(client: Client, name: string, options: LockOptions): Promise<HeldLock> {
    const { ttlSeconds = defaultTtlSeconds, signal } = options;
    signal?.throwIfAborted();
    const session = await Session.open(client, ttlSeconds);
    const lock = new HeldLock(session, new Mutex(session, name));
    try {
      await lock.#mutex.lock(signal);
      return lock;
    } catch (error) {
      // The caller never received the lock, so release it here. If that fails too, the lease expires.
      await lock.#end().catch(() => {});
      signal?.throwIfAborted();
      throw error;
    }
  }

  /**
   * The key that exists while the lock is held. Compare its create revision in a transaction to guard against
   * a lost lock.
   */
  get key(): string {
    return this.#mutex.key;
  }

  /** The revision at which the lock was acquired, usable as a fencing token. */
  get revision(): bigint {
    return this.#mutex.revision;
  }

  /** Resolves when the lock has been released or its lease could not be renewed. */
  get lost(): Promise<void> {
    return this.#session.ended;
  }

  /** Releases the lock. Idempotent. */
  release(): Promise<void> {
    this.#released ??= this.#end();
    return this.#released;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #end(): Promise<void> {
    this.#session.orphan();
    // Revoking the lease deletes the key.
    await this.#session.client.unary(leaseRevoke, { ID: this.#session.lease });
  }
}
