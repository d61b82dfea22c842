/** Determines which segments can be removed. */
import type { SegmentName } from "./segment-name.ts";
import type { SegmentFile } from "./segment-writer.ts";
import type { LogHold } from "./wal.ts";

/**
 * Returns how many of the oldest segments contain only entries up to `index`. The latest `maxWals` segments
 * are always retained; 0 retains all. `segments` is sorted oldest first.
 */
export function removableSegments(segments: readonly SegmentName[], index: number, maxWals: number): number {
  const maxRemovable = maxWals === 0 ? 0 : segments.length - maxWals;
  let removable = 0;
  // Entries up to `index` are not needed, so a segment that starts at or before `index + 1` makes all earlier
  // segments obsolete. First indexes are not monotonic, because entries can be overwritten.
  for (let i = 1; i <= maxRemovable; i++) if (segments[i]!.firstIndex <= index + 1) removable = i;
  return removable;
}

/**
 * Returns how many of the latest segments `maxWals` retains. Each truncation ends a segment early, which must
 * not shorten the log that a repair needs. So finished segments count as one if they would fit into one.
 */
export function retainedCount(
  segments: readonly SegmentFile[],
  maxWals: number,
  segmentBytes: number,
): number {
  if (maxWals === 0) return 0;

  let counted = 1;
  let freeBytes = 0;
  for (let i = segments.length - 2; i >= 0; i--) {
    const { sizeBytes } = segments[i]!;
    if (sizeBytes > freeBytes) {
      if (counted === maxWals) return segments.length - 1 - i;
      counted++;
      freeBytes = segmentBytes;
    }
    freeBytes -= sizeBytes;
  }
  return segments.length;
}

/**
 * Returns how many of the `removable` oldest segments can be removed despite `hold`: those that its reader
 * has finished reading, and those beyond the hold's size limit.
 */
export function removableWithHold(
  segments: readonly SegmentFile[],
  removable: number,
  hold: LogHold,
): number {
  const names = segments.map(({ name }) => name);
  const consumed = Math.min(removable, removableSegments(names, hold.after, 1));
  let bytes = 0;
  for (let i = segments.length - 1; i >= consumed; i--) {
    bytes += segments[i]!.sizeBytes;
    if (bytes > hold.bytesMax) return Math.min(removable, i + 1);
  }
  return consumed;
}
