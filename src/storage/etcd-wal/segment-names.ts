/** File names of etcd's WAL segments. */

export interface SegmentName {
  readonly name: string;
  readonly sequence: number;
  /** Index of the first entry that the segment may contain. */
  readonly index: number;
}

const pattern = /^([0-9a-f]{16})-([0-9a-f]{16})\.wal$/;

/**
 * Returns the segments in `names`, sorted by sequence number. Other files (`0.tmp`, `*.broken`) are ignored.
 */
export function parseSegmentNames(names: readonly string[]): SegmentName[] {
  return names
    .map((name) => ({ name, found: pattern.exec(name) }))
    .flatMap(({ name, found }) =>
      found ? [{ name, sequence: Number(`0x${found[1]}`), index: Number(`0x${found[2]}`) }] : [],
    )
    .sort((a, b) => a.sequence - b.sequence);
}

const hex16 = (value: number): string => value.toString(16).padStart(16, "0");

export const segmentName = (sequence: number, index: number): string =>
  `${hex16(sequence)}-${hex16(index)}.wal`;
