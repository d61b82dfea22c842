/**
 * Lists one level of the `/`-separated key hierarchy. The server does the listing, at a cost proportional to
 * the number of entries returned rather than the keys below them.
 */
import { fromBase64, toBase64 } from "./bytes.ts";
import { read } from "./cluster.ts";

export interface Entry {
  /** The key or, for a directory, its prefix including the trailing `/`. */
  readonly key: string;
  readonly isDirectory: boolean;
  /** The number of keys in a directory, if counting was requested. */
  readonly count: number;
}

export interface LevelRange {
  /** The common prefix; entry names start after it. */
  readonly prefix: string;
  readonly from: string;
  /** "\0" means unbounded. */
  readonly end: string;
  readonly limit: number;
}

export interface Level {
  readonly entries: Entry[];
  /** The start key of the next page, or undefined on the last page. */
  readonly next: string | undefined;
}

interface ListLevelResponse {
  readonly entries?: readonly {
    readonly key?: string;
    readonly isBranch?: boolean;
    readonly count?: string;
  }[];
  readonly next?: string;
}

/**
 * Reads one page of a level. `count` also counts the keys in each directory, in time proportional to their
 * number.
 */
export async function readLevel({ prefix, from, end, limit }: LevelRange, count = false): Promise<Level> {
  const { entries = [], next } = await read<ListLevelResponse>("etclitepb.Explore/ListLevel", {
    prefixLength: prefix.length,
    // Keys cannot be empty, so "\0" denotes the start of the key space.
    key: toBase64(from === "" ? "\0" : from),
    rangeEnd: toBase64(end),
    separator: toBase64("/"),
    limit,
    count,
  });
  return {
    entries: entries.map((entry) => ({
      key: fromBase64(entry.key),
      isDirectory: entry.isBranch ?? false,
      count: Number(entry.count ?? 0),
    })),
    next: next === undefined ? undefined : fromBase64(next),
  };
}

/**
 * Returns an entry's name within its level. A key equal to its directory's prefix gets the directory's name.
 */
export const nameOf = ({ key }: Entry, prefix: string): string =>
  key.slice(prefix.length) || key.slice(key.slice(0, -1).lastIndexOf("/") + 1);
