/** Writes timelines while this member is the leader: entries as they are applied, and periodic snapshots in the background. */

import type { RaftIndex, Revision } from "../../lib/ids.ts";
import { type EntriesFile, EntriesWriter } from "../entries-file.ts";
import { formatName, type RecoveryPoint, timelineId } from "../names.ts";
import type { BackupPosition } from "../position.ts";
import type { LogSource, SnapshotFile } from "../read-files.ts";
import type { BackupContent } from "../target.ts";
import {
  encodeTimelineFile,
  type Generation,
  type TimelineInfo,
  type TimelineLink,
} from "../timeline-file.ts";
import { type BrokenChain, ChainMonitor, type LatestChain, type MonitorContext } from "./chain-monitor.ts";
import type { FoundParent } from "./find-parent.ts";
import { EntriesGatherer } from "./gather-entries.ts";
import type { RecoveryPointIndex } from "./recovery-points.ts";
import type { AppliedPoint } from "./recovery-points-file.ts";
import { contentBytes, snapshotContent } from "./snapshot-content.ts";
import { FileGoneError, upload } from "./upload.ts";

/**
 * Number of entries uploaded along with the first snapshot. They almost always include a request
 * (../fingerprint.ts).
 */
const fingerprintEntries = 16;
/** The delay before the second replacement snapshot in a row. It doubles, because a target may make every file unreadable. */
const replacementDelayMs = 5000;
/** While no key changes, a snapshot is taken only once in this many intervals. It replaces one that may have decayed in the target. */
const unchangedIntervals = 7;

export interface WriterContext extends MonitorContext {
  readonly points: RecoveryPointIndex;
  readonly generation: Generation;
  /** Never rejects. */
  readonly savePosition: (position: BackupPosition) => Promise<void>;
  /** Runs before each upload. Rejects if nothing may be written to the target. */
  readonly prepareTarget: (startsTimeline: boolean) => Promise<void>;
  readonly onStall: (error: Error) => void;
  /** Called when many entries are waiting to be read from the log. */
  readonly onBacklog: () => void;
}

interface OpenTimeline extends Pick<TimelineInfo, "beginMs" | "parent" | "grandparent" | "followsGap"> {
  readonly id: string;
  hasMetadata: boolean;
  files: number;
}

export class TimelineWriter {
  readonly #context: WriterContext;
  readonly #stop = new AbortController();
  readonly monitor: ChainMonitor;
  #timeline: OpenTimeline;
  #gatherer: EntriesGatherer | undefined;
  /** The name of the last uploaded entries file. */
  #lastName: string | undefined;
  /** A file that is being uploaded or must be retried. */
  #unsent: EntriesFile | undefined;
  #sent: RecoveryPoint = { index: 0 as RaftIndex, revision: 0 as Revision, atMs: 0 };
  /** The snapshot that the uploaded entries follow. Undefined until one is uploaded, and after its chain broke. */
  #base: SnapshotFile | undefined;
  /** The earlier timelines with entries after `#base`, and the first index of the first file that may be needed. */
  #sources: readonly LogSource[] = [];
  #startIndex = 0;
  /** What was still restorable when the chain broke. */
  #salvaged: RecoveryPoint | undefined;
  #brokenInARow = 0;
  #mustRotate = false;
  #snapshotUpload: Promise<void> | undefined;
  #snapshotFailure: unknown;
  #snapshotIndex = 0;
  /** On the monotonic clock. */
  #snapshotDueMs = Number.NEGATIVE_INFINITY;
  #lacksSnapshot = false;
  #isEnded = false;

  private constructor(context: WriterContext, found: FoundParent | undefined) {
    this.#context = context;
    this.monitor = new ChainMonitor(context, this.#stop.signal, (broken) => this.#onBroken(broken));
    this.#timeline = this.#newTimeline(found?.parent, found?.grandparent, typeof found?.resume === "string");
  }

  /** Continues the entries of `found` if possible. Otherwise starts with a snapshot, and resolves when its upload has started. */
  static async start(context: WriterContext, found: FoundParent | undefined): Promise<TimelineWriter> {
    const writer = new TimelineWriter(context, found);
    if (typeof found?.resume === "object") {
      const { clock, settings } = context.deps;
      const chain = found.resume;
      writer.#sent = chain.to;
      writer.#base = chain.snapshot;
      writer.#sources = chain.sources;

      // A label in the future gives no usable age. Members' clocks may differ slightly.
      const ageMs = clock.wallMs() - chain.snapshot.atMs;
      const isAgeKnown = ageMs > -60_000;
      if (isAgeKnown && !found.hasOtherKey)
        writer.#snapshotDueMs = clock.monotonicMs() + settings.snapshotIntervalMs - Math.max(0, ageMs);
      return writer;
    }

    const from = await writer.#startSnapshot();
    writer.#sent = from;
    await writer.#sendFingerprint(from);
    return writer;
  }

  #newTimeline(
    parent: TimelineLink | undefined,
    grandparent: TimelineLink | undefined,
    followsGap: boolean,
  ): OpenTimeline {
    const { clock, random } = this.#context.deps;
    const beginMs = clock.wallMs();
    return {
      id: timelineId(beginMs, random()),
      beginMs,
      parent,
      grandparent,
      followsGap,
      hasMetadata: false,
      files: 0,
    };
  }

  /** Uploads the last entries that the snapshot contains, so that the next leader can recognize the history of an idle cluster. */
  async #sendFingerprint(from: AppliedPoint): Promise<void> {
    // The log of a restored cluster starts shortly before its first snapshot.
    for (let count = Math.min(fingerprintEntries, from.index); count >= 1; count--) {
      const writer = new EntriesWriter();
      try {
        const after = (from.index - count) as RaftIndex;
        const reader = await this.#context.deps.log.readCommitted(after);
        await reader.read(from, (run) => writer.addRun(run, this.#context.deps.server.isRejected));
        writer.addRecoveryPoint(from);
        // If the upload fails, the next entries file provides the fingerprint.
        return await this.#sendFile(writer.finish()).catch(() => {});
      } catch {
        // The log does not reach back that far.
      }
    }
  }

  /** The last timeline of this writer's history that exists in the target. */
  get tipId(): string | undefined {
    const { id, hasMetadata, parent } = this.#timeline;
    return hasMetadata ? id : parent?.timeline;
  }

  /** The index up to which entries are uploaded or covered by the first snapshot. */
  get sentIndex(): RaftIndex {
    return this.#sent.index;
  }

  /** Undefined while the uploaded entries cannot be restored. */
  get chain(): LatestChain | undefined {
    if (this.#base === undefined) return undefined;
    const own = { timeline: this.#timeline.id, startIndex: this.#startIndex, through: this.#sent.index };
    const to = this.#base.index > this.#sent.index ? this.#base : this.#sent;
    return { snapshot: this.#base, sources: [...this.#sources, own], to };
  }

  /** The latest recovery point that is known to be restorable. */
  get restorable(): RecoveryPoint | undefined {
    return this.chain?.to ?? this.#salvaged;
  }

  /** The log cannot be read further, or an uploaded file is gone: this writer uploads no more entries. */
  get isEnded(): boolean {
    return this.#isEnded;
  }

  /** A snapshot is needed and has not been uploaded yet. */
  get lacksSnapshot(): boolean {
    return this.#lacksSnapshot;
  }

  #onBroken({ snapshot, reason, restorable }: BrokenChain): void {
    if (snapshot !== this.#base) return;
    const { clock, logger, metrics, settings, target } = this.#context.deps;
    logger.warn("the latest recovery point cannot be restored; taking a new snapshot", {
      target: target.location,
      error: reason,
    });
    metrics.failures.inc();
    this.#base = undefined;
    this.#salvaged = restorable;
    this.#lacksSnapshot = true;
    // The bad file may be this timeline's metadata.
    this.#mustRotate = true;

    const delayMs = (2 ** this.#brokenInARow - 1) * replacementDelayMs;
    this.#brokenInARow++;
    this.#snapshotDueMs = clock.monotonicMs() + Math.min(delayMs, settings.snapshotIntervalMs);
  }

  /**
   * Uploads full files at once, and other entries when the oldest has waited for `waitMs`.
   * @throws the target's error, after which the call may be repeated, or the log's, after which `isEnded` is true.
   */
  async sendEntries(waitMs: number): Promise<void> {
    const { deps, points } = this.#context;
    for (;;) {
      this.#rotateIfDue();
      this.#unsent ??= await this.#nextFile(waitMs);
      const file = this.#unsent;
      if (file === undefined) return;
      await this.#sendFile(file);
      this.#unsent = undefined;
      const { index, revision, atMs } = file;
      this.#sent = { index, revision, atMs };
      deps.metrics.entries.inc(file.index - file.firstIndex + 1);
      points.discardThrough(file.index);
    }
  }

  #rotateIfDue(): void {
    const { id, parent, files, hasMetadata } = this.#timeline;
    const { index } = this.#sent;
    const isFull = files >= this.#context.deps.settings.timelineFilesMax;
    if (!this.#mustRotate && !isFull) return;

    // Do not rotate before a retry: the failed attempt may have created the file in the current timeline.
    if (this.#unsent !== undefined) return;
    // A snapshot after the index at which the child starts would not be part of the history.
    if (this.#snapshotUpload !== undefined || this.#snapshotIndex > index) return;

    this.#mustRotate = false;
    if (!hasMetadata) return;
    this.#sources = [...this.#sources, { timeline: id, startIndex: this.#startIndex, through: index }];
    this.#timeline = this.#newTimeline({ timeline: id, index }, parent, false);
  }

  async #sendFile(file: EntriesFile): Promise<void> {
    const name = formatName({ kind: "entries", timeline: this.#timeline.id, ...file });
    try {
      await this.#prepareUpload(file.index);
      await this.#upload(name, file.chunks, file.totalBytes, this.#stop.signal, this.#lastName);
    } catch (error) {
      this.#isEnded ||= error instanceof FileGoneError;
      throw error;
    }
    this.#lastName = name;
    this.#timeline.files++;
  }

  async #nextFile(waitMs: number): Promise<EntriesFile | undefined> {
    const { deps, points, onBacklog } = this.#context;
    try {
      this.#gatherer ??= new EntriesGatherer(
        await deps.log.readCommitted(this.#sent.index, { onBacklog }),
        this.#sent,
        points,
        deps.server.isRejected,
      );
      await this.#gatherer.gather();
    } catch (error) {
      this.#isEnded = true;
      throw error;
    }

    const { sinceMs, isFull } = this.#gatherer;
    if (sinceMs === undefined) return undefined;

    // Until the entries reach the latest snapshot, the backup has a gap before it.
    const isUrgent = isFull || this.#snapshotIndex > this.#sent.index;
    const isDue = isUrgent || deps.clock.monotonicMs() - sinceMs >= waitMs;
    return isDue ? this.#gatherer.take() : undefined;
  }

  /** Starts a snapshot in the background if one is due. @throws the error of the previous snapshot, once. */
  async snapshotIfDue(): Promise<void> {
    const failure = this.#snapshotFailure;
    this.#snapshotFailure = undefined;
    if (failure !== undefined) throw failure;

    const isBaseVerified = this.#base !== undefined && this.#base === this.monitor.verified;
    if (isBaseVerified) this.#brokenInARow = 0;

    const { clock, server, settings } = this.#context.deps;
    const isUnchanged = this.#base?.revision === server.applied.revision;
    const delayMs = isUnchanged ? (unchangedIntervals - 1) * settings.snapshotIntervalMs : 0;
    const isDue = clock.monotonicMs() >= this.#snapshotDueMs + delayMs;
    if (!isDue || this.#snapshotUpload !== undefined) return;
    this.#rotateIfDue();
    await this.#startSnapshot();
  }

  /** Resolves to the snapshot's recovery point, and uploads it in the background. */
  async #startSnapshot(): Promise<AppliedPoint> {
    const { server, clock, metrics, settings } = this.#context.deps;
    // Write the metadata first: the target may be unreachable, and opening a snapshot reads the entire store.
    await this.#createMetadata();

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
    const startIndex = this.#sent.index + 1;
    const dueMs = clock.monotonicMs() + settings.snapshotIntervalMs;
    this.#snapshotIndex = index;

    const send = async () => {
      try {
        await this.#prepareUpload(index);
        await this.#upload(file.name, snapshotContent(server, snapshot, signal), file.bytes, signal);
        this.#base = file;
        this.#sources = [];
        this.#startIndex = startIndex;
        this.#snapshotDueMs = dueMs;
        this.#lacksSnapshot = false;
        metrics.snapshots.inc();
      } catch (error) {
        this.#snapshotFailure = error;
        this.#lacksSnapshot = true;
      } finally {
        snapshot.close();
        this.#snapshotUpload = undefined;
      }
    };
    this.#snapshotUpload = send();
    return point;
  }

  async #prepareUpload(lastIndex: RaftIndex): Promise<void> {
    await this.#createMetadata();
    const { id, parent } = this.#timeline;
    const index = Math.max(lastIndex, this.#snapshotIndex) as RaftIndex;
    await this.#context.savePosition({
      written: { timeline: id, index },
      parent,
      generation: this.#context.generation,
    });
  }

  async #createMetadata(): Promise<void> {
    const { id, hasMetadata, beginMs, parent, grandparent, followsGap } = this.#timeline;
    if (hasMetadata) return;
    const { deps, generation } = this.#context;
    const { retentionMs, snapshotIntervalMs } = deps.settings;
    const links = { parent, grandparent, followsGap, generation };
    const settings = { keyId: deps.keyIds[0], retentionMs, snapshotIntervalMs };
    const file = encodeTimelineFile({ ...deps.member, beginMs, ...links, ...settings });
    await this.#upload(
      formatName({ kind: "metadata", timeline: id }),
      [file],
      file.length,
      this.#stop.signal,
    );
    this.#timeline.hasMetadata = true;
  }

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
      prepare: () => prepareTarget(!this.#timeline.hasMetadata),
      signal,
      onStall,
    });
  }

  /** Resolves when no snapshot is being uploaded. */
  async snapshotSettled(): Promise<void> {
    await this.#snapshotUpload;
  }

  /** Aborts uploads and checks. */
  stop(): void {
    this.#stop.abort(new Error("this member no longer writes the backup"));
    this.#gatherer?.releaseMemory();
  }
}
