/**
 * Finds the histories that a restore or a forced start has replaced, and their files. Only an operator
 * deletes them. See DESIGN.md.
 */
import { type Catalog, historyEndingAt } from "./catalog.ts";
import { generationOf, type History, isReplacedBy, withoutReplaced } from "./histories.ts";
import { formatName } from "./names.ts";
import { filesOf, runAhead } from "./read-files.ts";
import type { BackupTarget } from "./target.ts";
import type { Timeline } from "./timelines.ts";

export interface ReplacedHistory {
  readonly history: History;
  /** The current history that has replaced it, directly or not. It has a recovery point. */
  readonly successor: History;
  /** The files that it can lose once those before it in the list are gone. Its tip is last. */
  readonly parts: readonly ExclusivePart[];
  /** The size of these files. */
  readonly bytes: number;
}

interface ExclusivePart {
  readonly timeline: Timeline;
  /** Other histories need the files up to this index, and the metadata. Undefined if they need nothing. */
  readonly neededThrough: number | undefined;
}

const replaces = (later: History, earlier: History): boolean => isReplacedBy(earlier, generationOf(later));

/**
 * Lists the replaced histories in an order in which they can be deleted, without any of them becoming current
 * again.
 */
export function replacedHistories(catalog: Catalog): ReplacedHistory[] {
  const { histories } = catalog;
  const current = withoutReplaced(histories).filter(({ chains }) => chains.length > 0);

  // The iteration also visits the histories that it adds.
  const successors = new Map(current.map((history) => [history, history]));
  for (const [later, successor] of successors) {
    for (const earlier of histories)
      if (replaces(later, earlier) && !successors.has(earlier)) successors.set(earlier, successor);
  }

  const found: ReplacedHistory[] = [];
  const left = new Set(histories);
  const isReplaced = (history: History) => successors.has(history) && !current.includes(history);
  const hidesAnother = (history: History) =>
    [...left].some((earlier) => replaces(history, earlier) && !current.some((one) => replaces(one, earlier)));

  for (;;) {
    const history = [...left].find((one) => isReplaced(one) && !hidesAnother(one));
    if (history === undefined) return found;

    left.delete(history);
    const parts = exclusiveParts(catalog, history, left);
    const bytes = parts.reduce((sum, part) => sum + bytesOfPart(part), 0);
    found.push({ history, successor: successors.get(history)!, parts, bytes });
  }
}

function exclusiveParts(catalog: Catalog, history: History, others: Iterable<History>): ExclusivePart[] {
  const needed = new Map<Timeline, number>();
  for (const other of others) {
    for (const { timeline, through } of [...other.lineage, ...duplicatePartsOf(catalog, other)])
      needed.set(timeline, Math.max(through, needed.get(timeline) ?? 0));
  }

  // A duplicate is recognized only while the history's own copy of its entries exists, so it goes first.
  const lineage = history.lineage.map(({ timeline }) => timeline);
  const duplicates = duplicatePartsOf(catalog, history)
    .map(({ timeline }) => timeline)
    .filter((timeline) => !lineage.includes(timeline));
  const timelines = new Set([...duplicates, ...lineage]);
  return [...timelines].map((timeline) => ({ timeline, neededThrough: needed.get(timeline) }));
}

function duplicatePartsOf({ duplicates, timelines }: Catalog, history: History) {
  const tips = [...duplicates.keys()].filter((tip) => duplicates.get(tip) === history);
  return tips.flatMap((tip) => historyEndingAt(tip, timelines).lineage);
}

function bytesOfPart({ timeline, neededThrough }: ExclusivePart): number {
  if (neededThrough === undefined) return timeline.bytes;

  const snapshots = timeline.snapshots.filter(({ index }) => index > neededThrough);
  const segments = timeline.segments.filter(({ first }) => first.firstIndex > neededThrough);
  return [...snapshots, ...segments].reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Deletes the files of a replaced history. The snapshots are first, so that nothing can be restored from the
 * rest. The tip is last, because it identifies the rest as replaced.
 * @throws BackupTargetError at the first file that cannot be deleted. No later history of the list may be
 * removed then.
 */
export async function removeHistory(target: BackupTarget, { parts }: ReplacedHistory): Promise<void> {
  for (const { timeline, neededThrough = -1 } of parts) {
    for (const { name, index } of timeline.snapshots) if (index > neededThrough) await target.remove(name);
  }

  for (const { timeline, neededThrough } of parts) {
    // A file that has been uploaded since the listing stays.
    const through = timeline.segments.reduce((max, { last }) => Math.max(max, last.index), 0);
    const source = { timeline: timeline.id, startIndex: (neededThrough ?? -1) + 1, through };
    const files = filesOf(target, source, true);
    for await (const { result } of runAhead(files, ({ name }) => target.remove(name))) await result;

    const isShared = neededThrough !== undefined;
    if (!isShared) await target.remove(formatName({ kind: "metadata", timeline: timeline.id }));
  }
}
