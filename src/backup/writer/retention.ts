/**
 * Decides which files have expired. Each history is handled separately and always keeps its latest snapshot with the entries after it.
 * Replaced histories expire completely (replaced-histories.ts). The rules and their reasons are in ../DESIGN.md.
 */
import type { Catalog } from "../catalog.ts";
import { fingerprintOf } from "../fingerprint.ts";
import type { History } from "../histories.ts";
import { formatName } from "../names.ts";
import { filesOf, type SnapshotFile } from "../read-files.ts";
import type { BackupTarget } from "../target.ts";
import { ancestry, lastPointOf, type Timeline } from "../timelines.ts";

export interface RetentionPolicy {
  /** `--backup-retention`; 0 keeps every recovery point. */
  readonly retentionMs: number;
  /** `--backup-keep`; 0 keeps any number of snapshots. */
  readonly snapshotsMax: number;
}

export interface RetentionContext {
  readonly policy: RetentionPolicy;
  /** The history that this member writes, and the name of its latest verified snapshot. */
  readonly own: { readonly history: History; readonly verified: string | undefined } | undefined;
  readonly wallMs: number;
  /** For how many monotonic milliseconds this process has known the history's latest snapshot, or its end if it has none. */
  readonly observedMs: (history: History) => number;
}

const dayMs = 24 * 3_600_000;
/** Assumed for a history that does not record its `--backup-retention`: that flag's default. */
const unknownRetentionMs = 7 * dayMs;
/** This many clock jumps in one direction indicate a server that runs only occasionally. */
const jumpsMax = 8;

/** The indexes of one timeline that one history needs. */
interface Kept {
  readonly firstIndex: number;
  readonly through: number;
}

/**
 * Yields the expired files in batches. A batch must be deleted before the next one, and its files may be deleted in any order.
 * Snapshots come first, oldest first, so that an interrupted run leaves no window with a hole.
 */
export async function* expiredFiles(
  target: BackupTarget,
  { histories, timelines, duplicates }: Catalog,
  context: RetentionContext,
): AsyncGenerator<readonly string[], void, undefined> {
  const kept = new Map<Timeline, Kept[]>([...timelines.values()].map((timeline) => [timeline, []]));
  const firstIndexes = new Map<History, number>();
  const expiredSnapshots = new Set<SnapshotFile>();
  const keptSnapshots = new Set<SnapshotFile>();
  for (const history of histories) {
    const count = expiredSnapshotCount(history, timelines, context);
    for (const [at, file] of history.snapshots.entries())
      (at < count ? expiredSnapshots : keptSnapshots).add(file);
    const firstIndex = await firstKeptIndex(target, history, count, context);
    firstIndexes.set(history, firstIndex);
    for (const { timeline, through } of history.lineage) kept.get(timeline)!.push({ firstIndex, through });
  }
  for (const [tip, history] of duplicates) {
    const firstIndex = firstIndexes.get(history)!;
    for (const { timeline, through } of ancestry(tip, timelines))
      kept.get(timeline)!.push({ firstIndex, through });
  }
  // A timeline that belongs to no history has corrupt links. It is left to the operator.
  for (const ranges of kept.values())
    if (ranges.length === 0) ranges.push({ firstIndex: 0, through: Number.MAX_SAFE_INTEGER });
  const isKept = (timeline: Timeline, index: number) =>
    kept.get(timeline)!.some(({ firstIndex, through }) => firstIndex <= index && index <= through);
  const snapshots = [...timelines.values()].flatMap((timeline) =>
    timeline.snapshots.filter(
      (file) => !keptSnapshots.has(file) && (expiredSnapshots.has(file) || !isKept(timeline, file.index)),
    ),
  );
  for (const { name } of snapshots.sort((a, b) => a.index - b.index)) yield [name];
  // Duplicates first: they are recognized only while the history's own copy of their entries exists.
  for (const timeline of new Set([...duplicates.keys(), ...timelines.values()])) {
    if (timeline.listError !== undefined) continue;
    yield* expiredEntries(target, timeline, kept.get(timeline)!);
    const endIndex = lastPointOf(timeline)?.index ?? timeline.parent?.index ?? 0;
    if (kept.get(timeline)!.every(({ firstIndex, through }) => Math.min(endIndex, through) < firstIndex)) {
      yield [formatName({ kind: "metadata", timeline: timeline.id })];
    }
  }
}

/** Yields the entries files of a timeline that end outside `kept`. */
export async function* expiredEntries(
  target: BackupTarget,
  { id, segments }: Timeline,
  kept: readonly Kept[],
): AsyncGenerator<readonly string[], void, undefined> {
  const isKept = (first: number, last: number) =>
    kept.some(({ firstIndex, through }) => firstIndex <= first && last <= through);
  const affected = segments.filter(({ first, last }) => !isKept(first.index, last.index));
  if (affected.length === 0) return;
  // Files uploaded since the catalog was read are after `through`.
  const source = {
    timeline: id,
    startIndex: affected[0]!.first.firstIndex,
    through: affected.at(-1)!.last.index,
  };
  let batch: string[] = [];
  for await (const { name, index } of filesOf(target, source, true)) {
    if (isKept(index, source.through)) break;
    if (!isKept(index, index)) batch.push(name);
    if (batch.length < 1000) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}

/** Files that end before the returned index have expired. */
async function firstKeptIndex(
  target: BackupTarget,
  history: History,
  expiredCount: number,
  context: RetentionContext,
): Promise<number> {
  const oldest = history.snapshots[expiredCount];
  if (!isReadable(history)) return 0;
  const retentionMs = retentionMsOf(history, context);
  if (oldest === undefined) {
    // Nothing can be restored. The first snapshot may still be uploading.
    const isAbandoned =
      history !== context.own?.history && context.observedMs(history) > Math.max(retentionMs, dayMs);
    return isAbandoned ? Number.MAX_SAFE_INTEGER : 0;
  }
  const isUnlimited =
    retentionMs === Infinity && (history !== context.own?.history || context.policy.snapshotsMax === 0);
  if (isUnlimited) return 0;
  if (history.segments.every(({ first }) => first.index >= oldest.index)) return oldest.index;
  // The next leader recognizes its history by the last request, which in an idle cluster may precede every snapshot.
  const { entries } = await fingerprintOf(target, history);
  return Math.min(oldest.index, entries[0]?.index ?? oldest.index);
}

const isReadable = ({ lineage }: History): boolean =>
  lineage.every(({ timeline }) => timeline.listError === undefined);

/** Another server's history is kept at least as long as that server was configured to keep it. */
export function retentionMsOf(history: History, { policy, own }: RetentionContext): number {
  const recordedMs =
    history === own?.history ? policy.retentionMs : (history.tip.info?.retentionMs ?? unknownRetentionMs);
  return Math.max(policy.retentionMs || Infinity, recordedMs || Infinity);
}

/** How many of the history's oldest snapshots have expired. */
function expiredSnapshotCount(
  history: History,
  timelines: Catalog["timelines"],
  context: RetentionContext,
): number {
  const { policy, own } = context;
  const { snapshots } = history;
  if (!isReadable(history)) return 0;
  // A snapshot expires when its successor is older than the retention period.
  const byAge = Math.max(0, lastOlderThan(retentionMsOf(history, context), history, timelines, context));
  if (history !== own?.history) return byAge;
  const byCount = policy.snapshotsMax === 0 ? 0 : snapshots.length - policy.snapshotsMax;
  // An older snapshot is deleted only after a later one was read back successfully.
  const verifiedAt = snapshots.findIndex(({ name }) => name === own.verified);
  return Math.max(0, Math.min(Math.max(byAge, byCount), verifiedAt));
}

/**
 * The position of the last snapshot that is older than `retentionMs`, or -1. Age is the sum of the steps between consecutive snapshots.
 * Writers schedule snapshots on the monotonic clock, so a step far longer than their interval is a clock jump or downtime, and counts
 * as zero.
 */
export function lastOlderThan(
  retentionMs: number,
  history: History,
  timelines: Catalog["timelines"],
  context: RetentionContext,
): number {
  const { snapshots } = history;
  let ageMs = context.observedMs(history);
  let [jumps, jumpedMs] = [0, 0];
  for (let at = snapshots.length - 1; at >= 0; at--) {
    const { atMs, timeline } = snapshots[at]!;
    if (Math.min(ageMs + (jumps >= jumpsMax ? jumpedMs : 0), context.wallMs - atMs) > retentionMs) return at;
    const stepMs = atMs - (snapshots[at - 1]?.atMs ?? atMs);
    const stepMsMax = 1.25 * (timelines.get(timeline)?.info?.snapshotIntervalMs ?? Infinity) + 60_000;
    if (Math.abs(stepMs) <= stepMsMax) ageMs += stepMs;
    else [jumps, jumpedMs] = [jumps + Math.sign(stepMs), jumpedMs + stepMs];
  }
  return -1;
}
