/** Lists the segments in a WAL directory and selects those that a reader needs. */
import type { Disk } from "../../lib/disk.ts";
import { brokenSuffix, parseSegmentName, type SegmentName, temporarySuffix } from "./segment-name.ts";
import { WalCorruptError, withIoContext } from "./wal.ts";

export interface SegmentList {
  /** The latest consecutive segments, oldest first. */
  readonly segments: readonly SegmentName[];
  /** Older segments that precede a gap, caused by an interrupted removal or a lost segment. */
  readonly detached: readonly SegmentName[];
  /** Segments whose creation did not complete. */
  readonly temporary: readonly string[];
  /** Saved copies of torn tails. */
  readonly broken: readonly string[];
  /** Unrecognized files. */
  readonly foreign: readonly string[];
}

/**
 * Classifies the files in `dir`.
 * @throws WalCorruptError if two segments have the same sequence number; WalIoError if `dir` cannot be read.
 */
export async function listSegments(disk: Disk, dir: string): Promise<SegmentList> {
  const names = (await withIoContext("read directory", dir, disk.list(dir))).sort();
  const all: SegmentName[] = [];
  const temporary: string[] = [];
  const broken: string[] = [];
  const foreign: string[] = [];
  for (const name of names) {
    const segment = parseSegmentName(name);
    if (segment !== undefined) all.push(segment);
    else if (name.endsWith(temporarySuffix)) temporary.push(name);
    else if (name.endsWith(brokenSuffix)) broken.push(name);
    else foreign.push(name);
  }
  let start = all.length - 1;
  for (; start > 0; start--) {
    const gap = all[start]!.sequence - all[start - 1]!.sequence;
    if (gap === 0) {
      throw new WalCorruptError(
        `${dir}/${all[start]!.name}`,
        0,
        `duplicate segment sequence number (${all[start - 1]!.name})`,
      );
    }
    if (gap > 1) break;
  }
  start = Math.max(start, 0);
  return { segments: all.slice(start), detached: all.slice(0, start), temporary, broken, foreign };
}

/**
 * Returns the segments needed to read the entries after `from`, oldest first, starting with the last one
 * whose first index is at most `from + 1`. Returns all segments if there is no such segment.
 */
export function segmentsFrom(segments: readonly SegmentName[], from: number): readonly SegmentName[] {
  for (let i = segments.length - 1; i > 0; i--) {
    if (segments[i]!.firstIndex <= from + 1) return segments.slice(i);
  }
  return segments;
}

/** Returns a disk on which a WAL directory lists only its `segmentsFrom`, as if it had been released. */
export function withSegmentsFrom(disk: Disk, from: number): Disk {
  const list = async (dir: string) => {
    const { segments } = await listSegments(disk, dir);
    return segmentsFrom(segments, from).map(({ name }) => name);
  };
  return { ...disk, list };
}
