/**
 * Decides which files of the member's own history have expired. That history always keeps its latest snapshot
 * with the entries after it, and every other history keeps all its files. The rules and their reasons are in
 * ../DESIGN.md.
 */
import type { Catalog } from "../catalog.ts";
import { fingerprintOf } from "../fingerprint.ts";
import type { History } from "../histories.ts";
import { formatName } from "../names.ts";
import { filesOf } from "../read-files.ts";
import type { BackupTarget } from "../target.ts";
import { ancestry, endIndexOf, type Timeline } from "../timelines.ts";

export interface RetentionPolicy {
  /** `--backup-retention`; 0 keeps every recovery point. */
  readonly retentionMs: number;
  /** `--backup-keep`; 0 keeps any number of snapshots. */
  readonly snapshotsMax: number;
}

export interface RetentionContext {
  readonly policy: RetentionPolicy;
  /** The history that this member writes. */
  readonly history: History;
  /** The name of its latest snapshot that was read back. */
  readonly verified: string | undefined;
  readonly wallMs: number;
  /** For how many monotonic milliseconds this process has known each snapshot of the history, by name. */
  readonly observedMs: ReadonlyMap<string, number>;
}

/** This many clock jumps in one direction indicate a server that runs only occasionally. */
const jumpsMax = 8;

/** The indexes of one timeline that one history needs. */
interface Kept {
  readonly firstIndex: number;
  readonly through: number;
}

/**
 * Yields the expired files in batches. A batch must be deleted before the next one, and its files may be
 * deleted in any order. Snapshots come first, oldest first, so that an interrupted run leaves no chain with a
 * hole.
 */
export async function* expiredFiles(
  target: BackupTarget,
  catalog: Catalog,
  context: RetentionContext,
): AsyncGenerator<readonly string[], void, undefined> {
  const { histories, timelines, duplicates } = catalog;
  const own = context.history;
  if (!isReadable(own)) return;

  const expiredCount = expiredSnapshotCount(timelines, context);
  const expiredSnapshots = new Set(own.snapshots.slice(0, expiredCount));
  const others = histories.filter((history) => history !== own);
  const keptSnapshots = new Set([
    ...own.snapshots.slice(expiredCount),
    ...others.flatMap(({ snapshots }) => snapshots),
  ]);

  const ownFirstIndex = await firstKeptIndex(target, expiredCount, context);
  const kept = keptRanges(catalog, own, ownFirstIndex);

  const snapshots = [...timelines.values()].flatMap((timeline) =>
    timeline.snapshots.filter((file) => {
      if (keptSnapshots.has(file)) return false;
      return expiredSnapshots.has(file) || !covers(kept.get(timeline)!, file.index, file.index);
    }),
  );
  for (const { name } of snapshots.sort((a, b) => a.index - b.index)) yield [name];

  // Duplicates first: they are recognized only while the history's own copy of their entries exists.
  for (const timeline of new Set([...duplicates.keys(), ...timelines.values()])) {
    if (timeline.listError !== undefined) continue;

    const ranges = kept.get(timeline)!;
    yield* expiredEntries(target, timeline, ranges);

    const endIndex = endIndexOf(timeline);
    const isUnneeded = ranges.every(({ firstIndex, through }) => Math.min(endIndex, through) < firstIndex);
    if (isUnneeded) yield [formatName({ kind: "metadata", timeline: timeline.id })];
  }
}

/**
 * The indexes to keep in each timeline. Another history also keeps the ancestors that it shares with `own`.
 */
function keptRanges(
  { histories, timelines, duplicates }: Catalog,
  own: History,
  ownFirstIndex: number,
): Map<Timeline, Kept[]> {
  const kept = new Map<Timeline, Kept[]>([...timelines.values()].map((timeline) => [timeline, []]));

  const tips = [...histories.map((history) => [history.tip, history] as const), ...duplicates];
  for (const [tip, history] of tips) {
    const firstIndex = history === own ? ownFirstIndex : 0;
    for (const { timeline, through } of ancestry(tip, timelines))
      kept.get(timeline)!.push({ firstIndex, through });
  }

  // A timeline that belongs to no history has corrupt links. It is left to the operator.
  for (const ranges of kept.values()) {
    if (ranges.length === 0) ranges.push({ firstIndex: 0, through: Number.MAX_SAFE_INTEGER });
  }
  return kept;
}

/** Whether one of the ranges includes all indexes from `first` to `last`. */
const covers = (kept: readonly Kept[], first: number, last: number): boolean =>
  kept.some(({ firstIndex, through }) => firstIndex <= first && last <= through);

/** Yields the entries files of a timeline that end outside `kept`. */
async function* expiredEntries(
  target: BackupTarget,
  { id, segments }: Timeline,
  kept: readonly Kept[],
): AsyncGenerator<readonly string[], void, undefined> {
  const affected = segments.filter(({ first, last }) => !covers(kept, first.index, last.index));
  if (affected.length === 0) return;

  // Files uploaded since the catalog was read are after `through`.
  const source = {
    timeline: id,
    startIndex: affected[0]!.first.firstIndex,
    through: affected.at(-1)!.last.index,
  };

  let batch: string[] = [];
  for await (const { name, index } of filesOf(target, source, true)) {
    const isRestKept = covers(kept, index, source.through);
    if (isRestKept) break;

    if (!covers(kept, index, index)) batch.push(name);
    if (batch.length >= 1000) {
      yield batch;
      batch = [];
    }
  }
  if (batch.length > 0) yield batch;
}

/** Files that end before the returned index have expired. */
async function firstKeptIndex(
  target: BackupTarget,
  expiredCount: number,
  { history, policy }: RetentionContext,
): Promise<number> {
  const oldest = history.snapshots[expiredCount];
  const isUnlimited = policy.retentionMs === 0 && policy.snapshotsMax === 0;
  if (oldest === undefined || isUnlimited) return 0;
  if (history.segments.every(({ first }) => first.index >= oldest.index)) return oldest.index;
  // The next leader recognizes its history by the last request, which in an idle cluster may precede every
  // snapshot.
  const { entries } = await fingerprintOf(target, history);
  return Math.min(oldest.index, entries[0]?.index ?? oldest.index);
}

const isReadable = ({ lineage }: History): boolean =>
  lineage.every(({ timeline }) => timeline.listError === undefined);

/** How many of the history's oldest snapshots have expired. */
function expiredSnapshotCount(timelines: Catalog["timelines"], context: RetentionContext): number {
  const { policy, history, verified } = context;
  const { snapshots } = history;
  // A snapshot expires when its successor is older than the retention period.
  const byAge = Math.max(0, lastOlderThan(policy.retentionMs || Infinity, timelines, context));
  const byCount = policy.snapshotsMax === 0 ? 0 : snapshots.length - policy.snapshotsMax;
  // An older snapshot is deleted only after a later one was read back successfully.
  const verifiedAt = snapshots.findIndex(({ name }) => name === verified);
  return Math.max(0, Math.min(Math.max(byAge, byCount), verifiedAt));
}

/**
 * The position of the last snapshot that is older than `retentionMs`, or -1. Age is the sum of the steps
 * between consecutive snapshots. Writers schedule snapshots on the monotonic clock, so a step far longer than
 * their interval is a clock jump or downtime, and counts as zero. The steps of an idle cluster are that long
 * too, so a snapshot is also at least as old as this process has observed it.
 */
function lastOlderThan(
  retentionMs: number,
  timelines: Catalog["timelines"],
  context: RetentionContext,
): number {
  const { snapshots } = context.history;
  let ageMs = 0;
  let jumps = 0;
  let ageWithJumpsMs = context.observedMs.get(snapshots.at(-1)?.name ?? "") ?? 0;

  for (let at = snapshots.length - 1; at >= 0; at--) {
    const { name, atMs, timeline } = snapshots[at]!;
    ageMs = Math.max(ageMs, context.observedMs.get(name) ?? 0);

    const jumpedAgeMs = jumps >= jumpsMax ? ageWithJumpsMs : 0;
    const wallAgeMs = context.wallMs - atMs;
    if (Math.min(Math.max(ageMs, jumpedAgeMs), wallAgeMs) > retentionMs) return at;

    const stepMs = atMs - (snapshots[at - 1]?.atMs ?? atMs);
    const intervalMs = timelines.get(timeline)?.info?.snapshotIntervalMs ?? Infinity;
    const isPlausible = Math.abs(stepMs) <= 1.25 * intervalMs + 60_000;
    if (isPlausible) ageMs += stepMs;
    else jumps += Math.sign(stepMs);
    ageWithJumpsMs += stepMs;
  }
  return -1;
}
