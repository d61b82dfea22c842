/**
 * Decides whether two logs are the same. Cluster IDs cannot: they are derived from names and URLs, and a
 * copied data directory keeps its ID. Every request carries a random ID, so two logs that hold the same
 * request at the same index are equal up to that index.
 */

import { type Entry, EntryType } from "../codec/raftpb/entry.ts";
import { compareBytes } from "../lib/bytes.ts";
import type { History } from "./histories.ts";
import { BadFileError, forEachEntry, tryRead } from "./read-files.ts";
import type { BackupTarget } from "./target.ts";
import { recentFilesMax } from "./timelines.ts";

export interface Fingerprint {
  /**
   * The last readable request and the consecutive entries after it. Empty if the recent files hold no
   * request.
   */
  readonly entries: readonly Entry[];
  /** The first bad file that was skipped. */
  readonly badFile: BadFileError | undefined;
}

const isRequest = ({ type, data }: Entry): boolean => type === EntryType.normal && data.length > 0;

export const isSameEntry = (a: Entry, b: Entry): boolean =>
  a.index === b.index && a.term === b.term && a.type === b.type && compareBytes(a.data, b.data) === 0;

/** Reads the end of a history. @throws BackupTargetError if the target is unreachable. */
export async function fingerprintOf(target: BackupTarget, { segments }: History): Promise<Fingerprint> {
  const latestFirst = segments
    .slice(-recentFilesMax)
    .flatMap(({ recent }) => recent)
    .sort((a, b) => b.index - a.index)
    .slice(0, recentFilesMax);

  // The last files may hold only empty entries and configuration changes, so read backwards until one has a
  // request.
  let entries: Entry[] = [];
  let badFile: BadFileError | undefined;
  for (const { name } of latestFirst) {
    const tail = await tryRead(target, () => readTail(target, name, entries[0]?.index));
    if (tail instanceof BadFileError) {
      badFile ??= tail;
      continue;
    }
    if (tail.length === 0) continue;

    // A fingerprint is consecutive, so the entries after a gap, such as a bad file, are dropped.
    const isAdjacent = entries[0]?.index === tail.at(-1)!.index + 1;
    entries = isAdjacent ? [...tail, ...entries] : tail;
    if (isRequest(entries[0]!)) return { entries, badFile };
  }
  return { entries: [], badFile };
}

/** The file's entries before `endIndex`, starting at the last request among them. */
async function readTail(
  target: BackupTarget,
  name: string,
  endIndex = Number.MAX_SAFE_INTEGER,
): Promise<Entry[]> {
  const tail: Entry[] = [];
  await forEachEntry(target, name, { isForComparison: true }, (entry) => {
    if (entry.index >= endIndex) return;
    if (isRequest(entry)) tail.length = 0;
    tail.push(entry);
  });
  return tail;
}
