/**
 * A snapshot of a running store as a database file: everything at one position, sent while the store goes on.
 *
 * What stands still, and for how long: the writing of generations while the small buckets are copied (milliseconds), and
 * the removal of compacted versions until the file is sent or spooled, because both passes have to find the same history.
 */
import type { BackendPosition } from "../../backend/backend.ts";
import { planDatabase } from "../../bbolt/plan-database.ts";
import { writeDatabase } from "../../bbolt/write-database.ts";
import { EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import type { DiskFile } from "../../lib/disk.ts";
import { type ConfState, emptyConfState } from "../../lib/raft-entry.ts";
import { type DiskSteps, isPause } from "../../lib/steps.ts";
import { storedConfState } from "../../membership/conf-state-row.ts";
import type { LeaseTimesOption } from "./lease-times.ts";
import { encodeRaftData } from "./raft-data.ts";
import { type SnapshotChunks, SnapshotSpool } from "./snapshot-spool.ts";
import { bucketsAt, copyPlainBuckets, type SnapshotBackend } from "./store-buckets.ts";

/** Snapshots that may be under way at once; each keeps compacted versions from being removed. */
const snapshotsMax = 16;
/** Readers that may wait until one of them is done. */
const waitingMax = 1000;
/** A snapshot from which nobody has read for this long is given up when somebody waits for what it holds. */
const idleMsMax = 10 * 60_000;

export interface DatabaseSnapshot {
  /** What it holds: the position of the backend when it was taken. */
  readonly position: BackendPosition;
  /** Raft's configuration at that position. */
  readonly confState: ConfState;
  /** What goes with the file to another member. */
  readonly raftData: Uint8Array;
  /** Of the file. */
  readonly totalBytes: number;
  /** The file's next bytes, and pauses; done at its end. */
  readonly chunks: SnapshotChunks;
  /** Lets go of everything. To be called at the end, whichever way it ended. */
  close(): void;
}

/** Who asked for a snapshot. */
export interface SnapshotReader extends LeaseTimesOption {
  /** True when nobody waits any more. */
  isCancelled(): boolean;
  /** The snapshot is given up: there will be no more chunks. */
  onGivenUp(error: EtcdError): void;
}

export interface SnapshotMakerOptions {
  readonly backend: SnapshotBackend;
  /** Resolves when all that is applied now is in the backend; nothing more is written until it is released. */
  readonly holdWrites: () => Promise<() => void>;
  /** Resolves when no compacted versions are being removed; none are until it is released. */
  readonly holdCompaction: () => Promise<() => void>;
  readonly runSteps: <T>(
    steps: DiskSteps<T>,
    done: (value: T) => void,
    failed: (error: EtcdError) => void,
    isCancelled: () => boolean,
  ) => void;
  readonly monotonicMs: () => number;
  /** As `StoreSlots.createTemporaryFile`. */
  readonly createTemporaryFile?: ((bytes: number) => Promise<DiskFile>) | undefined;
}

export class SnapshotMaker {
  readonly #options: SnapshotMakerOptions;
  readonly #open = new Set<SnapshotHold>();
  readonly #waiting = new Set<{
    readonly reader: SnapshotReader;
    readonly turn: PromiseWithResolvers<void>;
  }>();

  #isSpooling = false;

  constructor(options: SnapshotMakerOptions) {
    this.#options = options;
  }

  /** Rejects with etcd's errors. */
  async open(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    while (this.#open.size >= snapshotsMax) await this.#turnOf(reader);
    const { monotonicMs } = this.#options;
    const hold = new SnapshotHold(reader, monotonicMs, () => {
      this.#open.delete(hold);
      this.#callNext();
    });
    this.#open.add(hold);
    try {
      return await this.#prepare(hold);
    } catch (error) {
      hold.close();
      throw error;
    }
  }

  #turnOf(reader: SnapshotReader): Promise<void> {
    if (this.#waiting.size >= waitingMax) return Promise.reject(errors.tooManyRequests());
    const turn = Promise.withResolvers<void>();
    this.#waiting.add({ reader, turn });
    return turn.promise;
  }

  #callNext(): void {
    this.#forgetCancelled();
    for (const waiter of this.#waiting) {
      this.#waiting.delete(waiter);
      waiter.turn.resolve();
      return;
    }
  }

  #forgetCancelled(): void {
    for (const waiter of this.#waiting) {
      if (!waiter.reader.isCancelled()) continue;
      this.#waiting.delete(waiter);
      waiter.turn.reject(errors.contextCanceled());
    }
  }

  /** To be called now and then: gives up snapshots that nobody reads from, if they are in somebody's way. */
  tick(nowMs: number): void {
    this.#forgetCancelled();
    const { compactRevision, compactedRevision } = this.#options.backend.position;
    if (compactedRevision >= compactRevision && this.#open.size < snapshotsMax) return;
    for (const hold of this.#open) if (nowMs - hold.usedMs > idleMsMax) hold.giveUp(errors.timeout());
  }

  /**
   * Lets a compaction proceed at the disk's pace instead of the readers': copies the rest of each prepared snapshot to a
   * temporary file. A snapshot that cannot be copied fails with Aborted. Never rejects.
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
          if (hold.isOver()) hold.close();
          else hold.giveUp(new EtcdError(GrpcCode.aborted, text));
        });
    }
    this.#isSpooling = false;
  }

  /** The server stops. */
  stop(): void {
    for (const { turn } of this.#waiting) turn.reject(errors.stopped());
    this.#waiting.clear();
    for (const hold of this.#open) hold.giveUp(errors.stopped());
  }

  async #prepare(hold: SnapshotHold): Promise<DatabaseSnapshot> {
    const { backend, holdWrites, holdCompaction } = this.#options;
    hold.keep(await holdCompaction());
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

  /** Rejects when the snapshot is closed or its reader gone: `runSteps` then tells nobody. */
  #run<T>(steps: DiskSteps<T>, hold: SnapshotHold): Promise<T> {
    return new Promise((resolve, reject) => {
      const isCancelled = () => {
        if (!hold.isOver()) return false;
        reject(errors.contextCanceled());
        return true;
      };
      this.#options.runSteps(steps, resolve, reject, isCancelled);
    });
  }
}

/** What a snapshot holds on to, from when it is asked for to its end. */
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
  /** When it was made or last read from. */
  usedMs: number;

  constructor(reader: SnapshotReader, monotonicMs: () => number, onClose: () => void) {
    this.reader = reader;
    this.#monotonicMs = monotonicMs;
    this.#onClose = onClose;
    this.usedMs = monotonicMs();
  }

  isOver(): boolean {
    return this.#closed || this.reader.isCancelled();
  }

  /** `release` is called when it ends. */
  keep(release: () => void): void {
    if (this.#closed) release();
    else this.#release = release;
  }

  /** Returns the chunks for the reader: those of `source`, and after a call of `spool` those of the temporary file. */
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

  /** Copies the unsent chunks to a file and then releases the compaction. Does nothing during the preparation or a second time. */
  async spool(
    createFile: (bytes: number) => Promise<DiskFile>,
    run: <T>(steps: DiskSteps<T>) => Promise<T>,
  ): Promise<void> {
    const source = this.#source;
    if (source === undefined) return;
    this.#source = undefined;
    this.#spool = new SnapshotSpool(await createFile(this.#unsentBytes));
    if (this.#closed) return this.#spool.close();
    await this.#spool.fill(source, run);
    this.#release?.();
    this.#release = undefined;
  }

  giveUp(error: EtcdError): void {
    this.#error = error;
    this.close();
    this.reader.onGivenUp(error);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#release?.();
    this.#spool?.close();
    this.#onClose();
  }
}
