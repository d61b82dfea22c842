/**
 * The interface that `mvcc` provides to `server` and `api/grpc`. DESIGN.md explains the overlay, memtables and
 * watchers.
 *
 * The module uses no clocks, files or promises. Operations that may touch many keys return `Steps` (see
 * lib/steps.ts); single-key operations are plain calls.
 */

import type {
  DeleteRangeRequest,
  DeleteRangeResponse,
  KeyValue,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from "../../codec/kv.ts";
import type { LeaseId, RaftIndex, Revision, Term } from "../../lib/ids.ts";
import type { DiskSteps, Steps } from "../../lib/steps.ts";
import type {
  BackendPosition,
  BinaryKey,
  MetaChange,
  SealedMemtable,
  Version,
} from "../../storage/backend/backend.ts";
import type { BackendCorruptError } from "../../storage/backend/errors.ts";
import type { EncodedRangeBatches } from "./read/encoded-range.ts";
import type { FindRequest, FoundKeys } from "./read/find-keys.ts";
import type { Level, LevelRequest } from "./read/level.ts";
import type { Meter } from "./read/range.ts";

/** The part of the lessor that the store needs to apply writes. */
export interface LeaseLookup {
  has(lease: LeaseId): boolean;
}

/** One change within a revision. Changes are ordered as in their transaction. */
export interface StoreEvent {
  readonly kind: "put" | "delete";
  readonly modRevision: Revision;
  /** The key as a binary string. */
  readonly binaryKey: BinaryKey;
  /** The new version. For a delete, only the key and the revision are set. */
  readonly kv: KeyValue;
  /**
   * The key-value pair at the previous revision, if the key was live then and that revision is not compacted.
   * Undefined for a put that creates its key. Looked up on first use.
   */
  readonly prevKv: KeyValue | undefined;
}

/**
 * A Range response with its header revision, which is the store's revision when the read started, not the
 * requested one.
 */
export interface RangeResult extends RangeResponse {
  readonly revision: Revision;
}

/** The result of HashKV. */
export interface RevisionHash {
  readonly hash: number;
  readonly hashRevision: Revision;
  readonly compactRevision: Revision;
  /** The store's revision when hashing started, for the response header. */
  readonly revision: Revision;
}

/** Changes in order. Contains only complete revisions. */
export interface ChangeSlice {
  /**
   * Set if the revision `upTo` is unreadable; `versions` is then empty. If only a value is corrupt, this is
   * not set and `versions` contains a `CorruptVersion`.
   */
  readonly corruption?: BackendCorruptError;
  readonly versions: readonly Version[];
  /** All changes up to and including this revision are in this slice or precede it. */
  readonly upTo: Revision;
}

/**
 * The transactional key-value store. Reads see `revision`; a write is invisible until it commits.
 *
 * Callers must follow these rules:
 * - Apply entries sequentially. Run an `apply…` method that returns Steps to completion before calling the
 *   next.
 * - A rejected entry (one that throws an EtcdError) counts as applied.
 * - Do not call `seal` between the calls for one entry.
 * - End an abandoned read with `return()`. Otherwise it pins its revision forever (see `oldestReadRevision`).
 */
export interface KeyValueStore {
  /** The current revision, which is the one that reads see. */
  readonly revision: Revision;
  /** Reads before this revision fail with ErrCompacted. -1 before the first compaction. */
  readonly compactRevision: Revision;
  /** The number of live keys at `revision`. Undefined if `countKeys` must run first. */
  readonly keyCount: number | undefined;
  /**
   * Computes `keyCount` if it is unknown.
   * @throws EtcdError ErrCompacted if a compaction expired the read.
   */
  countKeys(): Steps<void>;
  /** A transaction is paused between two steps. `seal` must wait until it finishes. */
  readonly writeInProgress: boolean;

  /** The fast path for most gets: a Range for one key with no revision, filters or sorting. */
  get(key: Uint8Array): KeyValue | undefined;
  /**
   * Evaluates a complete Range. Safe against writes and compactions between its steps.
   * @throws EtcdError ErrCompacted or ErrFutureRev.
   */
  range(request: RangeRequest): Steps<RangeResult>;
  /**
   * Yields the rows of a range in batches of at most `batchRows` rows or about `batchBytes` bytes, or
   * undefined for a pause. Used for RangeStream and for responses that are encoded as they are read. `meter`
   * receives the size of rows that must be buffered for sorting.
   */
  rangeBatches(
    request: RangeRequest,
    batchRows: number,
    batchBytes: number,
    meter?: Meter,
  ): Generator<KeyValue[] | undefined, { count: number; more: boolean; revision: Revision }, undefined>;

  /**
   * Like `rangeBatches`, but in RangeResponse wire format. The rows of large ranges are cached (see
   * `evictUnusedRows`).
   */
  encodedRange(
    request: RangeRequest,
    batchRows: number,
    batchBytes: number,
    meter?: Meter,
    isStreamed?: boolean,
  ): EncodedRangeBatches;
  /** Evicts the cached rows that were not read since the last call. Returns true if the row cache is now empty. */
  evictUnusedRows(): boolean;

  /**
   * Lists one level of the tree that a separator defines over the keys, at `revision` (0 or less: the
   * latest).
   * @throws EtcdError ErrCompacted or ErrFutureRev.
   */
  listLevel(request: LevelRequest, revision: number): Steps<Level & { readonly revision: Revision }>;

  /** Finds keys that contain a substring. */
  findKeys(request: FindRequest): Steps<FoundKeys & { readonly revision: Revision }>;

  /**
   * Returns a key's state at `revision`. Undefined if the key was not live then, or if that revision is
   * compacted or in the future. `next` saves the search: a version of the key at `revision + 1`, from `changes`.
   */
  keyValueAt(key: BinaryKey, revision: Revision, next?: Version): KeyValue | undefined;
  /**
   * Returns the changes after revision `after`, up to about `limitRows` rows or `limitBytes` bytes of values,
   * but at least one revision.
   */
  changes(after: Revision, limitRows: number, limitBytes: number): Steps<ChangeSlice>;

  /**
   * etcd's HashKV: hashes all versions up to `revision` (0 or less: the latest) that compaction would retain.
   * If `compacted` is given, it replaces the compact revision. That reproduces the hash that etcd records for
   * a compaction, which it computes relative to the previous compaction before it removes any version.
   * @throws EtcdError ErrCompacted or ErrFutureRev.
   */
  hashByRevision(revision: number, compacted?: Revision): DiskSteps<RevisionHash>;
  /** Hashes all retained versions and the rows of the given buckets. */
  hash(buckets: readonly string[]): DiskSteps<number>;

  /**
   * The oldest revision that a read, a watcher or the overlay currently needs from the backend. The backend
   * must not be physically compacted beyond it. With no reads in progress, it is the last revision of the
   * last dropped memtable.
   */
  readonly oldestReadRevision: Revision;
  /** Unpins reads below revision `before`. Each fails with ErrCompacted if it still needs a compacted revision. */
  expireReads(before: Revision): void;
  /**
   * Like `expireReads`, but only for streamed reads and for reads that have not advanced since the previous
   * call.
   */
  expireSlowReads(before: Revision): void;

  /** Applies one request as one revision. `index` and `term` are those of its log entry. */
  applyPut(request: PutRequest, index: RaftIndex, term: Term): PutResponse;
  applyDeleteRange(request: DeleteRangeRequest, index: RaftIndex, term: Term): Steps<DeleteRangeResponse>;
  /**
   * Applies a transaction. With `skipRanges` (InternalRaftRequest's skip_range_execution), ranges return no
   * rows and puts and deletes return no previous values, because only the member that responds to the client
   * needs them.
   */
  applyTxn(request: TxnRequest, index: RaftIndex, term: Term, skipRanges?: boolean): Steps<TxnResponse>;
  /**
   * Runs a read-only transaction, which needs no log entry and creates no revision. It sees one revision
   * throughout, even if writes are applied between its steps. `meter` receives the size of its rows in bytes.
   */
  readTxn(request: TxnRequest, meter?: Meter): Steps<TxnResponse>;
  /**
   * Estimates the response that a transaction would have now, and writes nothing.
   * @throws EtcdError ResourceExhausted above `txnResponseBytesMax`, as `readTxn` does; ErrCompacted; ErrFutureRev.
   */
  checkTxnResponseSize(request: TxnRequest, meter?: Meter): Steps<void>;
  /**
   * Deletes the keys attached to a lease in one revision, and returns them as binary strings. Creates no
   * revision if there are no keys.
   */
  applyLeaseRevoke(lease: LeaseId, index: RaftIndex, term: Term): Steps<readonly string[]>;
  /**
   * Sets the compact revision. The backend performs the physical compaction.
   * @throws EtcdError ErrCompacted or ErrFutureRev.
   */
  applyCompaction(revision: Revision, index: RaftIndex, term: Term): void;
  /** Raises the revision to `revision`, which must be higher, and compacts there. No key changes. */
  applyRevisionJump(revision: Revision, index: RaftIndex, term: Term): void;
  /** Writes other modules' metadata rows. They go into the same memtable as the keys of the same entry. */
  applyMeta(changes: readonly MetaChange[], index: RaftIndex, term: Term): void;
  /** Advances the applied index for an entry that has no effect on the store. */
  applyNothing(index: RaftIndex, term: Term): void;

  /** Returns the keys attached to a lease, in key order. */
  keysOfLease(lease: LeaseId): Steps<Uint8Array[]>;
  readMeta(bucket: string): Steps<Map<string, Uint8Array>>;

  /**
   * Bytes held by both overlay memtables. Above the limit, the server stops proposing until a flush
   * completes. Never 0 while there is something to seal, even if that is only an applied index or a compact
   * revision.
   */
  readonly overlayBytes: number;
  /**
   * Seals the active memtable and returns it for writing to the backend; call `dropSealed` after that
   * write. Returns undefined if nothing was applied since the last seal, if another memtable is still being
   * written, or if a transaction is in progress (`writeInProgress`; retry when it has finished).
   */
  seal(): SealedMemtable | undefined;
  dropSealed(): void;
  /** The combined position of overlay and backend. */
  readonly position: BackendPosition;
}

/** How far the revision is raised after acknowledged writes were lost. No client has seen that many. */
export const jumpRevisions = 1_000_000_000;
