/**
 * A job queue. A job stays in `NAME/jobs/` until it is done, and its worker has a key in `NAME/claims/`. That
 * key is on the worker's lease, so it ends with the worker. See ../../docs/clients/from-redis.md.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { compare, type EtcdClient, type HeldLease, type KeyValue, type Operation, op } from "etclite/client";

export interface Job<Data> {
  readonly id: string;
  readonly data: Data;
  /** From 1. An earlier attempt has thrown an error, or its worker has ended without a `stop`. */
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

  /**
   * Does one job at a time. Call it several times to do more at once. Once `stop` aborts, it finishes its job
   * and resolves. It also resolves when the client is closed.
   */
  async work(handler: Handler<Data>, stop = new AbortController().signal): Promise<void> {
    while (!stop.aborted) {
      try {
        await this.#workWithLease(handler, stop);
      } catch (error) {
        const isStopped = stop.aborted && error === stop.reason;
        if (isStopped || this.#client.state === "closed") return;

        console.error(`a worker of ${this.#name} starts again:`, error);
        await sleep(1_000);
      }
    }
  }

  /** Any error of the store ends the lease, which also frees a claim whose outcome is unknown. */
  async #workWithLease(handler: Handler<Data>, stop: AbortSignal): Promise<never> {
    const lease = await this.#client.lease.hold(claimTtlSeconds);
    const signal = AbortSignal.any([lease.signal, stop]);
    try {
      for (;;) {
        const stored = await this.#nextUnclaimed(signal);
        const attempt = await this.#claim(stored, lease);
        if (attempt === undefined) continue;

        const excuse = () => void this.#excuseAttempt(idOf(stored), lease);
        if (stop.aborted) excuse();
        stop.addEventListener("abort", excuse);
        await this.#run(stored, attempt, lease, handler).finally(() =>
          stop.removeEventListener("abort", excuse),
        );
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

  /** Returns the number of the attempt, or undefined if another worker was faster. */
  async #claim(stored: KeyValue, lease: HeldLease): Promise<number | undefined> {
    const claim = this.#key("claims", idOf(stored));
    const stops = this.#key("stops", idOf(stored));
    const { succeeded, results } = await this.#client.kv
      .txn()
      .if(compare.modRevision(stored.key, "=", stored.modRevision))
      .then(op.get(stops), op.put(claim, "", { lease: lease.id }), op.put(stored.key, stored.value))
      .commit();

    // Each claim puts the job, and each stop its key in `stops/`, so their versions count them.
    return succeeded ? stored.version - (results[0]?.version ?? 0) : undefined;
  }

  /** Keeps the running attempt from counting, because a deployment may kill this worker before it ends. */
  async #excuseAttempt(id: string, lease: HeldLease): Promise<void> {
    const put = op.put(this.#key("stops", id), "");
    await this.#whileClaimed(id, lease).then(put).commit().catch(console.error);
  }

  /** A worker that was paused may have lost its claim without noticing, so the store checks it. */
  #whileClaimed(id: string, lease: HeldLease) {
    return this.#client.kv.txn().if(compare.lease(this.#key("claims", id), "=", lease.id));
  }

  async #run(stored: KeyValue, attempt: number, lease: HeldLease, handler: Handler<Data>): Promise<void> {
    const id = idOf(stored);
    const claim = this.#key("claims", id);
    const removal = [op.delete(stored.key), op.delete(claim), op.delete(this.#key("stops", id))];
    const whileClaimed = this.#whileClaimed(id, lease);

    if (attempt > attemptsMax) {
      await whileClaimed.then(op.put(this.#key("failed", id), stored.value), ...removal).commit();
      return;
    }

    let operations: readonly Operation<unknown>[];
    try {
      const job = { id, data: stored.json<Data>(), attempt, signal: lease.signal };
      operations = (await handler(job)) ?? [];
    } catch (error) {
      console.error(`attempt ${attempt} of job ${id} has failed:`, error);

      // The claim moves to a lease that nothing renews, and delays the next attempt until that expires.
      const delay = await this.#client.lease.grant(retryDelaySeconds);
      await whileClaimed.then(op.put(claim, "", { lease: delay })).commit();
      return;
    }
    await whileClaimed.then(...operations, ...removal).commit();
  }

  #key(kind: "jobs" | "claims" | "stops" | "failed", id: string): string {
    return `${this.#name}/${kind}/${id}`;
  }
}

const idOf = ({ key }: KeyValue): string => key.slice(key.lastIndexOf("/") + 1);
