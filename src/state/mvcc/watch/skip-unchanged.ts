/** Lets the watchers of a few single keys skip the history of all other keys. */
import { jumpRevisions, type Revision } from "../../../lib/ids.ts";
import type { BinaryKey } from "../../../storage/backend/backend.ts";
import type { Cursor } from "./cursor.ts";
import type { WatchSource } from "./types.ts";

/** Every slice of a cursor visits all its keys. */
const keysMax = 1024;
/** Bounds the duration of a step. The next one continues with the other keys. */
const lookupsMax = 64;
/** A lookup takes as long as reading about this many rows of the history. */
const revisionsPerLookup = 8;
/** The end of a revision jump, which `deliverSlice` must see whatever the cursor's keys are. */
const jumpMarker = "" as BinaryKey;

/**
 * Returns the revision, at most `head`, up to which no watcher of `cursor` has an event. That is the cursor's
 * position if finding out would cost more than reading on.
 */
export function unchangedUpTo(source: WatchSource, cursor: Cursor, head: Revision): Revision {
  const { position } = cursor;
  const groups = cursor.index.singleKeys(keysMax);
  if (groups === undefined) return position;

  const { slowReads } = source;
  let end: number = head;
  let lookups = 0;
  for (const [key, group] of groups) {
    // A cursor never returns to before the position of a lookup, so its result holds until it is passed.
    if (group.unchangedUpTo < position) {
      lookups++;
      const pays = end - position >= lookups * revisionsPerLookup;
      const mayContinue = lookups <= lookupsMax && source.slowReads === slowReads;
      if (!pays || !mayContinue) return position;

      group.unchangedUpTo = source.unchangedUpTo(key, position);
    }
    end = Math.min(end, group.unchangedUpTo);
  }

  if (head > jumpRevisions) end = Math.min(end, source.unchangedUpTo(jumpMarker, position));
  return end as Revision;
}
