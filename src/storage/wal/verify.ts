/** Read-only access to a WAL that is not in use, for the offline tools. */
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import type { LogState } from "./log-state.ts";
import { readLog } from "./read-log.ts";
import { listSegments, segmentsFrom } from "./segment-list.ts";
import { WalCorruptError } from "./wal.ts";

export interface WalReport {
  readonly metadata: Uint8Array;
  /** Index of the first entry, or of the next entry if the log is empty. */
  readonly firstIndex: RaftIndex;
  /** The state at the end of the log. */
  readonly state: LogState;
  /** Returns the term of an entry at or after `firstIndex`, or undefined if unknown. */
  readonly termAt: (index: RaftIndex) => Term | undefined;
  readonly segments: readonly {
    readonly file: string;
    readonly frames: number;
    /** Number of entry records, including overwritten ones. */
    readonly entries: number;
    readonly usedBytes: number;
    readonly sizeBytes: number;
  }[];
  /** An incomplete write left by a crash. It is not corruption; the next startup truncates it. */
  readonly tornTail: { readonly file: string; readonly offset: number; readonly reason: string } | undefined;
  /** Files in the directory that are not part of the WAL. */
  readonly otherFiles: readonly string[];
}

/**
 * Returns the entries after `from`, and the commit index that was last written.
 * @throws WalCorruptError if any of them is corrupt or missing; WalIoError if a file cannot be read.
 */
export async function readWalTail(
  dir: string,
  from: RaftIndex,
): Promise<{ entries: readonly Entry[]; commit: number }> {
  const list = await listSegments(nodeDisk, dir);
  if (list.segments.length === 0) throw new WalCorruptError(dir, 0, "no WAL segments");

  const segments = segmentsFrom(list.segments, from);
  const options = { disk: nodeDisk, clock: systemClock, dir, segments, from, keepEntries: true };
  const { replay } = await readLog(options);
  if (replay.base > from) throw new WalCorruptError(dir, 0, `the entries after ${from} are missing`);

  return { entries: replay.entries, commit: replay.state.hardState?.commit ?? 0 };
}

/**
 * Reads and verifies every segment.
 * @throws WalCorruptError at the first corruption; WalIoError if a file cannot be read.
 */
export async function verifyWal(
  dir: string,
  disk: Disk = nodeDisk,
  clock: Clock = systemClock,
): Promise<WalReport> {
  const list = await listSegments(disk, dir);
  const first = list.segments[0];
  if (first === undefined) throw new WalCorruptError(dir, 0, "no WAL segments");
  const segments: WalReport["segments"][number][] = [];
  let entriesBefore = 0;
  const { replay, last, lastStart } = await readLog({
    disk,
    clock,
    dir,
    segments: list.segments,
    from: (first.firstIndex - 1) as RaftIndex,
    keepEntries: false,
    onSegment: ({ name }, read, { entryRecords }) => {
      if (name === first) [segments.length, entriesBefore] = [0, 0];
      const entries = entryRecords - entriesBefore;
      entriesBefore = entryRecords;
      const { frames, end: usedBytes, sizeBytes } = read;
      segments.push({ file: name.name, frames, entries, usedBytes, sizeBytes });
    },
  });
  const { torn } = last;
  return {
    metadata: replay.metadataFound!,
    firstIndex: (replay.base + 1) as RaftIndex,
    termAt: (index) => replay.terms.at(index) as Term | undefined,
    state: replay.state,
    segments,
    tornTail: torn && { file: lastStart.name.name, offset: torn.position, reason: torn.reason },
    otherFiles: [
      ...list.detached.map((segment) => segment.name),
      ...list.temporary,
      ...list.broken,
      ...list.foreign,
    ],
  };
}
