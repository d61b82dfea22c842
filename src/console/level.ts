/**
 * Lists one level of the key hierarchy. The server does the listing, at a cost proportional to
 * the number of entries returned rather than the keys below them.
 */

import { fromBinaryKey, toBinaryKey } from "../lib/binary-key.ts";
import { rangeStart } from "./bytes.ts";
import { read } from "./cluster.ts";
import { explore } from "./extensions.ts";
import { parentOf, separator } from "./separator.ts";

export interface Entry {
  /** The key or, for a directory, its prefix including the trailing separator. */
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
  /** 0 for the server's maximum. */
  readonly limit: number;
  /** 0 for the current one. */
  readonly revision: number;
}

export interface Level {
  readonly entries: Entry[];
  /** The start key of the next page, or undefined on the last page. */
  readonly next: string | undefined;
}

/**
 * Reads one page of a level. `count` also counts the keys in each directory, in time proportional to their
 * number.
 */
export async function readLevel(level: LevelRange, count = false): Promise<Level> {
  const { prefix, from, end, limit, revision } = level;
  const { entries, next } = await read(explore.listLevel, {
    prefix_length: BigInt(prefix.length),
    key: rangeStart(from),
    range_end: fromBinaryKey(end),
    separator: fromBinaryKey(separator()),
    limit: BigInt(limit),
    revision: BigInt(revision),
    count,
  });
  return {
    entries: entries.map((entry) => ({
      key: toBinaryKey(entry.key),
      isDirectory: entry.is_branch,
      count: Number(entry.count),
    })),
    next: toBinaryKey(next) || undefined,
  };
}

/**
 * Returns an entry's name within its level. A key equal to its directory's prefix gets the directory's name.
 */
export const nameOf = ({ key }: Pick<Entry, "key">, prefix: string): string =>
  key.slice(prefix.length) || key.slice(parentOf(key).length);
