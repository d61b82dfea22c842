/**
 * The external storage of a shared log. postgres/ implements it, and the simulation has another
 * implementation. See DESIGN.md.
 */

import type { LogPosition } from "../../codec/raftpb/entry.ts";
import type { ClusterId, RaftIndex, Term } from "../../lib/ids.ts";

/** Consecutive entries of one term: the unit in which the log is appended, read and trimmed. */
export interface LogRecord {
  readonly firstIndex: RaftIndex;
  readonly lastIndex: RaftIndex;
  readonly term: Term;
  /** Opaque to the store. About 1 MiB at most, unless it holds a single larger entry. */
  readonly data: Uint8Array;
}

/**
 * What has happened to the log since it was last settled. A "restore" has put back an earlier copy. After a
 * "promotion", another server holds the log, with or without its latest entries. A "rewrite" has stored the
 * rows again, either for maintenance or from an earlier copy.
 */
export type Move = "restore" | "promotion" | "rewrite";

export interface LogTail {
  readonly end: LogPosition;
  readonly move: Move | undefined;
  /** Unix time on the store's clock. */
  readonly nowMs: number;
}

export interface LogRead {
  /** The cluster to which the log belongs now. It differs if someone has replaced the log. */
  readonly clusterId: ClusterId;
  /**
   * Consecutive durable records. The first one holds the requested index; if the log ends before that index,
   * it is the last record. Empty only if the requested index has been trimmed.
   */
  readonly records: readonly LogRecord[];
  /** The log's last entry. It covers every append that was acknowledged before the call. */
  readonly end: LogPosition;
  /**
   * Changes with each read by a leader. It shows a process that the leader cannot reach that the leader is
   * alive.
   */
  readonly pulse: string;
  /** Set as far as the store can recognize a move. */
  readonly move: Move | undefined;
}

/** A snapshot to store: the state at `position`. */
export interface NewSnapshot {
  readonly position: LogPosition;
  /**
   * At least one part, each opaque to the store and about 1 MiB at most. An error from it is passed through.
   */
  readonly parts: AsyncIterable<Uint8Array>;
}

export interface StoredSnapshot {
  /** Differs between two uploads of the same position. */
  readonly id: string;
  /** Whether `reportCorruption` has named it. */
  readonly isSuspect: boolean;
  readonly position: LogPosition;
  /** The total size of its parts. */
  readonly bytes: number;
  /** Time since it was published, on the store's clock. */
  readonly ageMs: number;
  /** Yields the parts in order. Throws CorruptLogError if one is missing, as it also is after a trim. */
  parts(skipped?: number): AsyncIterable<Uint8Array>;
}

export interface LogSummary {
  readonly clusterId: ClusterId;
  /** Newest first, and the suspect ones last. */
  readonly snapshots: readonly StoredSnapshot[];
  /**
   * Approximate storage of the records that follow the newest snapshot, or of all records if there is none.
   */
  readonly bytesAfterSnapshot: number;
}

/**
 * One connection to the store. Calls may overlap; the store then runs their statements one at a time, in
 * order. Every method fails once the store has been silent for a bounded time, and rejects with
 * LogStoreError. After a rejection the outcome of a write is unknown: it may even take effect later. The next
 * call reconnects.
 */
export interface LogStore {
  /** Identifies the store in messages. Contains no password. */
  readonly displayName: string;
  /** Grows while a response arrives. */
  readonly receivedBytes: number;

  /**
   * Resolves to undefined if no log exists. Changes nothing.
   * @throws LogStoreError, permanent, if the location holds foreign data or another format, or if privileges
   * are missing.
   */
  inspect(): Promise<LogSummary | undefined>;

  /**
   * Atomically creates the log with its first record and, optionally, a snapshot at that record's last index.
   * Resolves to false, and changes nothing, if a log exists already. Several processes may try at the same
   * time.
   */
  create(clusterId: ClusterId, first: LogRecord, snapshot?: NewSnapshot): Promise<boolean>;

  /**
   * Appends `record` if the log ends at `record.firstIndex - 1` in `previousTerm`. True: the record is
   * durable. False: this call did not append it.
   */
  append(record: LogRecord, previousTerm: Term): Promise<boolean>;

  /**
   * Reads from `index`, which is at least 1, and stops after the record that reaches `bytesMax`, or after
   * 1,000 records or more. With `omitsKnown`, a record that ends at or before `index` has empty data and does
   * not count towards `bytesMax`.
   */
  read(index: RaftIndex, bytesMax: number, omitsKnown?: boolean, isLeader?: boolean): Promise<LogRead>;

  /**
   * Atomically clears the log's move and appends the record that the last call of `decide` returns, if any.
   */
  settle(decide: (tail: LogTail) => LogRecord | undefined): Promise<void>;

  /**
   * Uploads and publishes a snapshot. Resolves to false, without publishing it, unless all parts are stored,
   * the log has that term at that index, and it has no snapshot at that index or a suspect one.
   */
  putSnapshot(snapshot: NewSnapshot): Promise<boolean>;

  /**
   * Deletes the records before the one that holds the index of the second-newest snapshot, oldest first, and
   * then the snapshots and unpublished parts below that index. Suspect snapshots do not count, and are
   * deleted once two newer ones exist.
   */
  trim(): Promise<void>;

  /** Records that the snapshot at `index`, or else the record that holds it, is corrupt. Deletes nothing. */
  reportCorruption(index: RaftIndex): Promise<void>;

  /** Whether corruption was reported that no later snapshot bypasses. */
  needsSnapshot(): Promise<boolean>;

  /** Closes the connection and rejects pending and later calls. Never rejects. */
  close(): Promise<void>;
}

/**
 * How many times the usual silence is tolerated after a request of this size. Socket buffers hide the
 * progress of an upload, and a link of 1 Mbit/s carries 128 KiB in the default election timeout.
 */
export const silenceFactor = (requestBytes: number): number => 1 + Math.floor(requestBytes / (128 * 1024));

/** Reads for a caller that has all entries up to `after`, which may be 0. */
export const readAfter = (
  store: LogStore,
  after: RaftIndex,
  bytesMax: number,
  isLeader = false,
): Promise<LogRead> => store.read(Math.max(after, 1) as RaftIndex, bytesMax, after > 0, isLeader);

/** The message names the store, the problem and, where there is one, the remedy. It contains no password. */
export class LogStoreError extends Error {
  /** True if a retry cannot succeed until an operator acts, as with a wrong password. False for an outage. */
  readonly isPermanent: boolean;

  constructor(message: string, options: ErrorOptions & { readonly isPermanent: boolean }) {
    super(message, options);
    this.isPermanent = options.isPermanent;
  }
}

/**
 * A record or a part of a snapshot is missing or corrupt. `index` is the record's first or the snapshot's.
 */
export class CorruptLogError extends LogStoreError {
  readonly index: RaftIndex;

  constructor(message: string, index: RaftIndex) {
    super(message, { isPermanent: true });
    this.index = index;
  }
}
