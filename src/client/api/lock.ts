/**
 * Locks and elections. Their keys are compatible with `etcdctl lock`, `etcdctl elect` and Go's `concurrency`
 * package. Each attempt has a lease of its own. Revoking it removes the key, and makes a write that is still
 * in flight fail, so an attempt that fails or is aborted leaves nothing behind.
 */
import { hasReason } from "../../codec/errors/etcd-error.ts";
import { abortable } from "../../lib/aborted.ts";
import { timerMsMax } from "../../lib/sleep.ts";
import { ClientError, LeaseLostError, rejectionCodes } from "../client-error.ts";
import { Queue, QueueEntry } from "../concurrency/queue.ts";
import { createdAt } from "../concurrency/waiter-keys.ts";
import type { RequestOptions } from "../rpc-client.ts";
import { type Bytes, toByteString, toText } from "../text.ts";
import { childController, pause, repeat } from "../waiting.ts";
import { bytesOf, check, checkOptions, numberOf, rule } from "./arguments.ts";
import type { KeyValue } from "./key-value.ts";
import { type CallOptions, callRules, closedError, type Keyspace, waitTimeoutError } from "./keyspace.ts";
import { cleanupWaitMs, HeldLease, type OwnedSession, openSession } from "./leases.ts";
import type { Comparison } from "./txn.ts";

export interface LockOptions {
  /** Time in seconds after which the lock is released if its holder stops renewing it. Default: 60. */
  readonly ttlSeconds?: number | undefined;
  /** Limits the wait, which then rejects with a `TimeoutError`. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** Aborts the wait, which rejects with the signal's reason. It has no effect once the lock is held. */
  readonly signal?: AbortSignal | undefined;
}

export interface LeadOptions {
  /** Time in seconds after which another candidate takes over from a leader that has failed. Default: 10. */
  readonly ttlSeconds?: number | undefined;
  /** Ends the campaign or the term. `lead` then resolves. */
  readonly signal?: AbortSignal | undefined;
}

const leadRules = { signal: rule.signal, ttlSeconds: rule.positive };
const lockRules = { ...callRules, ttlSeconds: rule.positive };
const defaultTtlSeconds = 60;
/** Work that continues after its term is reported at this interval. */
const overrunMs = 2_000;

/** The options for calls that continue, across failovers, until `signal` aborts. */
const until = (signal: AbortSignal | undefined): RequestOptions => ({
  signal,
  requireLeader: true,
  failsOver: true,
});

export const queueOf = (space: Keyspace, name: Bytes): Queue =>
  new Queue(space.rpc, space.key(name, "name"), { includesNested: false, watcher: space.connection.watcher });

/** A key that is the first in its queue. */
export interface Acquired extends OwnedSession {
  readonly space: Keyspace;
  readonly entry: QueueEntry;
}

/**
 * Enters `queue` and waits to be its first key. With `waits: false`, returns undefined instead of waiting.
 */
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
  const onTimeout = () => {
    const problem = `${toText(queue.prefix).slice(0, -1)} was not acquired within ${timeoutMs} ms`;
    wait.abort(waitTimeoutError(problem, space.rpc.channel));
  };
  const timer = timeoutMs <= timerMsMax ? setTimeout(onTimeout, timeoutMs) : undefined;
  let owned: OwnedSession | undefined;
  let acquired: Acquired | undefined;
  // `tryLock` has a queue of its own, because it must not wait for a release.
  const ticket = space.connection.lockWaiters.enter([`${waits} ${toByteString(queue.prefix)}`]);
  try {
    if (ticket.admitted) await abortable(ticket.admitted, wait.signal);

    // Without a limit on the wait, the client's timeout still reports an unreachable cluster.
    owned = await openSession(space, ttlSeconds, {
      signal: wait.signal,
      timeoutMs: timer && Number.POSITIVE_INFINITY,
    });
    const { session } = owned;
    const { signal: lost } = session;
    lost.addEventListener("abort", () => wait.abort(lost.reason));
    const entry = new QueueEntry(queue, session);
    if (!(await entry.acquire(valueBytes, until(wait.signal), { waits }))) return undefined;
    session.signal.throwIfAborted();
    wait.signal.throwIfAborted();
    acquired = { ...owned, space, entry };
    return acquired;
  } catch (error) {
    if (space.connection.closing.aborted) throw closedError();
    wait.signal.throwIfAborted();
    throw hasReason(error, "leaseNotFound")
      ? new LeaseLostError("the lease expired or was revoked", error)
      : space.failure(error, {});
  } finally {
    clearTimeout(timer);
    wait.abort();
    ticket.leave();
    if (owned && !acquired) await pause(cleanupWaitMs, undefined, owned.release());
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
  readonly revision: number;
  /** A transaction condition that holds only while the lock does. It fences writes to etcd itself. */
  readonly guard: Comparison;

  /** Use `client.lock()`. */
  constructor(acquired: Acquired, revision = acquired.entry.revision) {
    super(acquired);
    const { space, session, entry } = acquired;
    this.key = toText(entry.key.subarray(space.prefix.length));
    this.revision = numberOf(revision);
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

  /**
   * Campaigns until `signal` aborts or the client is closed, and calls `work` for each term as the leader. A
   * term lasts until `term.signal` aborts, even if `work` returns earlier. The next campaign starts once
   * `work` has returned, so terms never overlap. After `signal` or `close`, too, the candidate resigns only
   * then, unless its lease expires first. If `work` throws, the error goes to `onRetry` and the candidate
   * resigns. Work that outlives its term by 2 s is reported there too.
   * @throws ClientError if the server rejects the first campaign, for example with `permissionDenied`.
   */
  async lead(value: Bytes, work: (term: Leadership) => unknown, options: LeadOptions = {}): Promise<void> {
    checkOptions(options, leadRules);
    check("work", work, rule.function);
    bytesOf("value", value);
    const { rpc, connection } = this.#space;
    const { ttlSeconds = 10 } = options;
    const stop = childController(options.signal, connection.closing);
    let isFirst = true;
    let rejection: ClientError | undefined;
    const step = async (): Promise<void> => {
      const campaign = { ttlSeconds, signal: stop.signal };
      const acquired = (await acquire(this.#space, this.#queue, { value, waits: true }, campaign))!;
      const term = new Leadership(acquired);
      isFirst = false;
      const returned = Promise.withResolvers<void>();
      acquired.users.push(returned.promise);
      void this.#reportOverrun(term, returned.promise);
      const endTerm = () => acquired.session.orphan();
      stop.signal.addEventListener("abort", endTerm);
      try {
        if (!stop.signal.aborted) await Promise.all([connection.runWork(() => work(term)), term.lost]);
        if (term.signal.reason instanceof LeaseLostError) throw term.signal.reason;
      } catch (error) {
        // Work that is interrupted by the signal usually throws an AbortError, which hides the reason.
        throw term.signal.aborted && (error as Error | undefined)?.name === "AbortError"
          ? term.signal.reason
          : error;
      } finally {
        stop.signal.removeEventListener("abort", endTerm);
        returned.resolve();
        await pause(cleanupWaitMs, undefined, term.resign());
      }
    };
    await repeat(step, stop.signal, (error) => {
      if (isFirst && error instanceof ClientError && rejectionCodes.includes(error.code)) {
        rejection = error;
        stop.abort();
      } else rpc.reportRetry(error);
      isFirst = false;
    });
    if (rejection) throw rejection;
  }

  async #reportOverrun(term: Leadership, returned: Promise<void>): Promise<void> {
    const { rpc } = this.#space;
    const done = childController(rpc.closed);
    void returned.then(() => done.abort());
    await term.lost;
    for (;;) {
      await pause(overrunMs, done.signal);
      if (done.signal.aborted) return;
      const problem = `the work of leader ${term.key} is still running after its term has ended`;
      rpc.reportRetry(new Error(`${problem}; it must return when term.signal aborts`));
    }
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
   * Yields the current leader, and again whenever the leader or its value changes; undefined means that there
   * is none. A leader that has already been replaced may be skipped. Ends when the client is closed, and
   * throws the reason of `signal` when it aborts.
   */
  async *observe(
    options: Pick<CallOptions, "signal"> = {},
  ): AsyncGenerator<KeyValue | undefined, void, undefined> {
    checkOptions(options, { signal: rule.signal });
    const { closing } = this.#space.connection;
    try {
      for await (const { kvs } of this.#queue.observe(until(options.signal))) {
        yield kvs[0] && this.#space.keyValue(kvs[0]);
      }
    } catch (error) {
      if (!closing.aborted) throw this.#space.failure(error, options);
    }
  }
}
