/**
 * The contents of a target: its timelines, grouped into histories by parent links and entries. See DESIGN.md.
 */

import type { RaftIndex } from "../lib/ids.ts";
import { fingerprintOf, isSameEntry } from "./fingerprint.ts";
import { type History, historyOf, sourcesAfter } from "./histories.ts";
import { type BadFileError, forEachEntry, logFiles, tryRead, UnreadableFileError } from "./read-files.ts";
import type { BackupTarget } from "./target.ts";
import {
  ancestry,
  endIndexOf,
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
 * Lists the whole target. A bad file or an unreadable directory is recorded in its timeline (`infoError`,
 * `readError`, `listError`).
 * @throws BackupTargetError if the target is unreachable.
 */
export async function readCatalog(
  target: BackupTarget,
  { endsOnly, ...options }: CatalogOptions = {},
): Promise<Catalog> {
  const heads = await readHeads(target);
  const ends = endsOnly ? await scanEnds(target, heads, options) : undefined;

  const timelines = new Map<string, Timeline>();
  for (const head of heads.values()) {
    const timeline = ends
      ? (ends.get(head.id) ?? withoutFiles(head))
      : await scanTimeline(target, head, options);
    if (!isEmptyDirectory(timeline)) timelines.set(head.id, timeline);
  }
  for (const id of timelines.keys()) relink(timelines, id);

  const { histories, duplicates } = await groupIntoHistories(target, timelines);
  return { timelines, histories, duplicates };
}

function isEmptyDirectory(timeline: Timeline): boolean {
  const hasMetadata = Boolean(timeline.info || timeline.infoError || timeline.readError || timeline.parent);
  const mayHaveFiles = Boolean(timeline.listError || lastPointOf(timeline));
  return !hasMetadata && !mayHaveFiles;
}

/** Whether no other timeline continues this one from its end. */
function isTip(timeline: Timeline): boolean {
  const lastIndex = lastPointOf(timeline)?.index ?? 0;
  return [...timeline.childIndexes].every((index) => index < lastIndex);
}

/** Each tip ends a history, unless a longer history contains it. */
async function groupIntoHistories(
  target: BackupTarget,
  timelines: ReadonlyMap<string, Timeline>,
): Promise<Pick<Catalog, "histories" | "duplicates">> {
  const longestFirst = (a: Timeline, b: Timeline) => endIndexOf(b) - endIndexOf(a) || (a.id < b.id ? 1 : -1);
  const tips = [...timelines.values()].filter(isTip).sort(longestFirst);

  const histories: History[] = [];
  const duplicates = new Map<Timeline, History>();
  for (const tip of tips) {
    const history = historyEndingAt(tip, timelines);
    const { container, doubt } = await findContainer(target, history, histories);
    if (container === undefined) histories.push({ ...history, doubt });
    else duplicates.set(tip, container);
  }

  histories.sort((a, b) => (a.tip.id < b.tip.id ? -1 : 1));
  return { histories, duplicates };
}

/**
 * Returns the first of `candidates` that contains `history`. If there is none, `doubt` is set if a missing
 * key or an unreadable file prevented a comparison.
 */
async function findContainer(
  target: BackupTarget,
  history: History,
  candidates: readonly History[],
): Promise<{ container?: History; doubt?: UnreadableFileError | undefined }> {
  let doubt: UnreadableFileError | undefined;
  for (const candidate of candidates) {
    const result = await isPrefixOf(target, history, candidate);
    if (result === true) return { container: candidate };
    if (result instanceof UnreadableFileError) doubt = result;
  }
  return { doubt };
}

/** Lists each timeline without children, and its ancestors until one has files. */
async function scanEnds(
  target: BackupTarget,
  heads: ReadonlyMap<string, TimelineHead>,
  options: ScanOptions,
) {
  const scanned = new Map<string, Timeline>();
  const childless = [...heads.values()].filter(({ childIndexes }) => childIndexes.size === 0);
  for (const tip of childless) {
    for (const { timeline: head } of ancestry(tip, heads)) {
      const timeline = scanned.get(head.id) ?? (await scanTimeline(target, head, options));
      scanned.set(head.id, timeline);
      if (lastPointOf(timeline) !== undefined) break;
    }
  }
  return scanned;
}

/**
 * The last timeline of a history has no child with a copy of its link. If it has neither metadata nor a
 * snapshot, it continues another timeline, and is attached to the one whose entries end immediately before
 * its own, provided that no other one holds that index.
 */
function relink(timelines: Map<string, Timeline>, id: string): void {
  const orphan = timelines.get(id)!;
  const first = orphan.segments[0]?.first;
  const hasKnownStart = orphan.info || orphan.parent || orphan.snapshots.length > 0;
  if (hasKnownStart || first === undefined) return;

  const index = (first.firstIndex - 1) as RaftIndex;
  const holders = [...timelines.values()].filter(({ segments }) =>
    segments.some(({ first, last }) => first.firstIndex <= index && index <= last.index),
  );
  if (holders.length !== 1) return;

  const parent = holders[0]!;
  const endsBeforeOrphan = parent.segments.at(-1)!.last.index === index;
  if (!endsBeforeOrphan) return;

  timelines.set(id, { ...orphan, parent: { timeline: parent.id, index } });
  timelines.set(parent.id, { ...parent, childIndexes: new Set([...parent.childIndexes, index]) });
}

export const historyEndingAt = (tip: Timeline, timelines: ReadonlyMap<string, Timeline>): History =>
  historyOf([...ancestry(tip, timelines)].reverse());

/**
 * The last index that two histories take from the same timeline; undefined if they have no timeline in
 * common.
 */
export function forkIndexOf(a: History, b: History): number | undefined {
  const ofB = new Map(b.lineage.map(({ timeline, through }) => [timeline, through]));
  const shared = a.lineage.findLast(({ timeline }) => ofB.has(timeline));
  return shared && Math.min(shared.through, ofB.get(shared.timeline)!);
}

/**
 * Whether `longer` holds the same entries as `shorter` after their fork. Returns the error if a file prevents
 * the comparison.
 */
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
  if (badFile instanceof UnreadableFileError) return badFile;
  if (entries.length === 0) return badFile ?? false;

  const afterIndex = entries[0]!.index - 1;
  const compare = async () => {
    let isSame = true;
    const sources = sourcesAfter(longer, afterIndex);
    for await (const { name } of logFiles(target, sources, afterIndex, afterIndex + entries.length)) {
      await forEachEntry(target, name, { isForComparison: true }, (entry) => {
        const expected = entries[entry.index - afterIndex - 1];
        if (expected !== undefined) isSame &&= isSameEntry(expected, entry);
      });
    }
    return isSame;
  };
  return tryRead(target, compare);
}

/** Why the catalog may lack files, or links between timelines. Empty if the listing is complete. */
export const listErrorsOf = (timelines: Iterable<Timeline>): string[] =>
  [...timelines].flatMap(({ listError, readError }) => listError ?? readError ?? []);
