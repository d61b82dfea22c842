/** Finds out when keys were deleted, so that the user can tell a mistake from the other deletions. */

import { hasReason } from "../codec/errors/etcd-error.ts";
import type { RevisionTime } from "../codec/gen/plain.ts";
import { WatchCreateRequest_FilterType } from "../codec/gen/services.ts";
import { fromBinaryKey } from "../lib/binary-key.ts";
import type { KeyAndValue } from "../provision/file/key-list.ts";
import { countKeys, rangeOf, type Selected, spanOf } from "./selection.ts";
import { type KeyRange, type PastEvent, pastEvents, retainedEvents, timesOf } from "./store.ts";
import { currentVisit, updateVisit } from "./visit.ts";

/** Keys as they were at a past revision. */
export interface PastKeys {
  readonly selected: readonly Selected[];
  readonly revision: number;
}

/** The keys whose latest deletion has this revision, or belongs to the user's action that starts with it. */
export interface TimedDeletion {
  readonly revision: number;
  readonly keys: readonly string[];
  /** Undefined if the member has no record. */
  readonly time: RevisionTime | undefined;
  /** Whether the user has made it in this tab. */
  readonly isOwn?: boolean;
  /** The earliest revision at which one of the keys was created; 0 if that is unknown. */
  readonly firstCreated?: number;
}

const onlyDeletions = { filters: [WatchCreateRequest_FilterType.NOPUT], fragment: true };
/** The limit of Explore.TimesOf. */
const revisionsPerCall = 1_000;
const rememberedMax = 100;

/** Records that `revisions` are one action, which the history cannot show. Call it again when they grow. */
export function rememberDeletion(revisions: readonly number[]): void {
  const others = currentVisit().deletions.filter(([first]) => first !== revisions[0]);
  updateVisit({ deletions: [...others, revisions].slice(-rememberedMax) });
}

/**
 * Returns the deletion that an undo selects at first, or undefined if that would be a guess. It is the user's
 * own latest action, the only deletion, or one that has emptied the prefix after the previous one had.
 * @param absent The keys that an undo could restore.
 * @param isEmpty Whether the prefix has no keys.
 */
export function deletionToUndo(
  deletions: readonly TimedDeletion[],
  absent: ReadonlySet<string>,
  isEmpty: boolean,
): TimedDeletion | undefined {
  const own = deletions.findLast(({ isOwn }) => isOwn);
  if (own?.keys.some((key) => absent.has(key))) return own;

  const [latest, previous] = [deletions.at(-1), deletions.at(-2)];
  if (previous === undefined) return latest;

  // If a key has outlived the previous deletion, the two can be steps of one action.
  const wasRefilledBetween = (latest?.firstCreated ?? 0) > previous.revision;
  return isEmpty && wasRefilledBetween ? latest : undefined;
}

/**
 * Yields the deletions of the selected keys after `revision`. It may also yield those of keys between them.
 * @throws CompactedError if the history no longer reaches back that far.
 */
export async function* deletionsAfter(
  { selected, revision }: PastKeys,
  withValues = false,
): AsyncGenerator<PastEvent[]> {
  const options = { ...onlyDeletions, prev_kv: withValues, start_revision: BigInt(revision + 1) };
  try {
    // The server reads the history once for each watch.
    yield* pastEvents([{ ...spanOf(selected), ...options }]);
  } catch (error) {
    if (!hasReason(error, "permissionDenied")) throw error;
    yield* pastEvents(selected.map((one) => ({ ...rangeOf(one), ...options })));
  }
}

/**
 * Returns the latest deletions of `keys`, which have existed in `source`, earliest first. It includes keys
 * that exist again, or else the next deletion would be taken for the mistake when an undo is repeated.
 * @param absent The keys that are known to have been deleted.
 * @throws CompactedError if the history no longer reaches back to the source.
 */
export async function deletionsOf(
  keys: readonly string[],
  absent: readonly string[],
  source: PastKeys,
): Promise<TimedDeletion[]> {
  if (absent.length === 0) return [];
  const latest = await latestByKey(deletionsAfter(source));

  // Behind a load balancer, another member may have reported the key as absent.
  const isComplete = absent.every((key) => latest.has(key));
  if (!isComplete) throw new Error("This member has not received all deletions yet. Try again.");

  return byRevision(keys.flatMap((key) => latest.get(key) ?? []));
}

export interface DeletedKeys {
  /** Each key as it was just before its latest deletion. */
  readonly keys: readonly KeyAndValue[];
  /** Earliest first. */
  readonly deletions: readonly TimedDeletion[];
  /** The keys whose deletion is in the history, but whose value has been compacted. */
  readonly compacted: readonly string[];
}

/** Reads all keys in `ranges` that have a deletion in the history. `onRead` receives their number so far. */
export async function deletedKeysIn(
  ranges: readonly KeyRange[],
  onRead = (_count: number) => {},
): Promise<DeletedKeys> {
  async function* batches() {
    for (const { key, rangeEnd } of ranges) {
      const range = { key: fromBinaryKey(key), range_end: fromBinaryKey(rangeEnd) };
      yield* retainedEvents({ ...range, ...onlyDeletions, prev_kv: true });
    }
  }
  const events = [...(await latestByKey(batches(), onRead)).values()];

  return {
    keys: events.flatMap((event) => deletedVersionOf(event) ?? []),
    deletions: await byRevision(events),
    compacted: events.filter(({ previous }) => previous === undefined).map(({ key }) => key),
  };
}

/**
 * Returns `keys`, each as it was just before its latest deletion if it has been deleted again since `since`.
 */
export async function withLastValues(keys: readonly KeyAndValue[], since: PastKeys): Promise<KeyAndValue[]> {
  // A watch that starts in the future reports no progress.
  const { revision } = await countKeys(since.selected.slice(0, 1));
  if (revision <= since.revision) return [...keys];

  const later = await latestByKey(deletionsAfter(since, true));
  return keys.map((one) => deletedVersionOf(later.get(one.key)) ?? one);
}

function deletedVersionOf(event: PastEvent | undefined): KeyAndValue | undefined {
  if (event?.previous === undefined) return undefined;

  const { key, value, lease } = event.previous;
  return { key, value, ...(lease !== 0n && { lease }) };
}

async function latestByKey(
  batches: AsyncIterable<PastEvent[]>,
  onRead = (_count: number) => {},
): Promise<Map<string, PastEvent>> {
  const latest = new Map<string, PastEvent>();
  for await (const events of batches) {
    for (const event of events) latest.set(event.key, event);
    onRead(latest.size);
  }
  return latest;
}

async function byRevision(events: readonly PastEvent[]): Promise<TimedDeletion[]> {
  const actions = currentVisit().deletions;
  const ownStarts = new Map(actions.flatMap((action) => action.map((revision) => [revision, action[0]!])));
  const startOf = ({ modRevision }: PastEvent) => ownStarts.get(modRevision) ?? modRevision;
  const groups = [...Map.groupBy(events, startOf)].sort(([a], [b]) => a - b);

  const deletions: TimedDeletion[] = [];
  for (let at = 0; at < groups.length; at += revisionsPerCall) {
    const some = groups.slice(at, at + revisionsPerCall);
    const times = await timesOf(some.map(([revision]) => revision));
    for (const [revision, deleted] of some) {
      deletions.push({
        revision,
        keys: deleted.map(({ key }) => key),
        time: times.get(revision),
        isOwn: ownStarts.has(revision),
        firstCreated: deleted.reduce(
          (first, { previous }) => Math.min(first, previous?.createRevision ?? 0),
          Number.POSITIVE_INFINITY,
        ),
      });
    }
  }
  return deletions;
}
