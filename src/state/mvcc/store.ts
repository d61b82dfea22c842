/** The MVCC store. Implements the interface in types.ts with the modules in overlay/, read/ and write/. */

import { errors } from "../../codec/errors/table.ts";
import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  TxnRequest,
  TxnResponse,
} from "../../codec/kv.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { LeaseId, RaftIndex, Revision, Term } from "../../lib/ids.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import type {
  BackendPosition,
  BinaryKey,
  MetaChange,
  SealedMemtable,
  Version,
} from "../../storage/backend/backend.ts";
import type { CacheLimits, ReadableBackend } from "./overlay/layers.ts";
import { Layers } from "./overlay/layers.ts";
import { keyBytesOf, toKeyValue } from "./overlay/memtable.ts";
import { changesAfter } from "./read/changes.ts";
import { type EncodedRangeBatches, encodedRange } from "./read/encoded-range.ts";
import { type FindRequest, type FoundKeys, findKeys } from "./read/find-keys.ts";
import { hashAll, hashByRevision } from "./read/hash.ts";
import { KeyCount } from "./read/key-count.ts";
import { leaseKeys } from "./read/lease-keys.ts";
import { type Level, type LevelRequest, readLevel } from "./read/level.ts";
import { metaRowAfter, readMeta } from "./read/meta.ts";
import { type Meter, rangeRows, readRevision, toKeyValues } from "./read/range.ts";
import type { RangeBatches } from "./read/range-batches.ts";
import { rangeInBatches } from "./read/range-batches.ts";
import { ReadPins } from "./read/read-pins.ts";
import { ReadView } from "./read/read-view.ts";
import { SharedHashes } from "./read/shared-hashes.ts";
import { oldestRevisionOf, TxnReads } from "./read/txn-reads.ts";
import type { ChangeSlice, KeyValueStore, LeaseLookup, RangeResult, RevisionHash } from "./types.ts";
import { writeDeleteRange } from "./write/apply-delete-range.ts";
import { checkPut, writePut } from "./write/apply-put.ts";
import { checkPlan, opsOf, planTxn, runPlan, runReadPlan, type TxnPlan } from "./write/apply-txn.ts";

export interface StoreOptions extends CacheLimits {
  readonly backend: ReadableBackend;
  readonly leases: LeaseLookup;
}

export class MvccStore implements KeyValueStore {
  readonly #layers: Layers;
  readonly #leases: LeaseLookup;
  readonly #pins: ReadPins;
  readonly #keyCount: KeyCount;
  readonly #hashes: SharedHashes;
  /** The applied index of the last memtable that was sealed. */
  #sealedIndex: RaftIndex;

  constructor(options: StoreOptions) {
    this.#layers = new Layers(options.backend, options);
    this.#leases = options.leases;
    this.#pins = new ReadPins(this.#layers);
    this.#hashes = new SharedHashes(this.#layers, this.#pins);
    this.#sealedIndex = this.#layers.appliedIndex;
    this.#keyCount = new KeyCount(this.#layers);
  }

  get revision(): Revision {
    return this.#layers.revision;
  }

  get compactRevision(): Revision {
    return this.#layers.compactRevision;
  }

  get keyCount(): number | undefined {
    return this.#keyCount.value;
  }

  countKeys(): Steps<void> {
    return this.#keyCount.count(this.#pins);
  }

  get writeInProgress(): boolean {
    return this.#layers.writing;
  }

  get overlayBytes(): number {
    const { active, sealed, appliedIndex } = this.#layers;
    const unsealed = appliedIndex === this.#sealedIndex ? 0 : 1;
    return active.bytes + (sealed?.bytes ?? 0) + unsealed;
  }

  get position(): BackendPosition {
    const { revision, appliedIndex, appliedTerm, compactRevision, backend } = this.#layers;
    const { compactedRevision } = backend.position;
    return { revision, appliedIndex, appliedTerm, compactRevision, compactedRevision };
  }

  get oldestReadRevision(): Revision {
    const { baseRevision } = this.#layers;
    const { oldest } = this.#pins;
    return oldest === undefined || oldest > baseRevision ? baseRevision : oldest;
  }

  /** Exposed for the watch hub, which pins the revision up to which it has delivered all events. */
  get pins(): ReadPins {
    return this.#pins;
  }

  expireReads(before: Revision): void {
    this.#pins.expire(before);
  }

  expireSlowReads(before: Revision): void {
    this.#pins.expireSlow(before);
  }

  get(key: Uint8Array): KeyValue | undefined {
    const version = this.#layers.latest(toBinaryKey(key));
    return version === undefined || version.version === 0 ? undefined : toKeyValue(version, key);
  }

  keyValueAt(key: BinaryKey, revision: Revision, next?: Version): KeyValue | undefined {
    const layers = this.#layers;
    if (revision < layers.compactRevision || revision > layers.revision) return undefined;
    const version =
      layers.replaced.take(key, revision) ?? new ReadView(layers, revision).versionAt(key, next?.link);
    if (version === undefined || version.version === 0) return undefined;
    return toKeyValue(version, keyBytesOf(version));
  }

  /** Runs a read on a pinned view at revision `requested` (0 or less: the latest), and adds the header's revision. */
  *#read<Y, T>(
    requested: number,
    start: (view: ReadView) => Generator<Y, T, undefined>,
    isStreamed = false,
  ): Generator<Y, T & { readonly revision: Revision }, undefined> {
    const { revision: current, compactRevision } = this.#layers;
    const revision = readRevision(requested, current, compactRevision);
    return { ...(yield* this.#pins.read({ revision, isStreamed }, start)), revision: current };
  }

  *range(request: RangeRequest): Steps<RangeResult> {
    const { rows, ...totals } = yield* this.#read(request.revision, (view) => rangeRows(view, request));
    return { kvs: yield* toKeyValues(request, rows), ...totals };
  }

  rangeBatches(request: RangeRequest, rows: number, bytes: number, meter?: Meter): RangeBatches {
    return this.#read(request.revision, (view) => rangeInBatches(view, request, { rows, bytes }, meter));
  }

  encodedRange(
    request: RangeRequest,
    rows: number,
    bytes: number,
    meter?: Meter,
    isStreamed = false,
  ): EncodedRangeBatches {
    const start = (view: ReadView) => encodedRange(view, request, { rows, bytes }, meter, isStreamed);
    return this.#read(request.revision, start, isStreamed);
  }

  /** The size of the row cache in bytes. */
  get rowBytes(): number {
    return this.#layers.rows.bytes;
  }

  /** Makes later point reads consult the backend again. */
  dropCaches(): void {
    this.#layers.dropCaches();
  }

  evictUnusedRows(): boolean {
    return this.#layers.rows.evictUnused();
  }

  listLevel(request: LevelRequest, revision: number): Steps<Level & { readonly revision: Revision }> {
    return this.#read(revision, (view) => readLevel(view, request));
  }

  findKeys(request: FindRequest): Steps<FoundKeys & { readonly revision: Revision }> {
    return this.#read(0, (view) => findKeys(view, request));
  }

  readTxn(request: TxnRequest, meter?: Meter): Steps<TxnResponse> {
    return this.#evaluateTxn(request, meter, (view, plan, reads, compacted) => {
      checkPlan(view, compacted, this.#leases, plan);
      return runReadPlan(view, plan, reads);
    });
  }

  checkTxnResponseSize(request: TxnRequest, meter?: Meter): Steps<void> {
    return this.#evaluateTxn(request, meter, (view, plan, reads) => reads.estimate(view, opsOf(plan)));
  }

  /** Chooses a transaction's branches at the current revision, and passes them to `read`. */
  *#evaluateTxn<T>(
    request: TxnRequest,
    meter: Meter | undefined,
    read: (view: ReadView, plan: TxnPlan, reads: TxnReads, compacted: Revision) => Steps<T>,
  ): Steps<T> {
    const { revision, compactRevision } = this.#layers;
    const oldest = oldestRevisionOf(request, revision, compactRevision);
    return yield* this.#pins.read({ revision, oldest }, function* (view) {
      const plan = yield* planTxn(view, request);
      return yield* read(view, plan, TxnReads.rejecting(compactRevision, meter), compactRevision);
    });
  }

  changes(after: Revision, limitRows: number, limitBytes: number): Steps<ChangeSlice> {
    return changesAfter(this.#layers, after, { rows: limitRows, bytes: limitBytes });
  }

  hashByRevision(revision: number, compacted?: Revision): DiskSteps<RevisionHash> {
    if (compacted === undefined) return this.#hashes.hash(revision);
    return hashByRevision(this.#layers, this.#pins, revision, compacted);
  }

  *hash(buckets: readonly string[]): DiskSteps<number> {
    return yield* hashAll(this.#layers, this.#hashes.hash(this.revision), buckets);
  }

  applyPut(request: PutRequest, index: RaftIndex, term: Term): PutResponse {
    const layers = this.#layers;
    layers.begin(index);
    let response: PutResponse;
    try {
      checkPut(layers, this.#leases, request);
      response = writePut(layers, request);
    } catch (error) {
      layers.cancel(index, term, error);
      throw error;
    }
    layers.commit(index, term);
    return response;
  }

  applyDeleteRange(request: DeleteRangeRequest, index: RaftIndex, term: Term): Steps<DeleteRangeResponse> {
    return this.#write(index, term, () => writeDeleteRange(this.#layers, request));
  }

  applyTxn(request: TxnRequest, index: RaftIndex, term: Term, skipRanges = false): Steps<TxnResponse> {
    return this.#write(index, term, () => this.#writeTxn(request, skipRanges));
  }

  *#writeTxn(request: TxnRequest, skipRanges: boolean): Steps<TxnResponse> {
    const layers = this.#layers;
    const before = new ReadView(layers, layers.revision);
    const plan = yield* planTxn(before, request);
    checkPlan(before, layers.compactRevision, this.#leases, plan);
    const response = yield* runPlan(layers, plan, skipRanges);
    return { ...response, revision: layers.writeRevision };
  }

  applyLeaseRevoke(lease: LeaseId, index: RaftIndex, term: Term): Steps<readonly string[]> {
    return this.#write(index, term, () => this.#removeLeaseKeys(lease));
  }

  *#removeLeaseKeys(lease: LeaseId): Steps<readonly string[]> {
    const layers = this.#layers;
    const keys = yield* leaseKeys(new ReadView(layers, layers.revision), lease);
    for (let i = 0; i < keys.length; i++) {
      // Verify the key's row now, so that corruption fails this entry instead of the write of the entire
      // memtable.
      layers.metadataWritten(keys[i]!);
      layers.remove(keys[i]!, fromBinaryKey(keys[i]!));
      if (i % 256 === 255) yield;
    }
    return keys;
  }

  /** Drives one transaction from begin to commit. */
  *#write<T>(index: RaftIndex, term: Term, start: () => Steps<T>): Steps<T> {
    const layers = this.#layers;
    layers.begin(index);
    let isFinished = false;
    let failure: unknown;
    try {
      const result = yield* start();
      isFinished = true;
      return result;
    } catch (error) {
      failure = error;
      throw error;
    } finally {
      // The caller may also abandon the generator with `return()`.
      if (isFinished) layers.commit(index, term);
      else layers.cancel(index, term, failure);
    }
  }

  applyCompaction(revision: Revision, index: RaftIndex, term: Term): void {
    const layers = this.#layers;
    this.applyNothing(index, term);
    if (revision <= layers.compactRevision) throw errors.compacted();
    if (revision > layers.revision) throw errors.futureRev();
    layers.compactRevision = revision;
  }

  applyRevisionJump(revision: Revision, index: RaftIndex, term: Term): void {
    this.#layers.revision = revision;
    this.applyCompaction(revision, index, term);
  }

  applyMeta(changes: readonly MetaChange[], index: RaftIndex, term: Term): void {
    this.applyNothing(index, term);
    for (const change of changes) this.#layers.active.setMeta(change);
  }

  applyNothing(index: RaftIndex, term: Term): void {
    this.#layers.begin(index);
    this.#layers.commit(index, term);
  }

  *keysOfLease(lease: LeaseId): Steps<Uint8Array[]> {
    const layers = this.#layers;
    const keys = yield* leaseKeys(new ReadView(layers, layers.revision), lease);
    const bytes: Uint8Array[] = [];
    for (const key of keys) {
      bytes.push(fromBinaryKey(key));
      if (bytes.length % 1024 === 0) yield;
    }
    return bytes;
  }

  readMeta(bucket: string): Steps<Map<string, Uint8Array>> {
    return readMeta(this.#layers, bucket);
  }

  /** Returns the first row of a bucket after a key. */
  metaRowAfter(bucket: string, after: BinaryKey): { key: BinaryKey; value: Uint8Array } | undefined {
    return metaRowAfter(this.#layers, bucket, after);
  }

  /**
   * Writes a member-local metadata row that does not come from the log. It is flushed with the active
   * memtable.
   */
  setLocalMeta(change: MetaChange): void {
    this.#layers.active.setMeta(change);
  }

  seal(): SealedMemtable | undefined {
    const layers = this.#layers;
    const { appliedIndex, appliedTerm, revision, compactRevision } = layers;
    if (layers.writing || layers.sealed !== undefined || appliedIndex === this.#sealedIndex) return undefined;
    this.#sealedIndex = appliedIndex;
    const keyCount = this.#keyCount.row();
    if (keyCount) layers.active.setMeta(keyCount);
    return layers.seal().toSealed({
      appliedIndex,
      appliedTerm,
      revision,
      // Backends represent "never compacted" as 0.
      compactRevision: Math.max(compactRevision, 0) as Revision,
    });
  }

  dropSealed(): void {
    this.#layers.dropSealed();
  }
}
