/**
 * The contents of a target: its timelines, grouped into histories by parent links and entries. See DESIGN.md.
 */

import type { RaftIndex } from "../lib/ids.ts";
import { fingerprintOf, isSameEntry } from "./fingerprint.ts";
import { type History, historyOf, sourcesAfter } from "./histories.ts";
import { BackupKeyError, type BadFileError, forEachEntry, logFiles, tryRead } from "./read-files.ts";
import type { BackupTarget } from "./target.ts";
import {
  ancestry,
  lastPointOf,
  readHeads,
  type ScanOptions,
  scanTimeline,
  type Timeline,
  type TimelineHead,
  withoutFiles,
} from "./timelines.ts";

export interface Catalog {
  /** By ID, in ascending order. */
  readonly timelines: ReadonlyMap<string, Timeline>;
  /** Ordered by the ID of the tip, which is for display only. */
  readonly histories: readonly History[];
  /**
   * Maps each tip that is contained in another history, such as the last upload of a deposed leader, to that
   * history.
   */
  readonly duplicates: ReadonlyMap<Timeline, History>;
}

export interface CatalogOptions extends ScanOptions {
  /** Lists only the last timeline with files of each history. The rest appear empty. */
  readonly endsOnly?: boolean;
}

/**
 * Lists the whole target. A bad file or an unreadable directory is recorded in its timeline (`infoError`, `listError`).
 * @throws BackupTargetError if the target is unreachable.
 */
export async function readCatalog(
  target: BackupTarget,
  { endsOnly, ...options }: CatalogOptions = {},
): Promise<Catalog> {
  const timelines = new Map<string, Timeline>();
  const heads = await readHeads(target);
  const ends = endsOnly ? await scanEnds(target, heads, options) : undefined;
  for (const head of heads.values()) {
    const timeline = ends
      ? (ends.get(head.id) ?? withoutFiles(head))
      : await scanTimeline(target, head, options);
    const isEmptyDirectory = !(
      head.info ||
      head.infoError ||
      head.parent ||
      timeline.listError ||
      lastPointOf(timeline)
    );
    if (!isEmptyDirectory) timelines.set(head.id, timeline);
  }
  for (const id of timelines.keys()) relink(timelines, id);
  const endOf = (timeline: Timeline) => lastPointOf(timeline)?.index ?? timeline.parent?.index ?? 0;
  const tips = [...timelines.values()]
    .filter((timeline) =>
      [...timeline.childIndexes].every((index) => index < (lastPointOf(timeline)?.index ?? 0)),
    )
    .sort((a, b) => endOf(b) - endOf(a) || (a.id < b.id ? 1 : -1));
  const histories: History[] = [];
  const duplicates = new Map<Timeline, History>();
  for (const tip of tips) {
    const history = historyEndingAt(tip, timelines);
    let keyError: string | undefined;
    for (const longer of histories) {
      const isPrefix = !duplicates.has(tip) && (await isPrefixOf(target, history, longer));
      if (isPrefix === true) duplicates.set(tip, longer);
      else if (isPrefix instanceof BackupKeyError) keyError = isPrefix.message;
    }
    if (!duplicates.has(tip)) histories.push({ ...history, keyError });
  }
  return { timelines, histories: histories.sort((a, b) => (a.tip.id < b.tip.id ? -1 : 1)), duplicates };
}

async function scanEnds(
  target: BackupTarget,
  heads: ReadonlyMap<string, TimelineHead>,
  options: ScanOptions,
) {
  const scanned = new Map<string, Timeline>();
  for (const tip of [...heads.values()].filter(({ childIndexes }) => childIndexes.size === 0)) {
    for (const { timeline: head } of ancestry(tip, heads)) {
      const timeline = scanned.get(head.id) ?? (await scanTimeline(target, head, options));
      scanned.set(head.id, timeline);
      if (lastPointOf(timeline) !== undefined) break;
    }
  }
  return scanned;
}

/**
 * The last timeline of a history has no child with a copy of its link. If it has neither metadata nor a snapshot, it continues another
 * timeline, and is attached to the one whose entries end immediately before its own, provided that no other one holds that index.
 */
function relink(timelines: Map<string, Timeline>, id: string): void {
  const orphan = timelines.get(id)!;
  const first = orphan.segments[0]?.first;
  if (orphan.info || orphan.parent || orphan.snapshots.length > 0 || first === undefined) return;
  const index = (first.firstIndex - 1) as RaftIndex;
  const [parent, ...others] = [...timelines.values()].filter(({ segments }) =>
    segments.some(({ first, last }) => first.firstIndex <= index && index <= last.index),
  );
  if (parent === undefined || others.length > 0 || parent.segments.at(-1)!.last.index !== index) return;
  timelines.set(id, { ...orphan, parent: { timeline: parent.id, index } });
  timelines.set(parent.id, { ...parent, childIndexes: new Set([...parent.childIndexes, index]) });
}

export const historyEndingAt = (tip: Timeline, timelines: ReadonlyMap<string, Timeline>): History =>
  historyOf([...ancestry(tip, timelines)].reverse());

/** The last index that two histories take from the same timeline; undefined if they have no timeline in common. */
export function forkIndexOf(a: History, b: History): number | undefined {
  const ofB = new Map(b.lineage.map(({ timeline, through }) => [timeline, through]));
  const shared = a.lineage.findLast(({ timeline }) => ofB.has(timeline));
  return shared && Math.min(shared.through, ofB.get(shared.timeline)!);
}

/** Whether `longer` holds the same entries as `shorter` after their fork. Returns the error if a file prevents the comparison. */
async function isPrefixOf(
  target: BackupTarget,
  shorter: History,
  longer: History,
): Promise<boolean | BadFileError> {
  const forkIndex = forkIndexOf(shorter, longer);
  if (forkIndex === undefined) return false;
  const hasOwnEntries = ({ segments }: History) => segments.some(({ last }) => last.index > forkIndex);
  if (!hasOwnEntries(shorter) || !hasOwnEntries(longer)) return true;
  const { entries, badFile } = await fingerprintOf(target, shorter);
  if (badFile instanceof BackupKeyError || entries.length === 0) return badFile ?? false;
  const afterIndex = entries[0]!.index - 1;
  const compare = async () => {
    let isSame = true;
    const sources = sourcesAfter(longer, afterIndex);
    for await (const { name } of logFiles(target, sources, afterIndex, afterIndex + entries.length)) {
      await forEachEntry(target, name, { isForComparison: true }, (entry) => {
        const expected = entries[entry.index - afterIndex - 1];
        isSame &&= expected === undefined || isSameEntry(expected, entry);
      });
    }
    return isSame;
  };
  return tryRead(target, compare);
}

/** The reasons why the catalog may lack files. Empty if the listing is complete. */
export const listErrorsOf = (timelines: Iterable<Timeline>): string[] =>
  [...timelines].flatMap(({ listError }) => listError ?? []);
