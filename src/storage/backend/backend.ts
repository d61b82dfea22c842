/**
 * The interface between `mvcc` and a storage engine (SQLite or memory). DESIGN.md states the contract;
 * every implementation must pass `testing/contract-suite.ts`.
 *
 * `mvcc` buffers recent changes in an overlay of memtables, serves reads from the overlay and the backend
 * together, and flushes each full memtable with `write`. Reads are synchronous and bounded by their
 * `limit`. Writes are asynchronous.
 *
 * A memtable becomes readable at any time between the call to `write` and the resolution of its promise,
 * even between two reads in one event-loop iteration. Reads at or below `position.revision` are stable.
 * `latestMetadata` and `keysOfLease` take no revision, so callers must check the overlay first for keys that
 * are being flushed.
 *
 * Reads are correct at or above the latest `compactRevision` written. Below it, versions may be missing.
 *
 * Corrupt data is never returned: the read throws BackendCorruptError.
 *
 * Keys are binary strings with one UTF-16 code unit (0..255) per byte, so they compare bytewise and can be
 * Map keys. See `lib/binary-key.ts`.
 */

import type { WireForm } from "../../codec/key-value.ts";
import type { Arena } from "../../lib/arena.ts";
import type { LeaseId, RaftIndex, Revision, Term } from "../../lib/ids.ts";
import type { BackendCorruptError, VersionId } from "./errors.ts";

/** A key as a binary string. */
export type BinaryKey = string;

/** Keys up to this length are stored as they are. Changing it changes the database format. */
export const plainKeyBytesMax = 256;

/**
 * The least space that each version of `key` needs for the key. The rest of a long key is stored at most
 * once.
 */
export const storedKeyBytes = (key: BinaryKey): number => Math.min(key.length, plainKeyBytesMax);

/** The metadata of one version of a key. */
export interface KeyMetadata {
  readonly key: BinaryKey;
  /** The revision of the writing transaction; `sub` is the index of the change within it. */
  readonly modRevision: Revision;
  readonly sub: number;
  /** 0 for a tombstone, like `version` and `lease`. */
  readonly createRevision: Revision;
  /** 1 for the put that creates the key, incremented by each later put; 0 marks a deletion (a tombstone). */
  readonly version: number;
  readonly lease: LeaseId;
}

/** A version that has a `WireForm` may compute its other properties on each access, and cannot be spread. */
export interface Version extends KeyMetadata, WireForm {
  readonly value: Uint8Array;
  /** An opaque reference to the key's previous version, for `Backend.versionAt`. Only the history has it. */
  readonly link?: number | undefined;
}

/** The length and CRC-32C that a value had when it was written. */
export interface ValueDigest {
  readonly valueBytes: number;
  readonly crc32c: number;
}

/** If `digest` is set, it stands for the value, and `value` is empty. */
export interface DigestedVersion extends Version {
  readonly digest?: ValueDigest | undefined;
  /**
   * Set by `encodedHistory`: the `link` of the key's next version. IDs are positive, and increase along the
   * history.
   */
  readonly id?: number;
}

/** The free disk space that new data always leaves for the WAL and for a compaction. */
export const headroomBytesMin = 1024 * 1024;

export interface BackendSizes {
  /** The size on disk: etcd's `dbSize`. */
  readonly totalBytes: number;
  /** The estimated size after a defragmentation: etcd's `dbSizeInUse`. */
  readonly inUseBytes: number;
  /**
   * The part of the difference that is inside partly empty pages. New data cannot use it before a
   * defragmentation.
   */
  readonly slackBytes?: number;
  /**
   * The free disk space that the backend needs in order to delete every key, in addition to
   * `headroomBytesMin`.
   */
  readonly deletionBytes?: number;
  /**
   * The free disk space beyond those two, as of the last write or sync. May be negative. Undefined without a
   * disk.
   */
  readonly spareBytes?: number;
}

/**
 * What a scan of the history returns of large values: their bytes, or only the length and CRC-32C that they
 * were written with. A verified digest is returned only once its value has been read and has passed its
 * checksum.
 */
export type HistoryContent = "values" | "digests" | "verified digests";

/** `Backend.encodedHistory` for any backend. */
export function historyToEncode(
  backend: Pick<Backend, "history" | "encodedHistory">,
  after: HistoryPosition,
  { rows, bytes }: { readonly rows: number; readonly bytes: number },
  content: HistoryContent,
): DigestedVersion[] {
  return backend.encodedHistory?.(after, rows, bytes, content) ?? backend.history(after, rows, bytes);
}

/** The key range [from, to). An undefined `to` means no upper bound. */
export interface KeySpan {
  readonly from: BinaryKey;
  readonly to: BinaryKey | undefined;
}

/** Returns the keys of `span` that a scan reaches after `key`. */
export function spanAfter({ from, to }: KeySpan, key: BinaryKey, descending: boolean): KeySpan {
  return descending ? { from, to: key } : { from: `${key}\0`, to };
}

/** A change to a metadata bucket (leases, alarms, members, users). Buckets have etcd's names. */
export interface MetaChange {
  readonly bucket: string;
  readonly key: BinaryKey;
  /** Undefined deletes the row. */
  readonly value: Uint8Array | undefined;
  /**
   * The length of `value`, if reading that encodes it. A row that is replaced before the next write is then
   * never encoded.
   */
  readonly valueBytes?: number;
}

/** The revisions and applied index that a backend has reached. */
export interface BackendPosition {
  /** The latest revision written. 1 when empty, as in etcd. */
  readonly revision: Revision;
  /** The last log entry that is fully applied; replay starts at the next one. 0 when empty. */
  readonly appliedIndex: RaftIndex;
  readonly appliedTerm: Term;
  /** Versions superseded at or before this revision are logically compacted. 0 or -1 if never compacted. */
  readonly compactRevision: Revision;
  /** Physical compaction is complete up to this revision. */
  readonly compactedRevision: Revision;
}

/**
 * Stands for the tombstones of all keys from `firstKey` to `lastKey` that are live just before change `sub`
 * of `modRevision`. They are numbered from `sub` in key order.
 */
export interface RangeTombstone {
  readonly firstKey: BinaryKey;
  readonly lastKey: BinaryKey;
  /** Unless this is `noLease`, only the keys attached to this lease are deleted. */
  readonly lease: LeaseId;
  readonly modRevision: Revision;
  readonly sub: number;
  /** The number of deleted keys, their total length, and the sum of their `storedKeyBytes`. */
  readonly count: number;
  readonly keyBytes: number;
  readonly storedKeyBytes: number;
}

/**
 * A batch of changes that is written atomically. The caller must not modify the arrays or their bytes until
 * `write` settles.
 */
export interface SealedMemtable {
  /** In order of (modRevision, sub), each newer than everything written before. */
  readonly versions: readonly Version[];
  /**
   * In the same order. The backend stores a tombstone for each of their keys, in sequence with `versions`.
   */
  readonly rangeTombstones?: readonly RangeTombstone[];
  readonly meta: readonly MetaChange[];
  readonly appliedIndex: RaftIndex;
  readonly appliedTerm: Term;
  readonly revision: Revision;
  readonly compactRevision: Revision;
  /** The versions come from another, possibly compacted, store, so a new key may start at any version. */
  readonly isImport?: boolean;
  /**
   * More import memtables follow. The imported data may be unreadable until a memtable without this flag
   * is written. If the import has started in an empty store, the next memtable may continue `revision`.
   */
  readonly importContinues?: boolean;
}

export interface ScanOptions {
  /** The revision to read at. */
  readonly atRevision: Revision;
  /** Maximum number of rows. Tombstones are never returned. */
  readonly limit: number;
  /** Scan in descending key order. */
  readonly descending?: boolean;
  /** Return empty values. */
  readonly keysOnly?: boolean;
}

export interface ScanPartOptions extends ScanOptions {
  /** Stop once the keys and values read total this many bytes. Default: no limit. */
  readonly bytes?: number;
  /** About how many rows fit into `bytes`, if known. It affects only the cost of the call. */
  readonly expectedRows?: number | undefined;
  /**
   * Maximum number of live keys, and of deleted keys, to visit, including those that do not exist at
   * `atRevision`. Bounds the duration of a call. Default: 5,000.
   */
  readonly visits?: number;
  /**
   * The backend may place values here, and may return versions with a `WireForm`, which keep a large buffer
   * alive.
   */
  readonly arena?: Arena | undefined;
  /** Only the lengths of the values are needed, so the backend may leave those in `arena` unread. */
  readonly lengthsOnly?: boolean | undefined;
  /** The backend may return a version that this rejects without its value. */
  readonly wantsValue?: ((version: KeyMetadata) => boolean) | undefined;
}

export interface ScanPart {
  readonly rows: Version[];
  /** The remainder of the span, or undefined if it is exhausted. `rows` may be empty even if keys remain. */
  readonly rest: KeySpan | undefined;
}

/** A version with the length of its value in place of the value. */
export interface VersionSize extends Omit<KeyMetadata, "createRevision"> {
  readonly valueBytes: number;
  /** For `Backend.olderSizes`. If it is 0, the key has no earlier version. */
  readonly link?: number | undefined;
}

export function sizeOfVersion({ key, modRevision, sub, version, lease, value }: Version): VersionSize {
  return { key, modRevision, sub, version, lease, valueBytes: value.length };
}

/** The version of `key` that was the latest at `revision`. */
export interface VersionReference {
  readonly key: BinaryKey;
  readonly revision: Revision;
  /** Saves the search. It must come from the key's next version. */
  readonly link?: number | undefined;
}

export interface SizesPart {
  readonly sizes: readonly VersionSize[];
  /** The remainder of the span, or undefined if it is exhausted. */
  readonly rest: KeySpan | undefined;
}

/** The position in the history just after change `sub` of `revision`. */
export interface HistoryPosition {
  readonly revision: Revision;
  readonly sub: number;
}

/** Prefetches history from disk on another thread. */
export interface HistoryPrefetcher {
  /**
   * Await this before reading the history after `position`, so that a scan does not keep blocking on disk
   * I/O. Never rejects, but may throw what that read would.
   */
  before(position: HistoryPosition): Promise<void> | undefined;
}

/** Throttles a compaction. */
export interface CompactionPace {
  /** Versions to remove between pauses. A backend may also count versions that it only scans. */
  readonly batchRows: number;
  /** Awaited between batches, but not after the last one. */
  readonly pause: () => Promise<void>;
}

export interface CompactionProgress {
  /** Versions removed by this compaction. */
  readonly removed: number;
}

/** A version whose metadata is intact and whose value is corrupt. `value` is empty. */
export interface CorruptVersion extends Version {
  readonly corruption: BackendCorruptError;
}

export type CorruptionRecord =
  | { readonly event: "detected"; readonly error: string }
  | { readonly event: "disarmed" }
  /**
   * The member has stopped to repair `error`. `boot` is the ID of its run, and up to 0.4.0 that of the host's
   * boot. Without it, the repair has failed.
   */
  | { readonly event: "attempt"; readonly boot?: string; readonly error?: string }
  /** The log entry `index` had no effect because it needed the corrupt row at `location`. */
  | { readonly event: "rejected"; readonly index: number; readonly location: string };

/** The error of the alarm that `records` leave raised, if any. */
export function storedAlarm(records: readonly CorruptionRecord[]): string | undefined {
  const last = records.findLast(({ event }) => event === "detected" || event === "disarmed");
  return last?.event === "detected" ? last.error : undefined;
}

/** Repeats an operation that failed with a `BackendCorruptError`. Rejects if it fails again. */
export type Retry = () => Promise<unknown>;

/** Durable records that stay writable when the database is not, and that are removed together with it. */
export interface CorruptionJournal {
  /** The records that existed when the backend was opened. */
  readonly records: readonly CorruptionRecord[];
  /** Resolves when the record is durable. */
  append(record: CorruptionRecord): Promise<void>;
  /**
   * Durably removes the rejections of entries after `lastIndex`, also from `records`. Call it before the
   * first `append`.
   */
  dropRejectionsAfter(lastIndex: number): Promise<void>;
}

/** The outcome of a check of an entire store. `problem` describes the first one, and may name a key. */
export type CheckResult =
  | { readonly kind: "intact" }
  /**
   * Rows or pages fail their checksums. A read detects that by itself, so the other rows can be served.
   * `version` is set if its value is the only problem. `oldestLost` is the oldest version that is its key's
   * latest, and whose value the database certainly lacks. `hasBadSectors` is set if pages fail with EIO.
   */
  | {
      readonly kind: "unreadable";
      readonly problem: string;
      readonly version?: VersionId;
      readonly oldestLost?: VersionId;
      readonly hasBadSectors?: true;
    }
  /** Intact rows contradict each other or the seal, so a read could return old data without an error. */
  | { readonly kind: "inconsistent"; readonly problem: string }
  /** The check could not be completed, for example on a full disk. That says nothing about the data. */
  | { readonly kind: "not run"; readonly problem: string };

export interface Backend {
  readonly name: string;
  /** Undefined unless the entire store was checked when it was opened. An inconsistent one does not open. */
  readonly checkAtOpen?: CheckResult | undefined;
  /** Undefined for a backend that cannot become corrupt. */
  readonly corruptionJournal?: CorruptionJournal | undefined;
  /** The path of the database, if it has one. */
  readonly file?: string;
  /**
   * Checks the entire store, off the event loop. Reads continue meanwhile, and writes wait. So
   * `suspendPacing` ends a check that has no result to confirm. Never rejects: after that, an error or
   * `close`, the result is "not run". Absent if the backend cannot become corrupt.
   */
  check?(): Promise<CheckResult>;
  /**
   * Sets the listener that receives every corruption error before it is thrown, except those of `write` and
   * `compact`, which only their callers may repeat. If corruption was already detected, the listener is
   * called at once with the latest error.
   */
  onCorruption?(listener: (error: BackendCorruptError, retry: Retry) => void): void;
  /**
   * Resolves as soon as the backend accepts no more writes, for example after a failed sync, whether a call
   * or its own maintenance has caused that. It does not resolve for `close`. Absent if that cannot happen.
   */
  readonly failed?: Promise<Error> | undefined;
  /**
   * A running total of the milliseconds that memtables have waited for write-backs and syncs. It omits CPU
   * time, pauses and background work. A sync that follows a `write` counts from the next call on. Absent
   * without a disk.
   */
  readonly commitWaitMs?: number;
  /** Makes the following reads come from the disk, as far as the runtime allows. Never rejects. */
  dropCaches?(): Promise<void>;
  /** Frees the caches and buffers in this process. */
  releaseMemory?(): void;
  /** The position that is guaranteed to be readable. */
  readonly position: BackendPosition;
  /**
   * The position that survives a power failure; never ahead of `position`. Log entries up to
   * `durable.appliedIndex` are not needed for recovery.
   */
  readonly durable: BackendPosition;
  /**
   * Increases with each read that was slow enough to have waited for the disk. A loop of reads must end its
   * step when this changes. Such a call of `scanPart`, `count`, `history` or `keysOfLease` may have returned
   * early. Absent without a disk.
   */
  readonly slowReads?: number;

  /**
   * Returns the latest version with modRevision <= atRevision, which may be a tombstone, or undefined if
   * there is none. `link` saves the search; it must come from a version of `key` after `atRevision`.
   */
  versionAt(key: BinaryKey, atRevision: Revision, link?: number): Version | undefined;
  /**
   * Returns the revision of the key's first version after `after`, which may be a tombstone, or undefined if
   * there is none. `after` must not be compacted. It may see a memtable that is being written, and reads no
   * large value.
   */
  nextChange(key: BinaryKey, after: Revision): Revision | undefined;
  /** Returns the latest version without its value. Every put of an existing key needs this read. */
  latestMetadata(key: BinaryKey): KeyMetadata | undefined;
  /**
   * Returns the keys that are live at `atRevision`, in key order. Fewer than `limit` rows means that the span
   * is exhausted. Neither deleted keys skipped nor bytes read are bounded: use `scanPart` for spans of
   * unknown size.
   */
  scan(span: KeySpan, options: ScanOptions): Version[];
  /** Scans a bounded part of the span. Pass the returned `rest` to continue. */
  scanPart(span: KeySpan, options: ScanPartOptions): ScanPart;
  /**
   * Counts the keys that are live at `atRevision`, visiting at most `limit` rows (fewer if they need costly
   * historical lookups). `next` is the key to resume at, or undefined at the end.
   */
  count(span: KeySpan, atRevision: Revision, limit: number): { count: number; next: BinaryKey | undefined };
  /**
   * Returns the latest version of each key in a bounded part of the span, in key order and including
   * tombstones. Like `latestMetadata`, it may see a memtable that is being written. Reads no large value.
   */
  latestSizes(span: KeySpan): SizesPart;
  /**
   * Returns a bounded number of a key's versions, latest first and starting with `from`. It may stop after
   * the first one at or before `compactRevision`. An empty result marks the end. Reads no large value.
   */
  olderSizes(from: VersionReference, compactRevision: Revision): VersionSize[];
  /**
   * Returns the versions strictly after `after` and up to `position.revision` or `upTo`, including
   * tombstones, in (modRevision, sub) order. Stops at `limit` rows or once keys and values total `bytes`. An
   * empty result marks the end. With `isLenient`, a corrupt value yields a `CorruptVersion`, and other
   * corruption is thrown only if no intact row precedes it.
   *
   * A version may have getters, so it cannot be spread. It may also keep the rest of the result in memory.
   */
  history(
    after: HistoryPosition,
    limit: number,
    bytes: number,
    isLenient?: boolean,
    upTo?: number,
  ): Version[];
  /**
   * Like `history`, for callers that encode the versions and then drop them: each may have a `WireForm`, and
   * keep a large buffer alive. With `digests`, large values are neither read nor verified. `historyToEncode`
   * falls back to `history`.
   */
  encodedHistory?(
    after: HistoryPosition,
    limit: number,
    bytes: number,
    content: HistoryContent,
  ): DigestedVersion[];
  /** Creates a prefetcher for a full scan of the history. Absent if the backend does not read from disk. */
  prefetchHistory?(content: HistoryContent): HistoryPrefetcher;
  /**
   * Returns the live keys attached to `lease`, in key order, strictly after `after`. May stop once the keys
   * total `bytesMax`. See `slowReads` for other short results.
   */
  keysOfLease(lease: LeaseId, after: BinaryKey | undefined, limit: number, bytesMax?: number): BinaryKey[];

  /** The rows of a bucket in key order, strictly after `after`. */
  meta(bucket: string, after: BinaryKey | undefined, limit: number): { key: BinaryKey; value: Uint8Array }[];

  /**
   * Writes a memtable and resolves when it is readable. Calls may be pipelined and run in order. After a
   * failure nothing more is written, except after a full disk (`isStoreFull`) or corruption: the caller may
   * then retry the same memtable, before any other.
   */
  write(memtable: SealedMemtable): Promise<void>;
  /** Makes everything up to the current `position` durable. */
  sync(): Promise<void>;
  /** Writes to `file`, so that its modification time becomes current. Absent without a file. */
  renewFile?(): Promise<void>;
  /**
   * Physically removes versions superseded at or before `revision`, and tombstones before it, in small
   * background transactions. A tombstone at `revision` is kept, as in etcd, because a watch may start there.
   * A memtable with this compactRevision must have been written first. Calls run sequentially; an aborted
   * or crashed compaction resumes on the next call.
   */
  compact(
    revision: Revision,
    signal?: { readonly aborted: boolean },
    pace?: CompactionPace,
  ): Promise<CompactionProgress>;
  /**
   * Returns the space of the versions that compaction has removed to the file system. With `erases`, also
   * overwrites what remains of them in the files, which rewrites most pages. Does not block reads or writes.
   */
  defragment(erases?: boolean): Promise<void>;

  /** May be a few seconds old. */
  sizes(): BackendSizes;
  /**
   * Lets all writes use the disk's full speed, including the one in progress, until the returned function is
   * called. Call while clients or a shutdown wait for the backend.
   */
  suspendPacing?(): () => void;
  /** Waits for pending writes, then closes the backend. */
  close(): Promise<void>;
}
