/**
 * Streams a consistent snapshot of a running store as an etcd database file.
 *
 * Two things are paused. Memtable writes wait while the small buckets are copied, which takes milliseconds.
 * Physical compaction waits until the file has been sent or spooled, because both passes over the history
 * must see the same rows.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { type ConfState, emptyConfState } from "../../codec/raftpb/entry.ts";
import type { DiskFile } from "../../lib/disk.ts";
import { type DiskSteps, isPause } from "../../lib/steps.ts";
import type { BackendPosition } from "../../storage/backend/backend.ts";
import { planDatabase } from "../../storage/bbolt/plan-database.ts";
import { writeDatabase } from "../../storage/bbolt/write-database.ts";
import { storedConfState } from "../membership/conf-state-row.ts";
import type { LeaseTimesOption } from "./lease-times.ts";
import { encodeRaftData } from "./raft-data.ts";
import { type SnapshotChunks, SnapshotSpool } from "./snapshot-spool.ts";
import { bucketsAt, copyPlainBuckets, type SnapshotBackend } from "./store-buckets.ts";

/** Maximum number of open snapshots. Each one blocks physical compaction. */
const snapshotsMax = 16;
/** Maximum number of readers queued for a snapshot slot. */
const waitingMax = 1000;
/**
 * A snapshot that has not been read for this long is aborted if it blocks a compaction or all slots are in
 * use.
 */
const idleMsMax = 10 * 60_000;
/** A spooled snapshot is aborted if the spare disk space is less than this and than half of its file. */
const spareBytesMin = 64 * 1024 * 1024;

export interface DatabaseSnapshot {
  /** The backend position at which the snapshot was taken. */
  readonly position: BackendPosition;
  /** Raft's configuration at that position. */
  readonly confState: ConfState;
  /** The data of the Raft snapshot that accompanies the file to a peer. */
  readonly raftData: Uint8Array;
  /** Size of the database file. */
  readonly totalBytes: number;
  /** Yields the file in chunks, interleaved with pauses. */
  readonly chunks: SnapshotChunks;
  /** Releases the snapshot. Must be called whether or not it was read to the end. */
  close(): void;
}

/** The consumer of a snapshot. */
export interface SnapshotReader extends LeaseTimesOption {
  /** True once the consumer no longer wants the snapshot. */
  isCancelled(): boolean;
  /** Called when the leases, users and roles have been copied. The rest of a snapshot takes little memory. */
  onCopied?(): void;
  /** Called if the snapshot is aborted. No further chunks follow. */
  onAborted(error: EtcdError): void;
}

export interface SnapshotFactoryOptions {
  readonly backend: SnapshotBackend;
  /** Flushes all applied entries to the backend, then blocks writes until the returned function is called. */
  readonly holdWrites: () => Promise<() => void>;
  /**
   * Waits for a running physical compaction, then blocks further ones until the returned function is called.
   */
  readonly holdCompaction: () => Promise<() => void>;
  readonly runSteps: <T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
  ) => void;
  readonly monotonicMs: () => number;
  /** Returns the free disk space that new data may take. */
  readonly spareBytes?: () => number;
  /** As `BackendPair.createTemporaryFile`. */
  readonly createTemporaryFile?: ((bytes: number) => Promise<DiskFile>) | undefined;
}

export class SnapshotFactory {
  readonly #options: SnapshotFactoryOptions;
  readonly #open = new Set<SnapshotHold>();
  readonly #waiting = new Set<{
    readonly reader: SnapshotReader;
    readonly slot: PromiseWithResolvers<void>;
  }>();

  #isSpooling = false;

  constructor(options: SnapshotFactoryOptions) {
    this.#options = options;
  }

  /**
   * Opens a snapshot, waiting for a free slot if necessary.
   * @throws EtcdError
   */
  async open(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    while (this.#open.size >= snapshotsMax) await this.#waitForSlot(reader);
    const { monotonicMs } = this.#options;
    const hold = new SnapshotHold(reader, monotonicMs, () => {
      this.#open.delete(hold);
      this.#wakeNext();
    });
    this.#open.add(hold);
    try {
      return await this.#prepare(hold);
    } catch (error) {
      hold.close();
      throw error;
    }
  }

  #waitForSlot(reader: SnapshotReader): Promise<void> {
    if (this.#waiting.size >= waitingMax) return Promise.reject(errors.tooManyRequests());
    const slot = Promise.withResolvers<void>();
    this.#waiting.add({ reader, slot });
    return slot.promise;
  }

  #wakeNext(): void {
    this.#dropCancelled();
    for (const waiter of this.#waiting) {
      this.#waiting.delete(waiter);
      waiter.slot.resolve();
      return;
    }
  }

  #dropCancelled(): void {
    for (const waiter of this.#waiting) {
      if (!waiter.reader.isCancelled()) continue;
      this.#waiting.delete(waiter);
      waiter.slot.reject(errors.contextCanceled());
    }
  }

  /**
   * Call periodically. Aborts idle snapshots if they block a compaction or all slots are in use, and spooled
   * ones if the store needs their disk space.
   */
  tick(nowMs: number): void {
    this.#dropCancelled();
    this.#releaseDiskSpace();
    const { compactRevision, compactedRevision } = this.#options.backend.position;
    if (compactedRevision >= compactRevision && this.#open.size < snapshotsMax) return;
    for (const hold of this.#open) if (nowMs - hold.usedMs > idleMsMax) hold.abort(errors.timeout());
  }

  #releaseDiskSpace(): void {
    for (const hold of this.#open) {
      if (hold.spoolBytes === 0) continue;
      const spareBytes = this.#options.spareBytes?.() ?? Number.POSITIVE_INFINITY;
      if (spareBytes >= Math.min(spareBytesMin, hold.spoolBytes / 2)) continue;

      const text = "etclite: snapshot aborted because the disk is nearly full; free disk space and retry it";
      hold.abort(new EtcdError(GrpcCode.aborted, text));
    }
  }

  /**
   * Lets a compaction proceed at the disk's pace instead of the readers': copies the rest of each prepared
   * snapshot to a temporary file. A snapshot that cannot be copied fails with Aborted. Never rejects.
   */
  async spoolAll(): Promise<void> {
    if (this.#isSpooling) return;
    this.#isSpooling = true;
    const { createTemporaryFile = () => Promise.reject(new Error("the server has no data directory")) } =
      this.#options;
    // One at a time, so that each check of the free disk space accounts for the previous files.
    for (const hold of this.#open) {
      await hold
        .spool(createTemporaryFile, (steps) => this.#run(steps, hold))
        .catch((error: Error) => {
          const text = `etclite: snapshot aborted by a physical compaction; retry it (cannot buffer it on disk: ${error.message})`;
          if (hold.isAbandoned()) hold.close();
          else hold.abort(new EtcdError(GrpcCode.aborted, text));
        });
    }
    this.#isSpooling = false;
  }

  /** Aborts all open and queued snapshots, on shutdown. */
  stop(): void {
    for (const { slot } of this.#waiting) slot.reject(errors.stopped());
    this.#waiting.clear();
    for (const hold of this.#open) hold.abort(errors.stopped());
  }

  async #prepare(hold: SnapshotHold): Promise<DatabaseSnapshot> {
    const { backend, holdWrites, holdCompaction } = this.#options;
    hold.releaseOnClose(await holdCompaction());
    const releaseWrites = await holdWrites();
    let position: BackendPosition;
    let confState: ConfState;
    let raftData: Uint8Array;
    let buckets: ReturnType<typeof bucketsAt>;
    try {
      position = backend.position;
      confState = storedConfState(backend) ?? emptyConfState;
      const copies = await this.#run(copyPlainBuckets(backend, hold.reader), hold);
      raftData = encodeRaftData(copies);
      buckets = bucketsAt(backend, position.revision, copies);
    } finally {
      releaseWrites();
    }
    hold.reader.onCopied?.();
    const plan = await this.#run(planDatabase(buckets), hold);
    return {
      position,
      confState,
      raftData,
      totalBytes: plan.bytes,
      chunks: hold.serve(writeDatabase(buckets, plan), plan.bytes),
      close: () => hold.close(),
    };
  }

  /**
   * Rejects explicitly if the snapshot is closed or its reader has left, because `runSteps` calls neither
   * callback on cancellation.
   */
  #run<T>(steps: DiskSteps<T>, hold: SnapshotHold): Promise<T> {
    return new Promise((resolve, reject) => {
      const isCancelled = () => {
        if (!hold.isAbandoned()) return false;
        reject(errors.contextCanceled());
        return true;
      };
      this.#options.runSteps(steps, resolve, reject, isCancelled);
    });
  }
}

/** The resources that one snapshot holds, from the request until it is closed. */
class SnapshotHold {
  readonly reader: SnapshotReader;
  readonly #monotonicMs: () => number;
  readonly #onClose: () => void;
  #release: (() => void) | undefined;
  /** Set from the end of the preparation until the rest is spooled. */
  #source: SnapshotChunks | undefined;
  #spool: SnapshotSpool | undefined;
  #unsentBytes = 0;
  #closed = false;
  #error: EtcdError | undefined;
  /** When the snapshot was created or last read. */
  usedMs: number;
  /** The final size of the temporary file; 0 without one. */
  spoolBytes = 0;

  constructor(reader: SnapshotReader, monotonicMs: () => number, onClose: () => void) {
    this.reader = reader;
    this.#monotonicMs = monotonicMs;
    this.#onClose = onClose;
    this.usedMs = monotonicMs();
  }

  isAbandoned(): boolean {
    return this.#closed || this.reader.isCancelled();
  }

  /** Calls `release` when the snapshot is closed. */
  releaseOnClose(release: () => void): void {
    if (this.#closed) release();
    else this.#release = release;
  }

  /**
   * Returns the chunks for the reader: those of `source`, and after a call of `spool` those of the temporary
   * file.
   */
  serve(source: SnapshotChunks, totalBytes: number): SnapshotChunks {
    this.#source = source;
    this.#unsentBytes = totalBytes;
    return this.#chunks(source);
  }

  *#chunks(source: SnapshotChunks): SnapshotChunks {
    let spooled: SnapshotChunks | undefined;
    for (;;) {
      // The store may have been compacted since the snapshot was closed.
      if (this.#closed) throw this.#error ?? errors.contextCanceled();
      spooled ??= this.#spool?.chunks();
      const { done, value } = (spooled ?? source).next();
      if (done) return;
      this.usedMs = this.#monotonicMs();
      if (!isPause(value)) this.#unsentBytes -= value.length;
      yield value;
    }
  }

  /**
   * Copies the unsent chunks to a file and then unblocks compaction. Does nothing while the snapshot is being
   * prepared, or when called again.
   */
  async spool(
    createFile: (bytes: number) => Promise<DiskFile>,
    run: <T>(steps: DiskSteps<T>) => Promise<T>,
  ): Promise<void> {
    const source = this.#source;
    if (source === undefined) return;
    this.#source = undefined;
    this.#spool = new SnapshotSpool(await createFile(this.#unsentBytes));
    if (this.#closed) return this.#spool.close();
    this.spoolBytes = this.#unsentBytes;
    await this.#spool.fill(source, run);
    this.#release?.();
    this.#release = undefined;
  }

  abort(error: EtcdError): void {
    this.#error = error;
    this.close();
    this.reader.onAborted(error);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#release?.();
    this.#spool?.close();
    this.#onClose();
  }
}
