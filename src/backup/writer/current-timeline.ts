/**
 * The timeline that a leader is writing: a directory of the target with one metadata file, entries files and
 * snapshots. This file knows how those get there. timeline-writer.ts decides what to upload, and when.
 *
 *     new ──first upload──► open ──full, or `close`──► closing
 *
 * A closing timeline still accepts files, until its writer continues in a `child`.
 */

import type { RaftIndex } from "../../lib/ids.ts";
import type { EntriesFile } from "../entries-file.ts";
import { formatName, timelineId } from "../names.ts";
import type { BackupPosition } from "../position.ts";
import type { SnapshotFile } from "../read-files.ts";
import type { BackupContent } from "../target.ts";
import { encodeTimelineFile, type Generation, type TimelineInfo } from "../timeline-file.ts";
import { Announcements, leadMsOf } from "./announcements.ts";
import type { BackupDependencies } from "./dependencies.ts";
import { type Upload, upload } from "./upload.ts";

export interface TimelineContext {
  readonly deps: BackupDependencies;
  /**
   * Is copied into the metadata and the position. It changes only when the cluster is restored or bumps its
   * revision.
   */
  readonly generation: Generation;
  /**
   * Records on the member's disk how far it may have uploaded, so that it recognizes its history after a
   * restart. Never rejects.
   */
  readonly savePosition: (position: BackupPosition) => Promise<void>;
  /** Runs before each upload. Rejects if nothing may be written to the target. */
  readonly prepareTarget: (startsTimeline: boolean) => Promise<void>;
  /** Called when an upload waits for an outage to end, or has made no progress for too long. */
  readonly onStall: (error: Error) => void;
  /** Called when announced entries may be uploaded. */
  readonly onRelease: () => void;
}

/** Where a timeline continues its history. All are unset for the first timeline of a history. */
type TimelineLinks = Pick<TimelineInfo, "parent" | "grandparent" | "followsGap">;

export class CurrentTimeline {
  readonly id: string;
  /** A position names its timeline, so a child starts without any. */
  readonly announcements: Announcements;
  readonly #context: TimelineContext;
  readonly #stopSignal: AbortSignal;
  readonly #links: TimelineLinks;
  /** Unix milliseconds. */
  readonly #beginMs: number;
  #state: "new" | "open" | "closing" = "new";
  #entriesFiles = 0;

  /** Uploads nothing yet. */
  constructor(context: TimelineContext, stopSignal: AbortSignal, links: TimelineLinks) {
    const { clock, random, settings } = context.deps;
    this.#context = context;
    this.#stopSignal = stopSignal;
    this.#links = links;
    this.#beginMs = clock.wallMs();
    this.id = timelineId(this.#beginMs, random());
    this.announcements = new Announcements(clock, leadMsOf(settings.delayMs), context.onRelease);
  }

  /** The last timeline of this history that exists in the target. */
  get tipId(): string | undefined {
    return this.#state === "new" ? this.#links.parent?.timeline : this.id;
  }

  get isClosing(): boolean {
    return this.#state === "closing";
  }

  /** Has no effect on a timeline that does not exist in the target yet. */
  close(): void {
    if (this.#state === "open") this.#state = "closing";
  }

  /** Returns a timeline that continues this one with the entry after `index`. */
  child(index: RaftIndex): CurrentTimeline {
    const links = {
      parent: { timeline: this.id, index },
      grandparent: this.#links.parent,
      followsGap: false,
    };
    return new CurrentTimeline(this.#context, this.#stopSignal, links);
  }

  /** Uploads the metadata unless the target has it. @throws the error of the target. */
  async open(): Promise<void> {
    if (this.#state !== "new") return;

    const { deps, generation } = this.#context;
    const { retentionMs, snapshotIntervalMs } = deps.settings;
    const origin = { ...deps.member, beginMs: this.#beginMs, ...this.#links, generation };
    const file = encodeTimelineFile({ ...origin, keyId: deps.keyIds[0], retentionMs, snapshotIntervalMs });

    const name = formatName({ kind: "metadata", timeline: this.id });
    await this.#upload({ name, content: [file], totalBytes: file.length, signal: this.#stopSignal });
    this.#state = "open";
  }

  /**
   * Saves a position that permits uploads up to `index`, which the log must have. It precedes them, or after
   * a crash the target would seem to have another writer's files. It follows the metadata, because its
   * readers expect the target to have its timeline.
   * @throws the error of the target.
   */
  async announce(index: RaftIndex): Promise<void> {
    await this.open();

    const { generation, savePosition } = this.#context;
    await savePosition({ written: { timeline: this.id, index }, parent: this.#links.parent, generation });
    this.announcements.add(index);
  }

  /**
   * Returns the name of the uploaded file, whose entries `announcements` must have released.
   * @param after The name of the preceding entries file.
   * @throws FileGoneError if that no longer exists, or the error of the target.
   */
  async addEntries(file: EntriesFile, after: string | undefined): Promise<string> {
    const { chunks, totalBytes } = file;
    const name = formatName({ kind: "entries", timeline: this.id, ...file });
    await this.#upload({ name, content: chunks, totalBytes, after, signal: this.#stopSignal });

    this.#entriesFiles++;
    if (this.#entriesFiles >= this.#context.deps.settings.timelineFilesMax) this.close();
    return name;
  }

  /**
   * Call it just after the snapshot's announcement, for whose release it waits.
   * @param onStall Replaces that of the context.
   * @throws the error of the target or the content, or the signal's reason.
   */
  async addSnapshot(
    file: SnapshotFile,
    content: BackupContent,
    signal: AbortSignal,
    onStall: Upload["onStall"],
  ): Promise<void> {
    await this.announcements.whenReleased();
    signal.throwIfAborted();
    await this.#upload({ name: file.name, content, totalBytes: file.bytes, signal }, onStall);
  }

  #upload(
    file: Pick<Upload, "name" | "content" | "totalBytes" | "after" | "signal">,
    onStall = this.#context.onStall,
  ): Promise<void> {
    const { deps, prepareTarget } = this.#context;
    const prepare = () => prepareTarget(this.#state === "new");
    return upload({ ...file, target: deps.target, clock: deps.clock, prepare, onStall });
  }
}
