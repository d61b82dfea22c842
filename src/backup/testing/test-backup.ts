/**
 * Builds backups from short descriptions such as `snapshot 10` and `entries 11-20`. Files are valid, but hold
 * no real data.
 */
import { createHash } from "node:crypto";
import { EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Revision, Term } from "../../lib/ids.ts";
import { historyEndingAt, readCatalog } from "../catalog.ts";
import { EntriesWriter } from "../entries-file.ts";
import { type History, sourcesAfter } from "../histories.ts";
import { formatName, type RecoveryPoint, timelineId } from "../names.ts";
import { type Goal, planRestore } from "../plan-restore.ts";
import { logFiles } from "../read-files.ts";
import { encodeTimelineFile, type TimelineInfo, type TimelineLink } from "../timeline-file.ts";
import { MemoryTarget } from "./memory-target.ts";

export const beginMs = Date.UTC(2026, 11, 23, 12);

export const link = (timeline: string, index: number): TimelineLink => ({
  timeline,
  index: index as RaftIndex,
});

/** Entry n creates revision 10 n, and is applied n seconds after `beginMs` unless `seconds` is given. */
const pointAt = (index: number, seconds = index): RecoveryPoint => ({
  index: index as RaftIndex,
  revision: (index * 10) as Revision,
  atMs: beginMs + seconds * 1000,
});

interface TimelineOptions extends Partial<TimelineInfo> {
  /** Part of every entry. Timelines with different values hold different logs. */
  readonly log?: string;
}

export class TestBackup {
  readonly target: MemoryTarget;
  #timelines = 0;

  constructor(target = new MemoryTarget()) {
    this.target = target;
  }

  /**
   * Adds a timeline and returns its ID. A file's description may end with its time label in seconds:
   * `snapshot 10 @500`.
   */
  timeline({ log = "a", ...options }: TimelineOptions, ...files: readonly string[]): string {
    // IDs descend, so that no test passes because of the time in an ID.
    const timeline = timelineId(beginMs - ++this.#timelines * 1000, this.#timelines);
    const info = { clusterId: "1", memberId: "2", memberName: "m", beginMs, parent: undefined, ...options };
    this.target.files.set(formatName({ kind: "metadata", timeline }), encodeTimelineFile(info));
    for (const file of files) {
      const [, first, last, seconds] = /^\w+ (\d+)(?:-(\d+))?(?: @(-?\d+))?$/
        .exec(file)!
        .map((text) => (text ? Number(text) : undefined));
      if (last === undefined) {
        const name = formatName({ kind: "snapshot", timeline, ...pointAt(first!, seconds) });
        this.target.files.set(name, new Uint8Array(createHash("sha256").digest()));
      } else {
        this.#addEntries(timeline, log, first!, pointAt(last, seconds));
      }
    }
    return timeline;
  }

  #addEntries(timeline: string, log: string, firstIndex: number, last: RecoveryPoint): void {
    const writer = new EntriesWriter();
    for (let index = firstIndex; index <= last.index; index++) {
      const data = new TextEncoder().encode(`${log}${index}`);
      writer.addEntry({ type: EntryType.normal, term: 1 as Term, index: index as RaftIndex, data });
    }
    writer.addRecoveryPoint(last);
    const file = writer.finish();
    this.target.files.set(formatName({ kind: "entries", timeline, ...file }), Buffer.concat(file.chunks));
  }

  /** All histories, or the one that ends with `timeline`. */
  async histories(timeline?: string): Promise<readonly History[]> {
    const { histories, timelines } = await readCatalog(this.target);
    return timeline === undefined ? histories : [historyEndingAt(timelines.get(timeline)!, timelines)];
  }

  /** One text per history, such as `10-20 40-45`, sorted. */
  async chains(timeline?: string): Promise<string[]> {
    const histories = await this.histories(timeline);
    return histories
      .map(({ chains }) => chains.map(({ from, to }) => `${from.index}-${to.index}`).join(" "))
      .sort();
  }

  /** The snapshot from which a restore starts, and the files that it may read. */
  async plan(goal: Goal, timeline?: string): Promise<string> {
    const { history, chain, snapshots } = planRestore(await this.histories(timeline), goal);
    const { index } = snapshots[0]!;
    const steps = [String(index)];
    for await (const file of logFiles(this.target, sourcesAfter(history, index), index, chain.to.index)) {
      steps.push(`${file.firstIndex}-${file.index}`);
    }
    return steps.join(" ");
  }
}
