/** Finds out how far the log in a backup is the same as a member's WAL. */

import { compareEntries, type EntryDigest, readDigests } from "../../replication/raft/base/entry-digests.ts";
import type { WantedBase } from "./base-source.ts";

/** Bounds the memory of a comparison. Logs that have forked earlier than this are not compared. */
const comparedEntriesMax = 200_000;

/** Consecutive entries of the other log. */
export interface LogPart {
  /** The last of them. */
  readonly index: number;
  /** Empty if they are unreadable. */
  read(): Promise<readonly EntryDigest[]>;
}

export interface SharedPrefix {
  /** The other log is the member's up to this entry; 0 if nothing shows that. */
  readonly index: number;
  /** Whether it has other entries than the WAL after that. */
  readonly hasForked: boolean;
}

/**
 * Reads `parts`, the latest first, until one has a request that the WAL has too.
 * @param knownIndex How far the other log is the member's according to the member's records. A difference
 * between the entries up to there overrules that.
 */
export async function sharedPrefix(
  { files, wal }: WantedBase,
  parts: AsyncIterable<LogPart> | Iterable<LogPart>,
  knownIndex: number,
): Promise<SharedPrefix> {
  let own: ReadonlyMap<number, EntryDigest> | undefined;
  let firstIndex = 0;
  let forkIndex = Number.POSITIVE_INFINITY;
  const upTo = (index: number) => ({
    index: forkIndex <= knownIndex ? index : Math.max(index, knownIndex),
    hasForked: Number.isFinite(forkIndex),
  });

  for await (const part of parts) {
    if (own === undefined) {
      const lastIndex = Math.min(part.index, wal.end.index);
      firstIndex = lastIndex - comparedEntriesMax;
      own = await readDigests(files, firstIndex, lastIndex);
    }
    if (part.index < firstIndex) break;

    for (const digest of (await part.read()).toReversed()) {
      const result = compareEntries(own.get(digest.index), digest);
      if (result === "same") return upTo(digest.index);
      if (result !== "unknown") forkIndex = digest.index;
    }
  }
  return upTo(0);
}
