/**
 * Writes the backup for one term of leadership: entries as they are applied, and periodic snapshots in the background.
 *
 * The files go into a timeline, which is a directory of the target. The latest snapshot and the entries after it form a chain, from which
 * the latest recovery point is restored. The timeline, the chain, the entries and the snapshot each have a state, defined below.
 *
 * `BackupWriter` calls `sendEntries` and `snapshotIfDue` in turn, never both at once. Only two things happen in between: a snapshot's
 * upload completes, or the monitor finds the chain broken.
 */

import type { RaftIndex, Revision } from "../../lib/ids.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import { formatName, type RecoveryPoint, timelineId } from "../names.ts";
import type { BackupPosition } from "../position.ts";
import type { LogSource, SnapshotFile } from "../read-files.ts";
import type { BackupContent } from "../target.ts";
import { encodeTimelineFile, type Generation, type TimelineInfo } from "../timeline-file.ts";
import { type BrokenChain, ChainMonitor, type LatestChain, type MonitorContext } from "./chain-monitor.ts";
import type { FoundParent } from "./find-parent.ts";
import { EntriesGatherer } from "./gather-entries.ts";
import type { RecoveryPointIndex } from "./recovery-points.ts";
import type { AppliedPoint } from "./recovery-points-file.ts";
import { contentBytes, snapshotContent } from "./snapshot-content.ts";
import { SnapshotSchedule } from "./snapshot-schedule.ts";
import { FileGoneError, upload } from "./upload.ts";

/** Number of entries uploaded along with the first snapshot. They almost always include a request (../fingerprint.ts). */
const fingerprintEntries = 16;
/** Members' clocks may differ slightly. A time label that is further in the future gives no usable age. */
const clockSkewMsMax = 60_000;

export interface WriterContext extends MonitorContext {
  readonly points: RecoveryPointIndex;
  readonly generation: Generation;
  /** Records locally how far this member may have uploaded, so that it recognizes its history after a restart. Never rejects. */
  readonly savePosition: (position: BackupPosition) => Promise<void>;
  /** Runs before each upload. Rejects if nothing may be written to the target. */
  readonly prepareTarget: (startsTimeline: boolean) => Promise<void>;
  readonly onStall: (error: Error) => void;
  /** Called when many entries are waiting to be read from the log. */
  readonly onBacklog: () => void;
}

type TimelineLinks = Pick<TimelineInfo, "parent" | "grandparent" | "followsGap">;

/** The timeline that receives the uploads. */
interface CurrentTimeline extends TimelineLinks {
  readonly id: string;
  /** Unix milliseconds. */
  readonly beginMs: number;
  /**
   * - new: the target has nothing of it yet. The first upload creates its metadata.
   * - open: it has its metadata, and accepts files.
   * - closing: it is full, or its metadata may be corrupt. `#rotateIfDue` continues in a child timeline as soon as that is safe.
   */
  readonly state: "new" | "open" | "closing";
  readonly entriesFiles: number;
}

/** Whether the uploaded entries can be restored. Every uploaded snapshot starts an intact chain. */
type ChainState =
  | { readonly state: "awaiting first snapshot" }
  | {
      readonly state: "intact";
      readonly snapshot: SnapshotFile;
      /** The earlier timelines that have entries after the snapshot. */
      readonly earlier: readonly LogSource[];
      /** The first index of the first entries file that the chain may need. */
      readonly startIndex: number;
    }
  /** A file is corrupt or missing. `restorable` is the last recovery point before it. */
  | { readonly state: "broken"; readonly restorable: RecoveryPoint | undefined };

type EntriesState =
  | { readonly state: "gathering" }
  /** The file is being uploaded, or must be retried. */
  | { readonly state: "sending"; readonly file: EntriesFile }
  /** The log cannot be read further, or an uploaded file is gone. Only a new writer can continue. */
  | { readonly state: "ended" };

/** The latest snapshot that this writer has started. `index` is the last entry that it contains. */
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

/** Where the next entries file starts. */
interface Sent {
  readonly point: RecoveryPoint;
  /** The last entries file that this writer has uploaded. Each upload first checks that it still exists. */
  readonly fileName?: string;
}

export class TimelineWriter {
  readonly monitor: ChainMonitor;
  readonly #context: WriterContext;
  readonly #stop = new AbortController();
  readonly #schedule: SnapshotSchedule;
  #timeline: CurrentTimeline;
  #chain: ChainState = { state: "awaiting first snapshot" };
  #entries: EntriesState = { state: "gathering" };
  #snapshot: SnapshotState = { state: "none", index: 0 };
  #sent: Sent = { point: { index: 0 as RaftIndex, revision: 0 as Revision, atMs: 0 } };
  /** Reads the log after `#sent`. Opened on first use. */
  #gatherer: EntriesGatherer | undefined;

  private constructor(context: WriterContext, links: TimelineLinks) {
    this.#context = context;
    this.#schedule = new SnapshotSchedule(context.deps.settings.snapshotIntervalMs);
    this.#timeline = this.#newTimeline(links);
    this.monitor = new ChainMonitor(context, this.#stop.signal, (broken) => this.#onBroken(broken));
  }

  /**
   * Extends the chain of an earlier leader if possible. Otherwise starts with a snapshot, and resolves when its upload has started.
   * @param found Undefined if the target has no history of this cluster.
   */
  static async start(context: WriterContext, found: FoundParent | undefined): Promise<TimelineWriter> {
    const { parent, grandparent, start } = found ?? {};
    const followsGap = start?.kind === "new snapshot";
    const writer = new TimelineWriter(context, { parent, grandparent, followsGap });

    if (start?.kind === "extend chain") writer.#extendChain(start.chain, start.hasOtherKey);
    else await writer.#startWithSnapshot();
    return writer;
  }

  #extendChain({ snapshot, sources, to }: LatestChain, hasOtherKey: boolean): void {
    const { clock } = this.#context.deps;
    this.#chain = { state: "intact", snapshot, earlier: sources, startIndex: 0 };
    this.#sent = { point: to };

    // Otherwise a snapshot is due at once.
    const ageMs = clock.wallMs() - snapshot.atMs;
    const isAgeKnown = ageMs > -clockSkewMsMax;
    if (isAgeKnown && !hasOtherKey) this.#schedule.taken(clock.monotonicMs() - Math.max(0, ageMs));
  }

  async #startWithSnapshot(): Promise<void> {
    const point = await this.#startSnapshot();
    this.#sent = { point };

    // If the upload fails, the next entries file provides the fingerprint.
    const fingerprint = await this.#fingerprintFile(point);
    if (fingerprint !== undefined) await this.#sendFile(fingerprint).catch(() => {});
  }

  /** Returns the last entries up to `point`, by which the next leader can recognize the history of an idle cluster. */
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
    if (this.#timeline.state === "open") this.#timeline = { ...this.#timeline, state: "closing" };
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
   * Uploads full files at once, and other entries when the oldest has waited for `waitMs`.
   * @throws the error of the target or the log. The call may be repeated, unless `isEnded` is true.
   */
  async sendEntries(waitMs: number): Promise<void> {
    const { deps, points } = this.#context;

    for (;;) {
      this.#rotateIfDue();
      const file = this.#entries.state === "sending" ? this.#entries.file : await this.#nextFile(waitMs);
      if (file === undefined) return;

      this.#entries = { state: "sending", file };
      await this.#sendFile(file);
      this.#entries = { state: "gathering" };

      deps.metrics.entries.inc(file.index - file.firstIndex + 1);
      points.discardThrough(file.index);
    }
  }

  /** Returns undefined if no file is due. */
  async #nextFile(waitMs: number): Promise<EntriesFile | undefined> {
    const { deps, points, onBacklog } = this.#context;
    try {
      if (this.#gatherer === undefined) {
        const reader = await deps.log.readCommitted(this.sentIndex, { onBacklog });
        this.#gatherer = new EntriesGatherer(reader, this.#sent.point, points, deps.server.isRejected);
      }
      await this.#gatherer.gather();
    } catch (error) {
      this.#entries = { state: "ended" };
      throw error;
    }

    const { sinceMs, isFull } = this.#gatherer;
    if (sinceMs === undefined) return undefined;

    // Until the entries reach the latest snapshot, the backup has a gap before it.
    const isUrgent = isFull || this.#isSnapshotAhead;
    const hasWaited = deps.clock.monotonicMs() - sinceMs >= waitMs;
    return isUrgent || hasWaited ? this.#gatherer.take() : undefined;
  }

  async #sendFile(file: EntriesFile): Promise<void> {
    const { index, revision, atMs, chunks, totalBytes } = file;
    const fileName = formatName({ kind: "entries", timeline: this.#timeline.id, ...file });
    try {
      await this.#prepareUpload(Math.max(index, this.#snapshot.index) as RaftIndex);
      await this.#upload(fileName, chunks, totalBytes, this.#stop.signal, this.#sent.fileName);
    } catch (error) {
      if (error instanceof FileGoneError) this.#entries = { state: "ended" };
      throw error;
    }
    this.#sent = { point: { index, revision, atMs }, fileName };

    const entriesFiles = this.#timeline.entriesFiles + 1;
    const isFull = entriesFiles >= this.#context.deps.settings.timelineFilesMax;
    this.#timeline = { ...this.#timeline, entriesFiles, state: isFull ? "closing" : this.#timeline.state };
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
    const { server, clock, metrics } = this.#context.deps;

    // Write the metadata first: the target may be unreachable, and opening a snapshot reads the entire store.
    await this.#openTimeline();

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

    const send = async () => {
      try {
        await this.#prepareUpload(index);
        await this.#upload(file.name, snapshotContent(server, snapshot, signal), file.bytes, signal);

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
    const { id, state, parent } = this.#timeline;
    return state === "new" ? parent?.timeline : id;
  }

  #newTimeline(links: TimelineLinks): CurrentTimeline {
    const { clock, random } = this.#context.deps;
    const beginMs = clock.wallMs();
    return { ...links, id: timelineId(beginMs, random()), beginMs, state: "new", entriesFiles: 0 };
  }

  /** Uploads the metadata of a new timeline. */
  async #openTimeline(): Promise<void> {
    const { id, state, beginMs, parent, grandparent, followsGap } = this.#timeline;
    if (state !== "new") return;

    const { deps, generation } = this.#context;
    const { retentionMs, snapshotIntervalMs } = deps.settings;
    const links = { parent, grandparent, followsGap, generation };
    const settings = { keyId: deps.keyIds[0], retentionMs, snapshotIntervalMs };
    const file = encodeTimelineFile({ ...deps.member, beginMs, ...links, ...settings });

    const name = formatName({ kind: "metadata", timeline: id });
    await this.#upload(name, [file], file.length, this.#stop.signal);
    this.#timeline = { ...this.#timeline, state: "open" };
  }

  /** Replaces a closing timeline with a child that starts after the uploaded entries. */
  #rotateIfDue(): void {
    const { id, state, parent } = this.#timeline;
    if (state !== "closing") return;

    // A failed attempt may have created the file in the current timeline, so the retry must go there too.
    if (this.#entries.state === "sending") return;

    // A snapshot after the index at which the child starts would not be part of the history.
    if (this.#snapshot.state === "uploading" || this.#isSnapshotAhead) return;

    const index = this.sentIndex;
    if (this.#chain.state === "intact") {
      const { earlier, startIndex } = this.#chain;
      this.#chain = { ...this.#chain, earlier: [...earlier, { timeline: id, startIndex, through: index }] };
    }
    this.#timeline = this.#newTimeline({
      parent: { timeline: id, index },
      grandparent: parent,
      followsGap: false,
    });
  }

  // Uploads.

  /** @param index The highest index that the timeline may hold after the upload. */
  async #prepareUpload(index: RaftIndex): Promise<void> {
    await this.#openTimeline();

    const { generation, savePosition } = this.#context;
    const { id, parent } = this.#timeline;
    await savePosition({ written: { timeline: id, index }, parent, generation });
  }

  /** @param after The name of a file that must still exist. */
  #upload(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal: AbortSignal,
    after?: string,
  ): Promise<void> {
    const { deps, onStall, prepareTarget } = this.#context;
    return upload({
      target: deps.target,
      clock: deps.clock,
      name,
      content,
      totalBytes,
      after,
      prepare: () => prepareTarget(this.#timeline.state === "new"),
      signal,
      onStall,
    });
  }
}
