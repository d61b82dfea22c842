/** A key that exists for as long as its process runs, and comes back after an outage. */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { nextEvent } from "../concurrency/queue.ts";
import { put } from "../methods/kv.ts";
import { withRepeatable } from "../methods/method.ts";
import type { Bytes } from "../text.ts";
import { childController, pause, repeat } from "../waiting.ts";
import { bytesOf, checkOptions, rule } from "./arguments.ts";
import { type CallOptions, callRules, type Keyspace } from "./keyspace.ts";
import { cleanupWaitMs, type OwnedSession, openSession } from "./leases.ts";

/** `timeoutMs` and `signal` apply only until the key has been written for the first time. */
export interface RegisterOptions extends CallOptions {
  /** Time in seconds after which the key disappears if the process fails. Default: 10. */
  readonly ttlSeconds?: number | undefined;
}

/** A delayed copy writes the same value, or fails because its lease has been revoked. */
const repeatablePut = withRepeatable(put, true);

/**
 * A key under a lease that the client renews. If the lease is lost or the key is deleted, the key is written
 * again. If another client overwrites the key, its value stays until it is deleted.
 */
export class Registration implements AsyncDisposable {
  readonly #space: Keyspace;
  readonly #request: { readonly key: Uint8Array; readonly value: Uint8Array };
  readonly #ttlSeconds: number;
  readonly #stopped: AbortController;
  /**
   * The leases that may have the key, the current one last. A lost one is revoked only after the key has
   * moved.
   */
  readonly #leases: OwnedSession[] = [];
  /** The revision of the latest write; undefined while the key may be missing. */
  #revision: bigint | undefined;

  private constructor(space: Keyspace, key: Bytes, value: Bytes, ttlSeconds: number) {
    this.#space = space;
    this.#request = { key: new Uint8Array(space.key(key)), value: new Uint8Array(bytesOf("value", value)) };
    this.#ttlSeconds = ttlSeconds;
    this.#stopped = childController(space.connection.closing);
    this.#stopped.signal.addEventListener("abort", () => this.release().catch(() => {}));
  }

  /** Use `client.register()`. */
  static async open(
    space: Keyspace,
    key: Bytes,
    value: Bytes,
    options: RegisterOptions = {},
  ): Promise<Registration> {
    checkOptions(options, { ...callRules, ttlSeconds: rule.positive });
    const registration = new Registration(space, key, value, options.ttlSeconds ?? 10);
    await registration.#write(options).catch(async (error: unknown) => {
      await pause(cleanupWaitMs, undefined, registration.release());
      throw error;
    });
    void repeat(
      () => registration.#keep(),
      registration.#stopped.signal,
      (error) => space.rpc.reportRetry(error),
    );
    return registration;
  }

  /**
   * False from when the key may have expired or was deleted until it has been written again, and after
   * `release`.
   */
  get isRegistered(): boolean {
    return this.#revision !== undefined && this.#leases.at(-1)?.session.signal.aborted === false;
  }

  /**
   * Deletes the key for good. Idempotent. The client's `close` does this too.
   * @throws TimeoutError if the cluster is unreachable. The client keeps trying until it is closed.
   */
  async release(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#leases.map(({ release }) => release()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release();
  }

  async #write(options: CallOptions): Promise<bigint> {
    const space = this.#space;
    const leases = this.#leases;
    if (leases.at(-1)?.session.signal.aborted !== false)
      leases.push(await openSession(space, this.#ttlSeconds, options));
    const { session, release } = leases.at(-1)!;
    if (this.#stopped.signal.aborted) await release();
    const request = { ...this.#request, lease: session.lease };
    const { header } = await space
      .call(repeatablePut, request, space.start(options))
      .catch((error: unknown) => {
        if (hasReason(error, "leaseNotFound")) session.orphan();
        throw error;
      });
    for (const lost of leases.splice(0, leases.length - 1)) void lost.release();
    this.#revision = header!.revision;
    return this.#revision;
  }

  /** Writes the key if necessary, and waits until it may be missing. */
  async #keep(): Promise<void> {
    const revision = this.#revision ?? (await this.#write({ signal: this.#stopped.signal }));
    const { session } = this.#leases.at(-1)!;
    try {
      await nextEvent(this.#space.connection.watcher, { key: this.#request.key }, revision, session);
    } catch (error) {
      // A user who may only write cannot watch for a deletion.
      if (hasReason(error, "permissionDenied")) await session.ended;
      throw session.signal.reason ?? error;
    } finally {
      this.#revision = undefined;
    }
  }
}
