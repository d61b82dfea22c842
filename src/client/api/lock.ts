/**
 * Locks and elections. Their keys are compatible with `etcdctl lock`, `etcdctl elect` and Go's `concurrency`
 * package. Each attempt has a lease of its own. Revoking it removes the key, and makes a write that is still in
 * flight fail, so an attempt that fails or is aborted leaves nothing behind.
 */
import { hasReason } from "../../errors/etcd-error.ts";
import { LeaseLostError, TimeoutError } from "../client-error.ts";
import { Queue, QueueEntry } from "../concurrency/queue.ts";
import type { Session } from "../concurrency/session.ts";
import { createdAt } from "../concurrency/waiter-keys.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { type Bytes, toText } from "../text.ts";
import { childController, pause, timerMsMax } from "../waiting.ts";
import { bytesOf, checkOptions, rule } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import { type CallOptions, callRules, type Keyspace } from "./keyspace.ts";
import { cleanupWaitMs, HeldLease, openSession } from "./leases.ts";
import type { Comparison } from "./txn.ts";

export interface LockOptions {
  /** Time in seconds after which the lock is released if its holder stops renewing it. Default: 60. */
  readonly ttlSeconds?: number | undefined;
  /** Limits the wait, which then rejects with a `TimeoutError`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the wait, which rejects with the signal's reason. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
}

const lockRules = { ...callRules, ttlSeconds: rule.positive };
const defaultTtlSeconds = 60;

/** The options for calls that continue, across failovers, until `signal` aborts. */
const until = (signal: AbortSignal | undefined): RequestOptions => ({
  signal,
  requireLeader: true,
  failsOver: true,
});

export const queueOf = (space: Keyspace, name: Bytes): Queue =>
  new Queue(space.rpc, space.key(name, "name"), { includesNested: false });

/** A key that is the first in its queue. */
export interface Acquired {
  readonly space: Keyspace;
  readonly session: Session;
  readonly entry: QueueEntry;
}

/** Enters `queue` and waits to be its first key. With `waits: false`, returns undefined instead of waiting. */
export async function acquire(
  space: Keyspace,
  queue: Queue,
  { value, waits }: { readonly value: Bytes; readonly waits: boolean },
  options: LockOptions,
): Promise<Acquired | undefined> {
  checkOptions(options, lockRules);
  const valueBytes = bytesOf("value", value);
  const { ttlSeconds = defaultTtlSeconds, timeoutMs = Number.POSITIVE_INFINITY, signal } = options;
  const wait = childController(signal);
  const onTimeout = () =>
    wait.abort(
      new TimeoutError(`${toText(queue.prefix).slice(0, -1)} was not acquired within ${timeoutMs} ms`),
    );
  const timer = timeoutMs <= timerMsMax ? setTimeout(onTimeout, timeoutMs) : undefined;
  let session: Session | undefined;
  let acquired: Acquired | undefined;
  try {
    // Without a limit on the wait, the client's timeout still reports an unreachable cluster.
    session = await openSession(space, ttlSeconds, {
      signal: wait.signal,
      timeoutMs: timer && Number.POSITIVE_INFINITY,
    });
    const { signal: lost } = session;
    lost.addEventListener("abort", () => wait.abort(lost.reason));
    const entry = new QueueEntry(queue, session);
    if (!(await entry.acquire(valueBytes, until(wait.signal), { waits }))) return undefined;
    session.signal.throwIfAborted();
    wait.signal.throwIfAborted();
    acquired = { space, session, entry };
    return acquired;
  } catch (error) {
    wait.signal.throwIfAborted();
    throw hasReason(error, "leaseNotFound")
      ? new LeaseLostError("the lease expired or was revoked", error)
      : error;
  } finally {
    clearTimeout(timer);
    wait.abort();
    if (session && !acquired) await pause(cleanupWaitMs, undefined, new HeldLease(space, session).release());
  }
}

/** A lock that this client holds. `signal` also aborts if the lock's key is deleted. */
export class HeldLock extends HeldLease {
  /** The key that exists while the lock is held. */
  readonly key: string;
  /**
   * The fencing revision: every later holder has a greater one. Send it with requests to other systems, which
   * must reject a revision below the greatest that they have seen.
   */
  readonly revision: bigint;
  /** A transaction condition that holds only while the lock does. It fences writes to etcd itself. */
  readonly guard: Comparison;

  /** Use `client.lock()`. */
  constructor({ space, session, entry }: Acquired, revision = entry.revision) {
    super(space, session);
    this.key = toText(entry.key.subarray(space.prefix.length));
    this.revision = revision;
    this.guard = { condition: () => createdAt(entry.key, entry.createRevision) };
    const lose = (problem: string, cause?: unknown): void => {
      if (!session.signal.aborted)
        session.orphan(new LeaseLostError(`the key ${this.key} ${problem}`, cause));
    };
    entry.waitForDeletion(until(session.signal)).then(
      () => lose("was deleted"),
      (error: unknown) => lose("can no longer be watched", error),
    );
  }
}

/** The leadership of an election. `revision` is the `createRevision` of the key that observers see. */
export class Leadership extends HeldLock {
  readonly #acquired: Acquired;

  /** Use `election.campaign()`. */
  constructor(acquired: Acquired) {
    super(acquired, acquired.entry.createRevision);
    this.#acquired = acquired;
  }

  /**
   * Publishes a new value without another election.
   * @throws LeaseLostError if this client is no longer the leader.
   */
  async proclaim(value: Bytes, options: CallOptions = {}): Promise<void> {
    checkOptions(options, callRules);
    const { space, entry } = this.#acquired;
    const call = space.start(options);
    await entry.proclaim(bytesOf("value", value), call).catch((error: unknown) => {
      throw space.failure(error, call);
    });
  }

  /** Lets the next candidate become the leader. The same as `release`. */
  resign(): Promise<void> {
    return this.release();
  }
}

/** A leader election. Candidates become the leader in the order in which they campaign. */
export class Election {
  readonly #space: Keyspace;
  readonly #queue: Queue;

  /** Use `client.election()`. */
  constructor(space: Keyspace, name: Bytes) {
    this.#space = space;
    this.#queue = queueOf(space, name);
  }

  /**
   * Waits until this candidate is the leader. Observers then see `value`.
   * @throws LeaseLostError if the candidate's lease is lost while it waits.
   */
  async campaign(value: Bytes, options: LockOptions = {}): Promise<Leadership> {
    return new Leadership((await acquire(this.#space, this.#queue, { value, waits: true }, options))!);
  }

  /** Returns the leader's key and value, or undefined if there is no leader. */
  async leader(options: CallOptions = {}): Promise<KeyValue | undefined> {
    checkOptions(options, callRules);
    const call = this.#space.start(options);
    const { kvs } = await this.#queue.head(call).catch((error: unknown) => {
      throw this.#space.failure(error, call);
    });
    return kvs[0] && this.#space.keyValue(kvs[0]);
  }

  /**
   * Yields the current leader, and again whenever the leader or its value changes; undefined means that there is
   * none. A leader that has already been replaced may be skipped. Ends when the client is closed, and throws
   * the reason of `signal` when it aborts.
   */
  async *observe(
    options: Pick<CallOptions, "signal"> = {},
  ): AsyncGenerator<KeyValue | undefined, void, undefined> {
    checkOptions(options, { signal: rule.signal });
    try {
      for await (const { kvs } of this.#queue.observe(until(options.signal))) {
        yield kvs[0] && this.#space.keyValue(kvs[0]);
      }
    } catch (error) {
      if (!this.#space.rpc.closed.aborted) throw this.#space.failure(error, options);
    }
  }
}
