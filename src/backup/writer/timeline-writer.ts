/**
 * Decides what a leader uploads to the backup, and when: log entries as they are applied, and periodic
 * snapshots in the background.
 *
 * A restore needs a *chain*: a snapshot, and every entry after it. It yields a *recovery point*, which is a
 * log index with its revision and time. The files go into a *timeline*, a directory that only this writer
 * uses. A chain can span several timelines:
 *
 *     earlier leader's timeline: snapshot at 100, entries 101-140
 *     this writer's timeline:                                      entries 141-150, 151-170 ◄── `#sent`
 *
 * One writer can fill several timelines in turn: `#timeline.close()` requests the next, and `#rotateIfDue`
 * switches once that is safe.
 *
 * Nothing is uploaded before `#timeline` has announced it in the member's position, and that announcement
 * has waited until it is released (announcements.ts).
 *
 * The owner, `BackupWriter`, runs this loop, so `sendEntries` and `snapshotIfDue` never run at once:
 *
 *     writer = await TimelineWriter.start(...)     when the member becomes the leader
 *     repeat at least once per second, and after each release:
 *       await writer.sendEntries(waitMs)
 *       await writer.snapshotIfDue()
 *     writer.stop()                                when it no longer is
 *
 * If a call throws, the owner logs the error, counts it, backs off and continues the loop. Only if `isEnded`
 * is set does it start a new writer. Two things can happen between or during those calls: a snapshot's upload
 * settles, and `monitor`, which reads the chain's files back, calls `#onBroken`.
 */

import type { RaftIndex, Revision } from "../../lib/ids.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import { formatName, type RecoveryPoint } from "../names.ts";
import type { LogSource, SnapshotFile } from "../read-files.ts";
import { type BrokenChain, ChainMonitor, type LatestChain, type MonitorContext } from "./chain-monitor.ts";
import { CurrentTimeline, type TimelineContext } from "./current-timeline.ts";
import type { FoundParent } from "./find-parent.ts";
import { EntriesGatherer } from "./gather-entries.ts";
import type { RecoveryPointIndex } from "./recovery-points.ts";
import type { AppliedPoint } from "./recovery-points-file.ts";
import { contentBytes, snapshotContent } from "./snapshot-content.ts";
import { SnapshotSchedule } from "./snapshot-schedule.ts";
import { FileGoneError } from "./upload.ts";

/**
 * Number of entries uploaded along with the first snapshot. They almost always include a request. See
 * `#fingerprintFile`.
 */
const fingerprintEntries = 16;
/** Members' clocks may differ slightly. A time label that is further in the future gives no usable age. */
const clockSkewMsMax = 60_000;

export interface WriterContext extends MonitorContext, TimelineContext {
  /** When this member applied which index. Entries files take their time labels from it. */
  readonly points: RecoveryPointIndex;
  /** Called when many entries are waiting to be read from the log. */
  readonly onBacklog: () => void;
}

/**
 * Whether the uploaded entries can be restored. Entries are uploaded in every state.
 *
 *     awaiting first snapshot ──snapshot uploaded──► intact ──`#onBroken`──► broken
 *                                                      ▲──────snapshot uploaded─┘
 */
type ChainState =
  | { readonly state: "awaiting first snapshot" }
  | {
      readonly state: "intact";
      readonly snapshot: SnapshotFile;
      /**
       * The earlier timelines that have entries after the snapshot. The rest of the chain is in `#timeline`.
       */
      readonly earlier: readonly LogSource[];
      /** The first index of the first entries file that the chain may need. */
      readonly startIndex: number;
    }
  /** A file is corrupt or missing. `restorable` is the last recovery point before it. */
  | { readonly state: "broken"; readonly restorable: RecoveryPoint | undefined };

/**
 *     gathering ──file released──► sending ──uploaded──► gathering
 *         └─────► ended ◄─────────────┘
 */
type EntriesState =
  | { readonly state: "gathering" }
  /** The file is being uploaded, or must be retried. */
  | { readonly state: "sending"; readonly file: EntriesFile }
  /** The log cannot be read further, or an uploaded file is gone. Only a new writer can continue. */
  | { readonly state: "ended" };

/**
 * The latest snapshot that this writer has started. `index` is the last entry that it contains.
 *
 *     none ──due──► uploading ──► uploaded ──due──► uploading ...
 *                       └───────► failed ──error thrown──► awaiting retry ──due──► uploading ...
 */
type SnapshotState =
  | { readonly state: "none"; readonly index: 0 }
  | {
      readonly state: "uploading";
      readonly index: RaftIndex;
      readonly isRetry: boolean;
      readonly done: Promise<void>;
    }
  | { readonly state: "uploaded"; readonly index: RaftIndex }
  /** `snapshotIfDue` throws the error once, and so moves on to "awaiting retry". */
  | { readonly state: "failed"; readonly index: RaftIndex; readonly error: unknown }
  | { readonly state: "awaiting retry"; readonly index: RaftIndex };

/** The end of the uploaded entries, after which the next entries file starts. */
interface Sent {
  readonly point: RecoveryPoint;
  /** The last entries file that this writer has uploaded. Each upload first checks that it still exists. */
  readonly fileName?: string;
}

export class TimelineWriter {
  readonly monitor: ChainMonitor;
  readonly #context: WriterContext;
  readonly #stop = new AbortController();
  /** Makes a snapshot due at once, until `taken` postpones it by `--backup-snapshot-interval`. */
  readonly #schedule: SnapshotSchedule;
  #timeline: CurrentTimeline;
  #chain: ChainState = { state: "awaiting first snapshot" };
  #entries: EntriesState = { state: "gathering" };
  #snapshot: SnapshotState = { state: "none", index: 0 };
  #sent: Sent = { point: { index: 0 as RaftIndex, revision: 0 as Revision, atMs: 0 } };
  /** Reads the log after `#sent` into the next entries file. Opened on first use. */
  #gatherer: EntriesGatherer | undefined;
  /** The `#fingerprintFile`, until it is released. */
  #fingerprint: EntriesFile | undefined;

  private constructor(context: WriterContext, found: FoundParent | undefined) {
    // These go into the timeline's metadata. If it starts with a snapshot of its own, entries may be missing
    // after its parent.
    const { parent, grandparent, start } = found ?? {};
    const followsGap = start?.kind === "new snapshot";

    this.#context = context;
    this.#schedule = new SnapshotSchedule(context.deps.settings.snapshotIntervalMs);
    this.#timeline = new CurrentTimeline(context, this.#stop.signal, { parent, grandparent, followsGap });
    this.monitor = new ChainMonitor(context, this.#stop.signal, (broken) => this.#onBroken(broken));
  }

  /**
   * Extends the chain of an earlier leader if that is intact, and this member's log reaches back to its end.
   * Otherwise starts with a snapshot, and resolves when that is announced.
   * @param found The end of this cluster's history in the target, and which of the two applies. Undefined if
   * there is no such history.
   */
  static async start(context: WriterContext, found: FoundParent | undefined): Promise<TimelineWriter> {
    const writer = new TimelineWriter(context, found);

    const start = found?.start;
    if (start?.kind === "extend chain") writer.#extendChain(start.chain, start.hasOtherEncryptionKey);
    else await writer.#startWithSnapshot();
    return writer;
  }

  #extendChain({ snapshot, sources, to }: LatestChain, hasOtherEncryptionKey: boolean): void {
    // The snapshot precedes this writer, so the chain needs all of its files.
    this.#chain = { state: "intact", snapshot, earlier: sources, startIndex: 0 };
    this.#sent = { point: to };

    // After a change of the key, a snapshot stays due, so that the latest recovery point soon needs only the
    // new key.
    if (hasOtherEncryptionKey) return;

    const { clock } = this.#context.deps;
    const ageMs = clock.wallMs() - snapshot.atMs;
    const isAgeKnown = ageMs > -clockSkewMsMax;
    if (isAgeKnown) this.#schedule.taken(clock.monotonicMs() - Math.max(0, ageMs));
  }

  async #startWithSnapshot(): Promise<void> {
    const point = await this.#startSnapshot();
    this.#sent = { point };
    this.#fingerprint = await this.#fingerprintFile(point);
  }

  async #sendFingerprintIfReleased(): Promise<void> {
    const file = this.#fingerprint;
    if (file === undefined || file.index > this.#timeline.announcements.releasedIndex) return;

    // If the upload fails, the next entries file provides the fingerprint.
    this.#fingerprint = undefined;
    await this.#sendFile(file).catch(() => {});
  }

  /**
   * Returns the last entries up to `point`. No restore needs them, but they are the history's *fingerprint*:
   * the next leader recognizes its cluster's history by finding the last uploaded request in its own log, and
   * an idle cluster would upload none.
   */
  async #fingerprintFile(point: AppliedPoint): Promise<EntriesFile | undefined> {
    const { log, server } = this.#context.deps;

    // The log of a restored cluster starts shortly before its first snapshot.
    for (let count = Math.min(fingerprintEntries, point.index); count >= 1; count--) {
      const writer = new EntriesWriter();
      try {
        const reader = await log.readCommitted((point.index - count) as RaftIndex);
        await reader.read(point, (run) => writer.addRun(run, server.isRejected));
        writer.addRecoveryPoint(point);
        return writer.finish();
      } catch {
        // The log does not reach back that far.
      }
    }
    return undefined;
  }

  /** Aborts uploads and checks. */
  stop(): void {
    this.#stop.abort(new Error("this member no longer writes the backup"));
    this.#gatherer?.releaseMemory();

    // A waiting snapshot ends, and closes its transaction.
    this.skipLead();
  }

  /** Lets what has been announced so far be uploaded at once. */
  skipLead(): void {
    this.#timeline.announcements.releaseAll();
  }

  // The chain.

  /** Undefined while the uploaded entries cannot be restored. */
  get chain(): LatestChain | undefined {
    if (this.#chain.state !== "intact") return undefined;

    const { snapshot, earlier, startIndex } = this.#chain;
    const { point } = this.#sent;
    const own = { timeline: this.#timeline.id, startIndex, through: point.index };
    const to = snapshot.index > point.index ? snapshot : point;
    return { snapshot, sources: [...earlier, own], to };
  }

  /** The latest recovery point that is known to be restorable. */
  get restorable(): RecoveryPoint | undefined {
    return this.#chain.state === "broken" ? this.#chain.restorable : this.chain?.to;
  }

  #onBroken({ snapshot, reason, restorable }: BrokenChain): void {
    const isCurrentChain = snapshot === this.chain?.snapshot;
    if (!isCurrentChain) return;

    const { clock, logger, metrics, target } = this.#context.deps;
    logger.warn("the latest recovery point cannot be restored; taking a new snapshot", {
      target: target.location,
      error: reason,
    });
    metrics.failures.inc();

    this.#chain = { state: "broken", restorable };
    this.#schedule.replace(clock.monotonicMs());

    // The bad file may be this timeline's metadata.
    this.#timeline.close();
  }

  // Entries.

  /** The index up to which entries are uploaded or covered by the first snapshot. */
  get sentIndex(): RaftIndex {
    return this.#sent.point.index;
  }

  /** Whether this writer can upload no more entries. */
  get isEnded(): boolean {
    return this.#entries.state === "ended";
  }

  /**
   * Uploads the released entries. Announces later ones if they fill a file, or when the oldest has waited
   * for `waitMs`.
   * @param overdueIndex The entries up to this index wait neither for that nor for their release.
   * @throws the error of the target or the log. The call may be repeated, unless `isEnded` is true.
   */
  async sendEntries(waitMs: number, overdueIndex = 0): Promise<void> {
    const { deps, points } = this.#context;

    // No snapshot starts during this loop, so under steady writes it must reach a file that is not due.
    for (;;) {
      this.#rotateIfDue();
      const entries = this.#entries;
      const file = entries.state === "sending" ? entries.file : await this.#nextFile(waitMs, overdueIndex);
      await this.#sendFingerprintIfReleased();
      if (file === undefined) return;

      this.#entries = { state: "sending", file };
      await this.#sendFile(file);
      this.#entries = { state: "gathering" };

      deps.metrics.entries.inc(file.index - file.firstIndex + 1);
      points.discardThrough(file.index);
    }
  }

  /** Returns undefined if no file is released. */
  async #nextFile(waitMs: number, overdueIndex: number): Promise<EntriesFile | undefined> {
    const { announcements } = this.#timeline;
    const gatherer = await this.#gather();

    const isOverdue = this.sentIndex < overdueIndex;
    if (this.#isAnnouncementDue(gatherer, isOverdue ? 0 : waitMs)) await this.#announce();
    if (isOverdue) this.skipLead();

    const { lastIndex = Number.POSITIVE_INFINITY } = gatherer;
    return lastIndex <= announcements.releasedIndex ? gatherer.take() : undefined;
  }

  async #gather(): Promise<EntriesGatherer> {
    const { deps, points, onBacklog } = this.#context;
    try {
      if (this.#gatherer === undefined) {
        const reader = await deps.log.readCommitted(this.sentIndex, { onBacklog });
        this.#gatherer = new EntriesGatherer(reader, this.#sent.point, points, deps.server.isRejected);
      }
      await this.#gatherer.gather(this.#timeline.announcements.limitAfter(this.sentIndex));
      return this.#gatherer;
    } catch (error) {
      this.#entries = { state: "ended" };
      throw error;
    }
  }

  #isAnnouncementDue({ isFull }: EntriesGatherer, waitMs: number): boolean {
    const { deps, points } = this.#context;
    const { announcements } = this.#timeline;

    const oldest = points.after(Math.max(this.sentIndex, announcements.index));
    if (oldest === undefined) return false;

    // The next part of a backlog waits while the previous one is uploaded.
    if (isFull && !announcements.isWaiting) return true;

    // Entries from before a restart are due immediately.
    const { recordedMs = Number.NEGATIVE_INFINITY } = oldest;
    return deps.clock.monotonicMs() - recordedMs >= waitMs;
  }

  /** Announces all entries so far, so that a backlog of many files waits only once. */
  #announce(): Promise<void> {
    return this.#timeline.announce(this.#context.points.latest!.index);
  }

  async #sendFile(file: EntriesFile): Promise<void> {
    const { index, revision, atMs } = file;
    try {
      const fileName = await this.#timeline.addEntries(file, this.#sent.fileName);
      this.#sent = { point: { index, revision, atMs }, fileName };
    } catch (error) {
      if (error instanceof FileGoneError) this.#entries = { state: "ended" };
      throw error;
    }
  }

  // Snapshots.

  /** Whether the chain has broken or a snapshot has failed, and no snapshot has been uploaded since. */
  get lacksSnapshot(): boolean {
    return this.#chain.state === "broken" || this.#hasSnapshotFailed;
  }

  get #hasSnapshotFailed(): boolean {
    const snapshot = this.#snapshot;
    if (snapshot.state === "uploading") return snapshot.isRetry;
    return snapshot.state === "failed" || snapshot.state === "awaiting retry";
  }

  /** Whether the latest snapshot contains entries that are not uploaded yet. */
  get #isSnapshotAhead(): boolean {
    return this.#snapshot.index > this.sentIndex;
  }

  /** Resolves when no snapshot is being uploaded. */
  async snapshotSettled(): Promise<void> {
    if (this.#snapshot.state === "uploading") await this.#snapshot.done;
  }

  /** Starts a snapshot in the background if one is due. @throws the error of the previous snapshot, once. */
  async snapshotIfDue(): Promise<void> {
    const previous = this.#snapshot;
    if (previous.state === "failed") {
      this.#snapshot = { state: "awaiting retry", index: previous.index };
      throw previous.error;
    }

    // A snapshot that the monitor has read back ends the backoff between replacements of broken chains.
    const usable = this.chain?.snapshot;
    const isVerified = usable !== undefined && usable === this.monitor.verified;
    if (isVerified) this.#schedule.verified();

    const { clock, server } = this.#context.deps;
    const isUnchanged = usable?.revision === server.applied.revision;
    const isDue = this.#schedule.isDue(clock.monotonicMs(), isUnchanged);
    if (!isDue || previous.state === "uploading") return;

    this.#rotateIfDue();
    await this.#startSnapshot();
  }

  /** Resolves to the snapshot's recovery point, and uploads it in the background. */
  async #startSnapshot(): Promise<AppliedPoint> {
    const { deps, points } = this.#context;
    const { server, clock, metrics } = deps;

    // Write the metadata first: the target may be unreachable, and opening a snapshot reads the entire store.
    await this.#timeline.open();

    const abandoned = new AbortController();
    const signal = AbortSignal.any([this.#stop.signal, abandoned.signal]);
    const snapshot = await server.openSnapshot({
      isCancelled: () => signal.aborted,
      onAborted: (error) => abandoned.abort(error),
    });

    const { appliedIndex: index, appliedTerm: term, revision } = snapshot.position;
    const point = { index, term, revision, atMs: clock.wallMs() };
    const parsed = { kind: "snapshot", timeline: this.#timeline.id, ...point } as const;
    const file = { ...parsed, name: formatName(parsed), bytes: contentBytes(snapshot) };
    const startIndex = this.sentIndex + 1;
    const takenMs = clock.monotonicMs();

    // Until the entries reach the snapshot, the backup has a gap before it. So they share its announcement,
    // which cannot fail in an open timeline.
    points.record({ ...point, recordedMs: takenMs });
    await this.#announce();

    // Otherwise the next round without an error would end the problem while the snapshot is still missing.
    const onStall = (error: Error) => {
      if (this.#snapshot.state === "uploading") this.#snapshot = { ...this.#snapshot, isRetry: true };
      this.#context.onStall(error);
    };
    const send = async () => {
      try {
        await this.#timeline.addSnapshot(file, snapshotContent(server, snapshot, signal), signal, onStall);

        this.#snapshot = { state: "uploaded", index };
        this.#chain = { state: "intact", snapshot: file, earlier: [], startIndex };
        this.#schedule.taken(takenMs);
        metrics.snapshots.inc();
      } catch (error) {
        this.#snapshot = { state: "failed", index, error };
      } finally {
        snapshot.close();
      }
    };
    this.#snapshot = { state: "uploading", index, isRetry: this.#hasSnapshotFailed, done: send() };
    return point;
  }

  // Timelines.

  /** The last timeline of this writer's history that exists in the target. */
  get tipId(): string | undefined {
    return this.#timeline.tipId;
  }

  /**
   * Replaces a closing timeline, which is full or may be corrupt, with a child that starts after the uploaded
   * entries.
   */
  #rotateIfDue(): void {
    if (!this.#timeline.isClosing) return;

    // A failed attempt may have created the file in the current timeline, so the retry must go there too.
    if (this.#entries.state === "sending") return;

    // It has entries from before the index at which the child starts.
    if (this.#fingerprint !== undefined) return;

    // A snapshot after the index at which the child starts would not be part of the history.
    if (this.#snapshot.state === "uploading" || this.#isSnapshotAhead) return;

    const index = this.sentIndex;
    if (this.#chain.state === "intact") {
      const { earlier, startIndex } = this.#chain;
      const closed = { timeline: this.#timeline.id, startIndex, through: index };
      this.#chain = { ...this.#chain, earlier: [...earlier, closed] };
    }
    this.#timeline = this.#timeline.child(index);
  }
}
