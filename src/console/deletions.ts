/** Finds out when keys were deleted, so that an undo can tell a mistake from the deletions after it. */

import type { RevisionTime } from "../codec/gen/plain.ts";
import { WatchCreateRequest_FilterType } from "../codec/gen/services.ts";
import { rangeOf, type Selected } from "./selection.ts";
import { pastEvents, retainedEvents, timesOf, type Version } from "./store.ts";

/** Keys as they were at a past revision. */
export interface PastKeys {
  readonly selected: readonly Selected[];
  readonly revision: number;
}

/** The keys whose latest deletion has this revision. */
interface DeletedKeys {
  readonly revision: number;
  readonly keys: readonly string[];
}

export interface TimedDeletion extends DeletedKeys {
  /** Undefined if the member has no record. */
  readonly time: RevisionTime | undefined;
}

export interface Deletions {
  /** The latest deletions of the absent keys, earliest first. */
  readonly absent: readonly TimedDeletion[];
  /**
   * The earliest of the latest deletions of all keys. A mistake's keys may exist again, or have lost their
   * leases, and the next deletion must not be taken for it then. Undefined if no key is absent.
   */
  readonly firstRevision: number | undefined;
}

const onlyDeletions = { filters: [WatchCreateRequest_FilterType.NOPUT], fragment: true };
/** The limit of Explore.TimesOf. */
const revisionsPerCall = 1_000;
/** A member records one time per second, so requests without a pause can seem this far apart. */
const pauseMsMin = 2_000;

/**
 * Finds out when `keys`, which have existed in `sources`, were deleted. `absent` are those to restore.
 * @throws CompactedError if the history no longer reaches back to a source.
 */
export async function deletionsOf(
  keys: readonly string[],
  absent: readonly string[],
  sources: readonly PastKeys[],
): Promise<Deletions> {
  if (absent.length === 0) return { absent: [], firstRevision: undefined };

  const latest = new Map<string, number>();
  for (const { selected, revision } of sources) {
    const start_revision = BigInt(revision + 1);
    const watches = selected.map((one) => ({ ...rangeOf(one), ...onlyDeletions, start_revision }));
    await collectLatest(pastEvents(watches), latest);
  }

  // Behind a load balancer, another member may have reported the key as absent.
  const isComplete = absent.every((key) => latest.has(key));
  if (!isComplete) throw new Error("This member has not received all deletions yet. Try again.");

  const revisions = keys.flatMap((key) => latest.get(key) ?? []);
  const firstRevision = revisions.reduce((first, revision) => Math.min(first, revision));
  return { absent: await withTimes(byRevision(absent, latest)), firstRevision };
}

/**
 * Returns the revision of the deletion that has most likely emptied `prefix`, and how many keys were deleted
 * earlier. That is the largest one. A loop sends many of one size, and counts from its start.
 * Undefined if the history has no deletion.
 */
export async function findLargestDeletion(
  prefix: string,
): Promise<{ readonly revision: number; readonly earlierCount: number } | undefined> {
  const latest = new Map<string, number>();
  const watch = { ...rangeOf({ key: prefix, isDirectory: true }), ...onlyDeletions };
  await collectLatest(retainedEvents(watch), latest);
  if (latest.size === 0) return undefined;

  const deletions = byRevision([...latest.keys()], latest);
  const size = deletions.reduce((largest, { keys }) => Math.max(largest, keys.length), 0);
  const largest = await withTimes(deletions.filter(({ keys }) => keys.length === size));

  const timeMsAt = (at: number) => Number(largest[at]!.time?.time_ms ?? 0);
  const first = largest.findLastIndex((_, at) => at === 0 || timeMsAt(at) - timeMsAt(at - 1) >= pauseMsMin);
  const { revision } = largest[first]!;
  return { revision, earlierCount: [...latest.values()].filter((other) => other < revision).length };
}

async function collectLatest(batches: AsyncIterable<Version[]>, latest: Map<string, number>): Promise<void> {
  for await (const events of batches) {
    for (const { key, modRevision } of events) latest.set(key, Math.max(modRevision, latest.get(key) ?? 0));
  }
}

function byRevision(keys: readonly string[], latest: ReadonlyMap<string, number>): DeletedKeys[] {
  const groups = Map.groupBy(keys, (key) => latest.get(key)!);
  return [...groups].map(([revision, keys]) => ({ revision, keys })).sort((a, b) => a.revision - b.revision);
}

async function withTimes(deletions: readonly DeletedKeys[]): Promise<TimedDeletion[]> {
  const timed: TimedDeletion[] = [];
  for (let at = 0; at < deletions.length; at += revisionsPerCall) {
    const some = deletions.slice(at, at + revisionsPerCall);
    const times = await timesOf(some.map(({ revision }) => revision));
    timed.push(...some.map((deletion) => ({ ...deletion, time: times.get(deletion.revision) })));
  }
  return timed;
}
