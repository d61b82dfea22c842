/**
 * Summarizes the timelines of a target. Memory grows with the number of timelines and snapshots, not of
 * entries files.
 */
import { isTimelineId, parseName, type RecoveryPoint } from "./names.ts";
import {
  BadFileError,
  type LogFile,
  runAhead,
  type SnapshotFile,
  tryRead,
  UnreadableFileError,
} from "./read-files.ts";
import type { BackupTarget, ListOptions } from "./target.ts";
import { readTimelineFile, type TimelineInfo, type TimelineLink } from "./timeline-file.ts";

/** What is known about a timeline without listing its files. */
export interface TimelineHead {
  readonly id: string;
  /** Undefined if the metadata is missing or bad. */
  readonly info: TimelineInfo | undefined;
  /** Set if the metadata is corrupt. */
  readonly infoError: string | undefined;
  /** Set if the metadata may be intact, but could not be read. The timeline may belong to any history. */
  readonly readError?: string | undefined;
  /** From `info`, or else from the copy in a child's metadata. The grandparent if the parent was deleted. */
  readonly parent: TimelineLink | undefined;
  /** The indexes after which other timelines continue this one. */
  readonly childIndexes: ReadonlySet<number>;
}

/**
 * Consecutive entries files of one timeline. A segment ends at a hole, where a child starts, and where the
 * clock went backwards.
 */
export interface Segment {
  readonly first: LogFile;
  last: LogFile;
  files: number;
  bytes: number;
  /** The last `recentFilesMax` files. */
  readonly recent: LogFile[];
  /** The first index of every 1,000th file, from which a later scan can start. */
  readonly seekIndexes: number[];
}

export interface Timeline extends TimelineHead {
  /** In log order. */
  readonly snapshots: readonly SnapshotFile[];
  readonly segments: readonly Segment[];
  readonly bytes: number;
  /** Set if the files could not be listed. The timeline then appears empty. */
  readonly listError: string | undefined;
}

export interface ScanOptions extends Omit<ListOptions, "startAfter"> {
  readonly signal?: AbortSignal;
}

export const recentFilesMax = 32;

interface MutableHead extends TimelineHead {
  parent: TimelineLink | undefined;
  readonly childIndexes: Set<number>;
}

/** Reads every timeline's metadata. @throws BackupTargetError if the target is unreachable. */
export async function readHeads(target: BackupTarget): Promise<ReadonlyMap<string, TimelineHead>> {
  const directories = await target.directories();
  const ids = directories.filter(isTimelineId);

  const heads = new Map<string, MutableHead>();
  const read = (id: string) => tryRead(target, () => readTimelineFile(target, id));
  for await (const { item: id, result } of runAhead(ids, read)) {
    const found = await result;
    const info = found instanceof BadFileError ? undefined : found;
    const error = found instanceof BadFileError && !found.isMissing ? found : undefined;
    const errors =
      error instanceof UnreadableFileError
        ? { infoError: undefined, readError: error.message }
        : { infoError: error?.message };
    heads.set(id, { id, info, ...errors, parent: info?.parent, childIndexes: new Set() });
  }

  for (const head of heads.values()) repairLink(head, heads);

  for (const { parent } of heads.values()) {
    if (parent) heads.get(parent.timeline)?.childIndexes.add(parent.index);
  }
  return heads;
}

/**
 * A timeline's metadata has a copy of its parent's link, which keeps the history connected if the parent is
 * deleted or corrupt.
 */
function repairLink(head: MutableHead, heads: ReadonlyMap<string, MutableHead>): void {
  const { parent: link, grandparent } = head.info ?? {};
  if (link === undefined || grandparent === undefined) return;

  const parent = heads.get(link.timeline);
  if (parent === undefined) {
    if (heads.has(grandparent.timeline)) head.parent = grandparent;
  } else if (parent.info === undefined) {
    parent.parent ??= grandparent;
  }
}

/** Lists one timeline's files. @throws BackupTargetError if the target is unreachable. */
export async function scanTimeline(
  target: BackupTarget,
  head: TimelineHead,
  options: ScanOptions,
): Promise<Timeline> {
  const found = await tryRead(target, () => summarize(target, head, options), options.signal);
  if (!(found instanceof BadFileError)) return found;
  return withoutFiles(head, found.message);
}

export const withoutFiles = (head: TimelineHead, listError?: string): Timeline => ({
  ...head,
  snapshots: [],
  segments: [],
  bytes: 0,
  listError,
});

async function summarize(
  target: BackupTarget,
  head: TimelineHead,
  { signal, ...hints }: ScanOptions,
): Promise<Timeline> {
  const snapshots: SnapshotFile[] = [];
  const segments: Segment[] = [];
  let bytes = 0;
  let previous = "";
  for await (const page of target.scan(`${head.id}/`, hints)) {
    signal?.throwIfAborted();
    for (const listed of page) {
      if (listed.name < previous)
        throw new Error(`${target.location}: the listing is not sorted at ${listed.name}`);
      previous = listed.name;

      const name = parseName(listed.name);
      if (name === undefined) continue;
      bytes += listed.bytes;
      if (name.kind === "snapshot") snapshots.push(Object.assign(name, listed));
      else if (name.kind === "entries") append(segments, Object.assign(name, listed), head);
    }
  }
  return { ...head, snapshots, segments, bytes, listError: undefined };
}

function continues({ last }: Segment, file: LogFile, { childIndexes }: TimelineHead): boolean {
  const isNext = file.firstIndex === last.index + 1;
  const clockWentBack = file.atMs < last.atMs;
  return isNext && !clockWentBack && !childIndexes.has(last.index);
}

function append(segments: Segment[], file: LogFile, head: TimelineHead): void {
  let segment = segments.at(-1);
  if (segment === undefined || !continues(segment, file, head)) {
    segment = { first: file, last: file, files: 0, bytes: 0, recent: [], seekIndexes: [] };
    segments.push(segment);
  }

  if (segment.files % 1000 === 0) segment.seekIndexes.push(file.firstIndex);
  segment.files++;
  segment.last = file;
  segment.bytes += file.bytes;

  segment.recent.push(file);
  if (segment.recent.length > recentFilesMax) segment.recent.shift();
}

/** The last position that the timeline's own files hold. */
export function lastPointOf({
  snapshots,
  segments,
}: Pick<Timeline, "snapshots" | "segments">): RecoveryPoint | undefined {
  const snapshot = snapshots.at(-1);
  const file = segments.at(-1)?.last;
  if (snapshot === undefined || file === undefined) return snapshot ?? file;
  return snapshot.index > file.index ? snapshot : file;
}

/** The last index of a timeline. One without files ends where it starts. */
export const endIndexOf = (timeline: Timeline): number =>
  lastPointOf(timeline)?.index ?? timeline.parent?.index ?? 0;

/**
 * Yields `tip` and its ancestors, each with the last index that it contributes. Stops at a timeline that no
 * longer exists.
 */
export function* ancestry<Head extends TimelineHead>(
  tip: Head,
  timelines: ReadonlyMap<string, Head>,
  through = Number.MAX_SAFE_INTEGER,
): Generator<{ readonly timeline: Head; readonly through: number }, void, undefined> {
  const seen = new Set<Head>();
  let last = through;
  let timeline: Head | undefined = tip;

  // Corrupt links may form a cycle.
  while (timeline !== undefined && !seen.has(timeline)) {
    seen.add(timeline);
    yield { timeline, through: last };
    const parent: TimelineLink | undefined = timeline.parent;
    last = Math.min(last, parent?.index ?? 0);
    timeline = parent && timelines.get(parent.timeline);
  }
}
