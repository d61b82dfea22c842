/** Segment file names: `<sequence>-<first index>.wal`, with both numbers as 16 hex digits, as in etcd. */

export interface SegmentName {
  readonly name: string;
  readonly sequence: number;
  /** The log's next index when the segment was created. */
  readonly firstIndex: number;
}

const segmentPattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;
/** Suffix of a segment that is being created. */
export const temporarySuffix = ".tmp";
/** Suffix of the copy of a torn tail or of a replaced segment, saved for diagnosis. */
export const brokenSuffix = ".broken";

export function segmentName(sequence: number, firstIndex: number): SegmentName {
  return { name: `${hex16(sequence)}-${hex16(firstIndex)}.wal`, sequence, firstIndex };
}

/** Returns undefined if `name` is not a segment name. */
export function parseSegmentName(name: string): SegmentName | undefined {
  const match = segmentPattern.exec(name);
  if (match === null) return undefined;
  const sequence = Number.parseInt(match[1]!, 16);
  const firstIndex = Number.parseInt(match[2]!, 16);
  if (!Number.isSafeInteger(sequence) || !Number.isSafeInteger(firstIndex)) return undefined;
  return { name, sequence, firstIndex };
}

/** Whether `name` is that of a segment of a replaced WAL, and not the copy of a torn tail. */
export const isReplacedSegment = (name: string): boolean => name.endsWith(`.wal${brokenSuffix}`);

/** Whether that copy starts where its segment did. A frame is valid only at the offset that it names. */
export const keepsOffsets = (name: string): boolean =>
  isReplacedSegment(name) || name.endsWith(brokenName("", 0));

export function brokenName(segment: string, offset: number): string {
  return `${segment}.${offset.toString(16)}${brokenSuffix}`;
}

function hex16(value: number): string {
  return value.toString(16).padStart(16, "0");
}
