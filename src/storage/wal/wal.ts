/**
 * The write-ahead log's interface and errors. `open.ts` opens a WAL, and DESIGN.md describes the file format.
 */

import type { EntryRun } from "../../codec/entry-record.ts";
import type { Entry, HardState, LogPosition, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { messageOf } from "../../lib/caught.ts";
import type { Clock } from "../../lib/clock.ts";
import { type Disk, errnoCodeOf, isNoSpaceError } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { LostDataError } from "../../lib/lost-data-error.ts";
import type { RecentEntries } from "./recent-entries.ts";

export interface WalOptions {
  /** The WAL directory. Created if missing. */
  readonly dir: string;
  /**
   * Segment size that triggers rotation. Defaults to 16 MiB, less than etcd's 64 MiB, because startup reads
   * the latest segments.
   */
  readonly segmentBytes?: number;
  /** False with `--unsafe-no-fsync`. Defaults to true. */
  readonly sync?: boolean;
  /**
   * The member ID and cluster ID, written to every segment and checked on open. If empty, any existing
   * metadata is accepted (see `WalContents.metadata`) and a new WAL has none.
   */
  readonly metadata: Uint8Array;
  /** Called with the duration of each durable write, for etcd_disk_wal_fsync_duration_seconds. */
  readonly onSync?: (seconds: number) => void;
  /** Called for events that operators should see, such as a repaired tail or a slow sync. */
  readonly onWarning?: (message: string, fields: Record<string, unknown>) => void;
  /**
   * Called when a write fails because the disk is full. Resolve to retry the write, or reject to fail it. By
   * default, the write fails.
   */
  readonly whenFull?: (error: WalIoError) => Promise<void>;
  /** Defaults to the real file system. */
  readonly disk?: Disk;
  readonly clock?: Clock;
  /** Returns a random 32-bit number that clients cannot predict. Defaults to the system's generator. */
  readonly random?: () => number;
}

/** The state recovered from disk. */
export interface WalContents {
  readonly metadata: Uint8Array;
  readonly hardState: HardState | undefined;
  /**
   * The latest snapshot record, if any. If its index is greater than the `from` passed to `openWal`,
   * `entries` may start after the snapshot, and the store must restore the snapshot first.
   */
  readonly snapshot: SnapshotMetadata | undefined;
  /** The consecutive entries after the `from` passed to `openWal`, excluding overwritten ones. */
  readonly entries: Entry[];
  /** Index of the last entry, or of the snapshot record if that is later. */
  readonly lastIndex: RaftIndex;
  /** 0 if nothing has been written. */
  readonly lastTerm: Term;
  /** True if the WAL was newly created. */
  readonly created: boolean;
}

/** A batch of state to persist. A crash before it is acknowledged may leave a prefix of its records. */
export interface WalBatch {
  /**
   * The first entry must follow the log's last entry or this batch's snapshot, or overwrite an existing
   * entry.
   */
  readonly entries: readonly Entry[];
  readonly hardState?: HardState | undefined;
  /**
   * Written before the entries. It replaces the log if it is past the last entry or conflicts with the entry
   * at its index.
   */
  readonly snapshot?: SnapshotMetadata | undefined;
  /** False if the batch may be acknowledged before it is durable, because only `commit` changed. */
  readonly mustSync: boolean;
}

/** Retains segments for a reader of the WAL files (live-reader.ts). */
export interface LogHold {
  /** The reader still needs the entries after this index. */
  readonly after: RaftIndex;
  /** Maximum total size of the segments retained for the reader. */
  readonly bytesMax: number;
}

/** Reads committed entries of an open WAL. */
export interface EntryCursor {
  /**
   * Returns the entries that follow `after`, up to the committed entry `last`, and the term at `after`. The
   * result has at least one entry and otherwise at most `bytesMax` bytes of data. Sequential and repeated
   * reads are cheap; any other read scans one segment. Calls must not overlap.
   * @param knownTerm The term at `after`. Without it, the read fails if a snapshot has replaced that entry.
   * @throws EntriesGoneError if the WAL no longer has the entries; WalCorruptError; WalIoError.
   */
  read(
    after: RaftIndex,
    last: LogPosition,
    bytesMax: number,
    knownTerm?: Term,
  ): Promise<{ prevTerm: Term; entries: Entry[] }>;
  /** The approximate size of the WAL after the entries that the last successful `read` returned. */
  readonly remainingBytes: number;
}

/**
 * An open WAL. Batches become durable in call order. While a write is in flight in the thread pool, later
 * batches are buffered and then written together (group commit).
 */
export interface Wal {
  /**
   * Appends a batch. `done` is called exactly once, asynchronously, when the batch is durable or, if it needs
   * no sync, when all earlier batches are.
   *
   * After an error, all later calls fail, because the on-disk state is unknown and a failed sync cannot be
   * retried. With `WalOptions.whenFull`, a full disk delays the batch instead of failing it.
   * @throws AssertionError if the batch is inconsistent with the log.
   */
  save(batch: WalBatch, done: (error?: Error) => void): void;
  /**
   * Removes, in the background, segments that contain only entries up to and including `index`. Retains the
   * latest `maxWals` segments (`--max-wals`; 0 retains all) and those needed by `holds`.
   */
  release(index: RaftIndex, maxWals: number, ...holds: LogHold[]): void;
  /** Resolves when the files of all released segments are gone. Never rejects. */
  released?(): Promise<void>;
  /** Rotates segments at `bytes` from now on, if that is less than `WalOptions.segmentBytes`. */
  limitSegments?(bytes: number): void;
  /** Frees the write buffers that are not in use. */
  releaseMemory?(): void;
  /** Opens a reader of committed entries. Undefined for a log that stores nothing. */
  openCursor?(): EntryCursor;
  /**
   * Opens a reader of the entries after `after`. If `recent` is given, it replaces any previous buffer and
   * receives a copy of each new entry. Undefined for a log that stores nothing.
   * @throws EntriesGoneError if the WAL no longer has the entries.
   */
  openReader?(after: RaftIndex, recent?: RecentEntries): Promise<WalReader>;
  /** Bytes on disk, including batches that are not written yet. */
  readonly sizeBytes: number;
  /** Waits for pending writes, then closes the files. */
  close(): Promise<void>;
}

/** Reads committed entries as encoded records. `LiveReader` documents the methods. */
export interface WalReader {
  readonly index: RaftIndex;
  read(to: LogPosition, onRun: (run: EntryRun) => void, bytesMax?: number): Promise<void>;
}

/** Corruption that is not a torn tail. The message includes the file and the byte offset. */
export class WalCorruptError extends LostDataError {
  readonly file: string;
  readonly offset: number;
  constructor(file: string, offset: number, reason: string) {
    super(`wal: ${reason} in ${file} at offset ${offset}`);
    this.name = "WalCorruptError";
    this.file = file;
    this.offset = offset;
  }
}

/** The WAL belongs to a different member or cluster. */
export class WalMetadataError extends Error {
  readonly found: Uint8Array;
  constructor(file: string, found: Uint8Array) {
    super(`wal: ${file} belongs to another member or cluster (its metadata differs)`);
    this.name = "WalMetadataError";
    this.found = found;
  }
}

/** A file operation failed. `code` is the errno name, such as ENOSPC, EROFS, EIO or EACCES. */
export class WalIoError extends Error {
  readonly operation: string;
  readonly file: string;
  readonly code: string;
  constructor(operation: string, file: string, cause: unknown) {
    const code = errnoCodeOf(cause) ?? "";
    const text = messageOf(cause);
    const description = errnoMessages[code];
    super(
      `wal: cannot ${operation} ${file}: ${description === undefined ? text : `${description} (${code})`}`,
      { cause },
    );
    this.name = "WalIoError";
    this.operation = operation;
    this.file = file;
    this.code = code;
  }

  /** True if the disk is full or a disk quota is exceeded. */
  get diskFull(): boolean {
    return isNoSpaceError(this);
  }
}

const errnoMessages: Readonly<Record<string, string>> = {
  ENOSPC: "no space left on device",
  EDQUOT: "disk quota exceeded",
  EROFS: "read-only file system",
  EIO: "input/output error",
  EACCES: "permission denied",
  EPERM: "operation not permitted",
  EFBIG: "file too large",
  EMFILE: "too many open files",
  ENOTDIR: "not a directory",
};

/** Awaits `work` and wraps any error in a WalIoError that names the operation and the file. */
export async function withIoContext<T>(operation: string, file: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (cause) {
    throw new WalIoError(operation, file, cause);
  }
}

/** `Wal.save` as a promise. */
export function saveToWal(wal: Wal, batch: WalBatch): Promise<void> {
  return new Promise((resolve, reject) => wal.save(batch, (error) => (error ? reject(error) : resolve())));
}
