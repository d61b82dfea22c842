/**
 * A history is a timeline with its ancestors. This file derives its restorable chains and its holes from log
 * positions.
 */

import type { RecoveryPoint } from "./names.ts";
import type { LogSource, SnapshotFile, UnreadableFileError } from "./read-files.ts";
import type { Generation } from "./timeline-file.ts";
import { lastPointOf, type Segment, type Timeline } from "./timelines.ts";

export interface LineagePart {
  readonly timeline: Timeline;
  /** The timeline's files after this index are not part of the history. */
  readonly through: number;
}

/** A snapshot and the unbroken entries after it. Every recovery point in a chain can be restored. */
export interface Chain {
  readonly from: RecoveryPoint;
  readonly to: RecoveryPoint;
  /** In log order; at least one. */
  readonly snapshots: readonly SnapshotFile[];
  readonly segments: readonly Segment[];
}

/** Entries that were uploaded and are no longer in the target. */
export interface Hole {
  readonly firstIndex: number;
  readonly lastIndex: number;
  /** The name of the first file after the hole. */
  readonly before: string;
}

export interface History {
  readonly tip: Timeline;
  /** Oldest first; the last part is the tip. */
  readonly lineage: readonly LineagePart[];
  /** In log order, as are `segments`, `chains` and `holes`. */
  readonly snapshots: readonly SnapshotFile[];
  readonly segments: readonly Segment[];
  readonly chains: readonly Chain[];
  readonly holes: readonly Hole[];
  /** The last index in any file, restorable or not; 0 without files. */
  readonly endIndex: number;
  /** Set if a missing key or an unreadable file left open whether a longer history contains this one. */
  readonly doubt?: UnreadableFileError | undefined;
}

/** `lineage` is ordered oldest first and is not empty. */
export function historyOf(lineage: readonly LineagePart[]): History {
  const snapshots = lineage
    .flatMap(({ timeline, through }) => timeline.snapshots.filter(({ index }) => index <= through))
    .sort((a, b) => a.index - b.index);
  const segments = lineage
    .flatMap(({ timeline, through }) => timeline.segments.filter(({ last }) => last.index <= through))
    .sort((a, b) => a.first.firstIndex - b.first.firstIndex);
  const endIndex = segments.reduce(
    (end, { last }) => Math.max(end, last.index),
    lastPointOf({ snapshots, segments })?.index ?? 0,
  );
  const chains = chainsOf(snapshots, segments);
  const holes = holesOf(lineage, snapshots, segments);
  return { tip: lineage.at(-1)!.timeline, lineage, snapshots, segments, chains, holes, endIndex };
}

function chainsOf(snapshots: readonly SnapshotFile[], segments: readonly Segment[]): Chain[] {
  const chains: {
    from: RecoveryPoint;
    to: RecoveryPoint;
    snapshots: SnapshotFile[];
    segments: Segment[];
  }[] = [];
  let next = 0;
  for (const snapshot of snapshots) {
    let chain = chains.at(-1);
    if (chain === undefined || snapshot.index > chain.to.index) {
      chain = { from: snapshot, to: snapshot, snapshots: [], segments: [] };
      chains.push(chain);
    }
    chain.snapshots.push(snapshot);
    // A later snapshot at the same index shows that nothing was written in between.
    if (snapshot.index === chain.to.index && snapshot.atMs > chain.to.atMs) chain.to = snapshot;

    // The chain grows by each segment that follows it without a gap.
    for (; next < segments.length; next++) {
      const segment = segments[next]!;
      if (segment.first.firstIndex > chain.to.index + 1) break;
      if (segment.last.index <= chain.to.index) continue;

      chain.segments.push(segment);
      chain.to = segment.last;
    }
  }
  return chains;
}

/** Entries before the first snapshot are not checked: retention deletes a snapshot before its entries. */
function holesOf(
  lineage: readonly LineagePart[],
  snapshots: readonly SnapshotFile[],
  segments: readonly Segment[],
): Hole[] {
  const afterGap = new Set<Segment | undefined>();
  for (const { timeline } of lineage) {
    const [snapshot] = timeline.snapshots;
    const [segment] = timeline.segments;
    const isCovered = snapshot && segment && segment.first.firstIndex <= snapshot.index + 1;
    if (timeline.info?.followsGap && isCovered) afterGap.add(segment);
  }

  const holes: Hole[] = [];
  let reached = snapshots[0]?.index ?? Number.MAX_SAFE_INTEGER;
  for (const segment of segments) {
    const { firstIndex, name } = segment.first;
    if (firstIndex > reached + 1 && !afterGap.has(segment)) {
      holes.push({ firstIndex: reached + 1, lastIndex: firstIndex - 1, before: name });
    }
    reached = Math.max(reached, segment.last.index);
  }
  return holes;
}

export const generationOf = ({ lineage }: History): Generation | undefined =>
  lineage.findLast(({ timeline }) => timeline.info?.generation)?.timeline.info?.generation;

/** False if the history has grown since: both clusters have then been running. */
export const isReplacedBy = ({ tip, endIndex }: History, generation: Generation | undefined): boolean =>
  generation?.replaces.some(({ timeline, index }) => timeline === tip.id && index >= endIndex) === true;

export const withoutReplaced = (histories: readonly History[]): History[] =>
  histories.filter((history) => !histories.some((other) => isReplacedBy(history, generationOf(other))));

/** The total size of a chain's files. */
export const bytesOf = ({ snapshots, segments }: Chain): number =>
  [...snapshots, ...segments].reduce((sum, { bytes }) => sum + bytes, 0);

export const describeHole = ({ firstIndex, lastIndex, before }: Hole): string =>
  `entries ${firstIndex} to ${lastIndex} are missing before ${before}`;

/** The timelines that hold the history's entries after `afterIndex`, for `logFiles`. */
export function sourcesAfter({ lineage }: History, afterIndex: number): LogSource[] {
  return lineage.flatMap(({ timeline, through }) => {
    const segment = timeline.segments.find(({ last }) => last.index > afterIndex && last.index <= through);
    if (segment === undefined) return [];
    const startIndex =
      segment.seekIndexes.findLast((index) => index <= afterIndex + 1) ?? segment.first.firstIndex;
    return [{ timeline: timeline.id, startIndex, through }];
  });
}
