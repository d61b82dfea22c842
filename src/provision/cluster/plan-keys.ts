/** Compares the keys of a file with one revision of a cluster. */
import { range } from "../../client/methods/kv.ts";
import { leaseTimeToLive } from "../../client/methods/lease.ts";
import { hasReason } from "../../codec/errors/etcd-error.ts";
import type { KeyValue } from "../../codec/gen/plain.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { displayKey } from "../../lib/binary-text.ts";
import { describeShortage } from "../../runtime/spare-memory.ts";
import type { FileKey } from "../file/key-list.ts";
import { FileError } from "../file/node.ts";
import type { ClusterConnection } from "./connection.ts";
import { type KeyRange, outermost, prefixRange, readRange } from "./read-range.ts";

export interface KeyChange {
  /** A binary string. */
  readonly key: string;
  /** Undefined for a deletion. */
  readonly wanted: FileKey | undefined;
  /** That of the key when the plan was made; 0 if it did not exist. */
  readonly modRevision: bigint;
  /** Whether the key has a lease in the cluster, which it keeps. */
  readonly isLeased: boolean;
  /** Set by `divide` for a value that fits into a request only without a transaction and its compare. */
  readonly isPlainPut?: true;
}

export interface KeyPlan {
  /** The writes in the order of their keys, and then the deletions. */
  readonly changes: readonly KeyChange[];
  readonly unchangedCount: number;
  /** The number of keys that a prune spares because they have a lease. */
  readonly sparedCount: number;
  /** The keys that cannot be written, because their lease in the file no longer exists. */
  readonly leaseEnded: readonly string[];
}

/** Up to this many calls are in flight. Fewer keys are read one by one. */
const callsMax = 16;

/** The bytes of memory that a deletion takes, without its key. Measured on Bun. */
const deletionCost = 225;

/**
 * Reads the file's keys, and all keys below `prunePrefixes` (binary strings). `onProgress` receives the
 * number of the file's keys that have been found.
 * @throws Error if the deletions need more than `spareBytes` of memory.
 */
export async function planKeys(
  connection: ClusterConnection,
  keys: readonly FileKey[],
  prunePrefixes: readonly string[],
  onProgress: (count: number) => void,
  spareBytes = Number.POSITIVE_INFINITY,
): Promise<KeyPlan> {
  const comparison = new Comparison(connection, keys, onProgress);
  const pruned = outermost(prunePrefixes);
  for (const prefix of pruned) await comparison.readPruned(prefix, spareBytes);

  const isPruned = (key: string): boolean => pruned.some((prefix) => key.startsWith(prefix));
  const others = keys.map(({ key }) => key).filter((key) => !isPruned(key));
  await comparison.readKeys(others.sort());

  const writes = comparison.writes();
  const ended = await endedLeases(connection, new Set(writes.flatMap((write) => newLeaseOf(write) ?? [])));
  const hasEnded = (write: KeyChange): boolean => ended.has(newLeaseOf(write) ?? 0n);
  return {
    changes: [...writes.filter((write) => !hasEnded(write)), ...comparison.deletions],
    unchangedCount: keys.length - writes.length,
    sparedCount: comparison.sparedCount,
    leaseEnded: writes.filter(hasEnded).map(({ key }) => key),
  };
}

/** Returns the lease that a write attaches to its key. */
export const newLeaseOf = ({ wanted, isLeased }: KeyChange): bigint | undefined =>
  isLeased ? undefined : wanted?.lease;

class Comparison {
  readonly deletions: KeyChange[] = [];
  sparedCount = 0;
  readonly #connection: ClusterConnection;
  readonly #onProgress: (count: number) => void;
  /** The keys of the file that the cluster has not shown yet. */
  readonly #absent = new Map<string, FileKey>();
  readonly #updates: KeyChange[] = [];
  #foundCount = 0;
  #deletionBytes = 0;
  /** 0 until the first read. */
  #revision = 0n;

  constructor(connection: ClusterConnection, keys: readonly FileKey[], onProgress: (count: number) => void) {
    this.#connection = connection;
    this.#onProgress = onProgress;
    for (const wanted of keys) this.#absent.set(wanted.key, wanted);
  }

  /** The values are read too, because etcd omits the leases from a read of only keys. */
  readPruned(prefix: string, spareBytes: number): Promise<void> {
    return this.#readRange(prefixRange(fromBinaryKey(prefix)), (key, { lease, mod_revision }) => {
      if (lease !== 0n) {
        this.sparedCount++;
        return;
      }

      this.deletions.push({ key, wanted: undefined, modRevision: mod_revision, isLeased: false });
      this.#deletionBytes += deletionCost + key.length;
      if (this.#deletionBytes > spareBytes) {
        const remedy = "prune longer prefixes one after the other, or add memory";
        throw new Error(`the list of keys to prune ${describeShortage(spareBytes)}: ${remedy}`);
      }
    });
  }

  /**
   * Reads sorted keys as one range. It is split if most of its keys are others, or if the user may not read
   * all of it.
   */
  async readKeys(keys: readonly string[]): Promise<void> {
    if (keys.length <= callsMax) return this.#readEach(keys);

    const span = { key: fromBinaryKey(keys[0]!), range_end: fromBinaryKey(`${keys.at(-1)}\0`) };
    const count = await this.#count(span);
    if (count === 0) return;
    if (count <= 4 * keys.length) return this.#readRange(span);

    const half = keys.length >> 1;
    await this.readKeys(keys.slice(0, half));
    await this.readKeys(keys.slice(half));
  }

  writes(): KeyChange[] {
    const creations = Array.from(this.#absent, ([key, wanted]) => ({
      key,
      wanted,
      modRevision: 0n,
      isLeased: false,
    }));
    return [...this.#updates, ...creations].sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  /** Returns infinity if the user may not read the range. */
  async #count(span: KeyRange): Promise<number> {
    try {
      return Number((await this.#read({ ...span, count_only: true })).count);
    } catch (error) {
      if (hasReason(error, "permissionDenied")) return Number.POSITIVE_INFINITY;
      throw error;
    }
  }

  async #readEach(keys: readonly string[]): Promise<void> {
    const readOne = async (key: string): Promise<void> => {
      const { kvs } = await this.#read({ key: fromBinaryKey(key) }).catch((error: unknown) => {
        throw hasReason(error, "permissionDenied") ? deniedError("read", key, this.#absent.get(key)) : error;
      });
      this.#compare(kvs);
    };

    // The first read fixes the revision.
    const aloneCount = this.#revision === 0n ? 1 : 0;
    for (const key of keys.slice(0, aloneCount)) await readOne(key);
    await Promise.all(keys.slice(aloneCount).map(readOne));
  }

  async #read(request: Partial<KeyRange> & { count_only?: boolean }) {
    const response = await this.#connection.call(range, { ...request, revision: this.#revision });
    this.#revision ||= response.header!.revision;
    return response;
  }

  async #readRange(keys: KeyRange, onOther?: OtherKeyHandler): Promise<void> {
    for await (const { kvs, revision } of readRange(this.#connection, keys, this.#revision)) {
      this.#revision = revision;
      this.#compare(kvs, onOther);
    }
  }

  #compare(kvs: readonly KeyValue[], onOther?: OtherKeyHandler): void {
    for (const kv of kvs) {
      const key = toBinaryKey(kv.key);
      const wanted = this.#absent.get(key);
      if (wanted === undefined) {
        onOther?.(key, kv);
        continue;
      }

      this.#absent.delete(key);
      this.#foundCount++;
      if (wanted.value === toBinaryKey(kv.value)) continue;
      this.#updates.push({ key, wanted, modRevision: kv.mod_revision, isLeased: kv.lease !== 0n });
    }
    this.#onProgress(this.#foundCount);
  }
}

/** Receives a key of the cluster that the file lacks. */
type OtherKeyHandler = (key: string, kv: KeyValue) => void;

const shownBytesMax = 200;

/** Returns the error for a key, with its location if it is in a file. */
export function keyError(key: string, wanted: FileKey | undefined, describe: (key: string) => string): Error {
  const problem = describe(
    key.length > shownBytesMax ? `${displayKey(key.slice(0, shownBytesMax))}...` : displayKey(key),
  );
  return wanted === undefined ? new Error(problem) : new FileError(wanted, problem);
}

export const deniedError = (verb: string, key: string, wanted: FileKey | undefined): Error =>
  keyError(key, wanted, (shown) => `permission denied: the user may not ${verb} the key ${shown}`);

async function endedLeases(connection: ClusterConnection, leases: ReadonlySet<bigint>): Promise<Set<bigint>> {
  const ended = new Set<bigint>();
  const unread = leases.values();
  const readRemaining = async (): Promise<void> => {
    for (const ID of unread) if ((await connection.call(leaseTimeToLive, { ID })).TTL < 0n) ended.add(ID);
  };
  await Promise.all(Array.from({ length: callsMax }, readRemaining));
  return ended;
}
