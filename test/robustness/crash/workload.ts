/**
 * A concurrent workload that records every operation. Each worker owns its keys and has one operation in
 * flight at a time, so it knows their exact values as long as the server responds.
 */
import { deadlineExceeded, GrpcError, unavailable } from "../../framework/grpc-client.ts";
import type { Random } from "../../framework/random.ts";
import type { Event } from "../../framework/test-client.ts";
import type { Api, Change } from "./api.ts";
import type { LeaseTracker } from "./lease-tracker.ts";
import { type Model, show, WrongDataError } from "./model.ts";

export interface Operation {
  readonly changes: readonly Change[];
  /** The revision assigned by the server; undefined while the outcome is unknown. */
  revision: number | undefined;
}

/** Everything that happened between two verifications. */
export class Journal {
  readonly acknowledged: Operation[] = [];
  readonly open = new Set<Operation>();
  readonly watched: Event[] = [];
  /** Rows that readers observed. */
  readonly read: { key: string; value: string; modRevision: number }[] = [];
  compactedTo = 0;
  compactionRequested = 0;
  /** Number of calls that timed out while the server was not being stopped. */
  timeouts = 0;
  /** The first violation detected while the workload was running. */
  wrong: WrongDataError | undefined;
}

export interface Load {
  readonly apis: readonly Api[];
  readonly model: Model;
  readonly leases: LeaseTracker;
  readonly journal: Journal;
  readonly random: Random;
  readonly workers: number;
  /** Identifies this round. It is embedded in values to keep them unique. */
  readonly round: string;
  /** Set to stop the workload gracefully: workers finish their current operation. */
  readonly stopping: { now: boolean };
  /** Whether the server is being stopped. Until then, every call must get a response. */
  readonly isEnding: () => boolean;
}

/** Starts all workers. Resolves once each has finished, because of a connection error or `stopping`. */
export async function runLoad(load: Load): Promise<void> {
  const watchFrom = load.model.revision + 1;
  const watch = load.apis[0]?.watch(watchFrom, (events) => load.journal.watched.push(...events));
  const workers = Array.from({ length: load.workers }, (_, i) => new Worker(load, i));
  const owners = [0, 1, 2].map((index) => () => leaseOwner(load, index));
  const bodies = [...workers.map((worker) => () => worker.run()), ...owners, () => compactor(load)];
  await Promise.all(bodies.map((body) => guarded(load, body)));
  watch?.cancel();
}

const keysPerWorker = 40;

/**
 * Runs `body`, tolerating connection errors while the server is being stopped and timeouts from a stalled
 * disk. Any other error is recorded in the journal.
 */
async function guarded({ journal, isEnding }: Load, body: () => Promise<void>): Promise<void> {
  try {
    await body();
  } catch (error) {
    if ((isIndeterminate(error) || isNotLeader(error)) && isEnding()) return;
    if (isTimeout(error)) {
      journal.timeouts++;
      return;
    }
    journal.wrong ??=
      error instanceof WrongDataError ? error : new WrongDataError(String((error as Error).stack));
  }
}

/** Whether the error leaves the outcome of the call unknown. */
function isIndeterminate(error: unknown): boolean {
  return error instanceof GrpcError && (error.code === unavailable || error.code === deadlineExceeded);
}

/** In a cluster, the stopped member may have been the leader, so requests that need a leader are rejected. */
const isNotLeader = (error: unknown): boolean =>
  error instanceof GrpcError && error.message === "etcdserver: not leader";

/** Matches both server-side and client-side timeouts. */
function isTimeout(error: unknown): boolean {
  if (!(error instanceof GrpcError)) return false;
  return error.code === deadlineExceeded || error.message === "etcdserver: request timed out";
}

/**
 * Waits until every earlier request has either been applied or can no longer be. A timed-out request may
 * still be on its way to the log, so this writes a barrier key: once acknowledged, it is ordered after such
 * requests.
 */
export async function writeBarrier(api: Api, journal: Journal, round: string): Promise<void> {
  for (let attempt = 0; ; attempt++) {
    const changes = [{ key: "settled", value: `${round}.${attempt}`, lease: 0n }];
    try {
      await perform(journal, changes, () => api.change(changes));
      return;
    } catch (error) {
      if (!isTimeout(error) || attempt === 10) throw error;
    }
  }
}

class Worker {
  readonly #load: Load;
  readonly #api: Api;
  readonly #name: string;
  readonly #random: Random;
  /** Current values of this worker's keys. */
  readonly #values = new Map<string, string>();
  /** Revision of this worker's last change to each key, for error messages. */
  readonly #changedAt = new Map<string, number>();
  #count = 0;

  constructor(load: Load, index: number) {
    this.#load = load;
    this.#api = load.apis[index % load.apis.length] as Api;
    this.#name = `w${String(index).padStart(3, "0")}/`;
    this.#random = load.random.fork();
    for (let i = 0; i < keysPerWorker; i++) {
      const key = this.#key(i);
      const row = load.model.row(key);
      if (row) this.#values.set(key, row.value);
    }
  }

  async run(): Promise<void> {
    while (!this.#load.stopping.now) await this.#step();
  }

  #key(index: number): string {
    return `${this.#name}${String(index).padStart(2, "0")}`;
  }

  #anyKey(): string {
    return this.#key(this.#random.below(keysPerWorker));
  }

  #value(): string {
    const size = this.#random.chance(0.02) ? 20_000 + this.#random.below(60_000) : this.#random.below(300);
    return `${this.#load.round}.${this.#name}${this.#count++}:`.padEnd(size, "abcdefgh\0\0\0\0\0\0\0\0");
  }

  async #step(): Promise<void> {
    const choice = this.#random.below(100);
    if (choice < 60) return this.#change([this.#put(this.#anyKey())]);
    if (choice < 72) return this.#several();
    if (choice < 82) return this.#delete(this.#anyKey());
    if (choice < 84) return this.#deleteAll();
    return this.#read(this.#anyKey());
  }

  #put(key: string): Change {
    return { key, value: this.#value(), lease: 0n };
  }

  async #several(): Promise<void> {
    const keys = new Set(Array.from({ length: 2 + this.#random.below(8) }, () => this.#anyKey()));
    const changes = [...keys].map((key) =>
      this.#values.has(key) && this.#random.chance(0.3)
        ? { key, value: undefined, lease: 0n }
        : this.#put(key),
    );
    // Skip delete-only transactions: they carry no unique value, so the verifier could not distinguish them.
    if (changes.every((change) => change.value === undefined)) return;
    await this.#change(changes);
  }

  async #delete(key: string): Promise<void> {
    if (this.#values.has(key)) await this.#change([{ key, value: undefined, lease: 0n }]);
  }

  async #deleteAll(): Promise<void> {
    const keys = [...this.#values.keys()].sort();
    if (keys.length === 0) return;
    const changes = keys.map((key) => ({ key, value: undefined, lease: 0n }));
    await this.#do(changes, async () => {
      const { revision, deleted } = await this.#api.deletePrefix(this.#name);
      if (deleted !== keys.length)
        throw new WrongDataError(`deleted ${deleted} keys, expected ${keys.length}: ${this.#name}`);
      return revision;
    });
  }

  #change(changes: readonly Change[]): Promise<void> {
    return this.#do(changes, () => this.#api.change(changes));
  }

  async #do(changes: readonly Change[], call: () => Promise<number>): Promise<void> {
    const revision = await perform(this.#load.journal, changes, call);
    for (const { key, value } of changes) {
      this.#changedAt.set(key, revision);
      if (value === undefined) this.#values.delete(key);
      else this.#values.set(key, value);
    }
  }

  async #read(key: string): Promise<void> {
    const row = await this.#api.getRow(key);
    if (row?.value !== this.#values.get(key)) {
      // Read again to show whether the read or the stored data is wrong.
      const again = show(await this.#api.getRow(key).catch(String));
      const changed = `changed last at ${this.#changedAt.get(key) ?? "a revision of an earlier load"}`;
      const want = `want ${show(this.#values.get(key))} at ${key}`;
      throw new WrongDataError(
        `round ${this.#load.round}: read ${show(row)}, ${want}, ${changed}; read again: ${again}`,
        key,
      );
    }
    if (row) this.#load.journal.read.push({ key, value: row.value, modRevision: row.modRevision });
  }
}

/** Runs an operation, records it in the journal before and after, and returns its revision. */
async function perform(
  journal: Journal,
  changes: readonly Change[],
  call: () => Promise<number>,
): Promise<number> {
  const operation: Operation = { changes, revision: undefined };
  journal.open.add(operation);
  let revision: number;
  try {
    revision = await call();
  } catch (error) {
    // Rejected, so it must not appear in the history.
    if (!isIndeterminate(error)) journal.open.delete(operation);
    throw error;
  }
  operation.revision = revision;
  journal.open.delete(operation);
  journal.acknowledged.push(operation);
  return revision;
}

/** Grants leases and attaches keys. Renews some, revokes some and lets the rest expire. */
async function leaseOwner(load: Load, index: number): Promise<void> {
  const { apis, journal, leases, random, round, stopping } = load;
  const api = apis.at(-1) as Api;
  let count = 0;
  const mine: bigint[] = [];
  while (!stopping.now) {
    const id = BigInt(1 + random.below(2 ** 31)) * 1000n + BigInt(index);
    const ttl = random.chance(0.6) ? 2 + random.below(4) : 10 + random.below(20);
    leases.granting(id, ttl);
    const sentAt = performance.now();
    await api.grant(ttl, id);
    leases.acknowledged(id, sentAt);
    mine.push(id);
    for (let i = random.below(4); i > 0; i--) {
      const key = `l${index}/${String(random.below(30)).padStart(2, "0")}`;
      const changes = [{ key, value: `${round}.l${index}.${count++}:`, lease: id }];
      await attach(journal, leases, id, changes, api);
    }
    const other = random.pick(mine);
    if (random.chance(0.3)) await renew(api, leases, other);
    if (random.chance(0.15)) await revoke(api, leases, other);
    await new Promise((resolve) => setTimeout(resolve, random.below(60)));
  }
}

const leaseNotFound = (error: unknown): boolean => error instanceof GrpcError && error.code === 5;

async function attach(
  journal: Journal,
  leases: LeaseTracker,
  id: bigint,
  changes: readonly Change[],
  api: Api,
): Promise<void> {
  try {
    await perform(journal, changes, () => api.change(changes));
  } catch (error) {
    if (!leaseNotFound(error)) throw error;
    leases.gone(id);
  }
}

async function renew(api: Api, leases: LeaseTracker, id: bigint): Promise<void> {
  const sentAt = performance.now();
  leases.mayBeRenewed(id);
  const ttl = await api.renew(id);
  if (ttl > 0) leases.acknowledged(id, sentAt);
  else leases.gone(id);
}

async function revoke(api: Api, leases: LeaseTracker, id: bigint): Promise<void> {
  leases.revoking(id, "requested");
  await api.revoke(id).catch((error) => {
    if (!leaseNotFound(error)) throw error;
  });
  leases.revoking(id, "done");
}

/** Compacts and defragments at random intervals. */
async function compactor({ apis, journal, model, random, stopping }: Load): Promise<void> {
  const api = apis[0] as Api;
  while (!stopping.now) {
    await new Promise((resolve) => setTimeout(resolve, 30 + random.below(400)));
    try {
      if (random.chance(0.1)) await api.defragment();
      const target = model.revision - random.below(2000);
      if (target <= journal.compactionRequested || target < 2 || random.chance(0.5)) continue;
      journal.compactionRequested = target;
      await api.compact(target);
      journal.compactedTo = target;
    } catch (error) {
      if (!String(error).includes("has been compacted")) throw error;
    }
  }
}
