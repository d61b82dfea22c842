/**
 * A job queue. A job stays in `NAME/jobs/` until it is done, and its worker has a key in `NAME/claims/`. That
 * key is on the worker's lease, so it ends with the worker. See ../../docs/clients/from-redis.md.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { compare, type EtcdClient, type HeldLease, type KeyValue, type Operation, op } from "etclite/client";

export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** From 1. An earlier attempt has thrown an error, or its worker has ended. */
  readonly attempt: number;
  /** Aborts if this worker has lost its claim. Another one may then run the job. */
  readonly signal: AbortSignal;
}

/** Does a job. If it returns operations, they run exactly once, together with the job's removal. */
// biome-ignore lint/suspicious/noConfusingVoidType: `undefined` would reject a handler of `Promise<void>`.
export type Handler<Data> = (job: Job<Data>) => Promise<readonly Operation<unknown>[] | void>;

/** A worker that is blocked or cut off for this long loses its claim. */
const claimTtlSeconds = 10;
const retryDelaySeconds = 5;
/** A job then moves to `NAME/failed/`, so that it cannot crash workers for ever. */
const attemptsMax = 5;

export class JobQueue<Data> {
  readonly #client: EtcdClient;
  readonly #name: string;

  constructor(client: EtcdClient, name: string) {
    this.#client = client;
    this.#name = name;
  }

  /** Resolves with the job's ID once the job is durable. Jobs start in the order of their milliseconds. */
  async add(data: Data): Promise<string> {
    const id = `${Date.now()}-${crypto.randomUUID()}`;
    await this.#client.kv.putJson(this.#key("jobs", id), data);
    return id;
  }

  /** Does one job at a time until the client is closed. Call it several times to do more at once. */
  async work(handler: Handler<Data>): Promise<void> {
    for (;;) {
      try {
        await this.#workWithLease(handler);
      } catch (error) {
        if (this.#client.state === "closed") return;
        console.error(`a worker of ${this.#name} starts again:`, error);
        await sleep(1_000);
      }
    }
  }

  /** Any error of the store ends the lease, which also frees a claim whose outcome is unknown. */
  async #workWithLease(handler: Handler<Data>): Promise<never> {
    const lease = await this.#client.lease.hold(claimTtlSeconds);
    try {
      for (;;) {
        const stored = await this.#nextUnclaimed(lease.signal);
        const isClaimed = await this.#claim(stored, lease);
        if (isClaimed) await this.#run(stored, lease, handler);
      }
    } finally {
      await lease.release();
    }
  }

  /** Waits for the oldest job without a claim. */
  async #nextUnclaimed(signal: AbortSignal): Promise<KeyValue> {
    const { kv } = this.#client;
    for (;;) {
      signal.throwIfAborted();
      const { revision, results } = await kv
        .txn()
        .then(op.list(this.#key("claims", "")))
        .commit();
      const claimed = new Set(results[0]!.map(idOf));

      const jobs = await kv.list(this.#key("jobs", ""), { revision, limit: claimed.size + 1 });
      const unclaimed = jobs.find((job) => !claimed.has(idOf(job)));
      if (unclaimed !== undefined) return unclaimed;

      const options = { prefix: true, startRevision: revision + 1, signal };
      for await (const _change of await this.#client.watch(`${this.#name}/`, options)) break;
    }
  }

  /** Returns false if another worker was faster. A claim puts the job, so its version counts attempts. */
  async #claim(stored: KeyValue, lease: HeldLease): Promise<boolean> {
    const claim = this.#key("claims", idOf(stored));
    const { succeeded } = await this.#client.kv
      .txn()
      .if(compare.modRevision(stored.key, "=", stored.modRevision))
      .then(op.put(claim, "", { lease: lease.id }), op.put(stored.key, stored.value))
      .commit();
    return succeeded;
  }

  async #run(stored: KeyValue, lease: HeldLease, handler: Handler<Data>): Promise<void> {
    const id = idOf(stored);
    const claim = this.#key("claims", id);
    const removal = [op.delete(stored.key), op.delete(claim)];

    // A worker that was paused may have lost its claim without noticing, so the store checks it.
    const whileClaimed = this.#client.kv.txn().if(compare.lease(claim, "=", lease.id));

    if (stored.version > attemptsMax) {
      await whileClaimed.then(op.put(this.#key("failed", id), stored.value), ...removal).commit();
      return;
    }

    let operations: readonly Operation<unknown>[];
    try {
      const job = { id, data: stored.json<Data>(), attempt: stored.version, signal: lease.signal };
      operations = (await handler(job)) ?? [];
    } catch (error) {
      console.error(`attempt ${stored.version} of job ${id} has failed:`, error);

      // The claim moves to a lease that nothing renews, and delays the next attempt until that expires.
      const delay = await this.#client.lease.grant(retryDelaySeconds);
      await whileClaimed.then(op.put(claim, "", { lease: delay })).commit();
      return;
    }
    await whileClaimed.then(...operations, ...removal).commit();
  }

  #key(kind: "jobs" | "claims" | "failed", id: string): string {
    return `${this.#name}/${kind}/${id}`;
  }
}

const idOf = ({ key }: KeyValue): string => key.slice(key.lastIndexOf("/") + 1);
