/**
 * Selects the audit records that describe the cluster's current history. A restore makes revisions repeat, so
 * a log can hold several records for one revision. A member writes a `start_revision` marker when it first
 * starts on a new data directory; the markers divide its log into segments, and each segment continues an
 * earlier one from the marker's revision.
 */

import { binarySearch } from "../../../lib/binary-search.ts";
import type { Revision } from "../../../lib/ids.ts";
import type { Backend } from "../../../storage/backend/backend.ts";

/**
 * The `start_revision` of a member that cannot know where revisions repeat: it joins a cluster, or its disk
 * was rolled back.
 */
export const unknownStart = 0;

/**
 * The revision from which a restored store continues. That is its current revision, unless the restore bumped
 * it: the bump is a row with the empty key, and the revisions that it skips were never part of this history.
 */
export function lastWrittenRevision(backend: Pick<Backend, "history" | "position">): number {
  const firstAfter = (revision: number) =>
    backend.history({ revision: revision as Revision, sub: 2 ** 31 - 1 }, 1, 1)[0];
  const { revision } = backend.position;

  const isBumped = firstAfter(revision - 1)?.key === "";
  if (!isBumped) return revision;

  return 1 + binarySearch(revision - 2, (at) => firstAfter(1 + at)?.modRevision === revision);
}

/**
 * The fields of a parsed audit line that `currentRecords` uses. A line with a revision and no `changes`
 * only records the last revision that a segment reached.
 */
export interface AuditRecord {
  readonly time?: string;
  readonly revision?: number;
  readonly start_revision?: number;
  readonly bumped_to?: number;
  readonly changes?: unknown;
}

interface Segment<Record> {
  readonly start: number;
  /** The revision that the segment continues from: `start`, unless the restore bumped it. */
  readonly base: number;
  /** ISO 8601, so that times compare as strings. */
  readonly startTime: string;
  readonly records: Record[];
  lastRevision: number;
}

/**
 * Returns at most one change record per revision.
 * @param logs The records of each member in the order written. Order decides within a log; time only between
 * logs.
 */
export function currentRecords<Record extends AuditRecord>(logs: readonly (readonly Record[])[]): Record[] {
  const members = logs.map(segmentsOf);
  const all = members.flat();
  const lineages = members.map((segments) => lineageOf(segments, all));

  const current = new Map<number, Record>();
  for (const lineage of lineages) {
    const foreign = lineages.filter((other) => other !== lineage).flat();

    // Between logs, the later record of a revision wins.
    for (const [revision, record] of survivingRecords(lineage, foreign)) {
      const latestTime = current.get(revision)?.time ?? "";
      if ((record.time ?? "") >= latestTime) current.set(revision, record);
    }
  }
  return [...current.values()];
}

/**
 * The records of one member's lineage, by revision, that no restore in it or in the `foreign` segments has
 * undone.
 */
function survivingRecords<Record extends AuditRecord>(
  lineage: readonly Segment<Record>[],
  foreign: readonly Segment<Record>[],
): Map<number, Record> {
  const surviving = new Map<number, Record>();

  for (const segment of lineage) {
    if (segment.start !== unknownStart) deleteAfter(surviving, segment.start);

    // Members restored from the same state write the same marker, regardless of when each one starts.
    const restores = foreign.filter(({ start }) => start !== unknownStart && start !== segment.start);
    for (const record of segment.records) {
      const { revision = 0, time = "" } = record;
      const isAbandoned = restores.some(({ start, startTime }) => start < revision && startTime > time);
      if (!isAbandoned) surviving.set(revision, record);
    }
  }
  return surviving;
}

function deleteAfter(byRevision: Map<number, unknown>, lastKept: number): void {
  for (const revision of byRevision.keys()) {
    if (revision > lastKept) byRevision.delete(revision);
  }
}

/** `currentRecords` for lines of JSON. */
export function currentLines(logs: readonly (readonly string[])[]): string[] {
  const parsed = logs.map((lines) => lines.flatMap((text) => ({ ...parseRecord(text), text })));
  return currentRecords(parsed).map(({ text }) => text);
}

/**
 * Returns undefined for a torn line: the last one of a file that is being written, or one truncated by a
 * power failure.
 */
export function parseRecord(text: string): AuditRecord | undefined {
  try {
    return JSON.parse(text) as AuditRecord;
  } catch {
    return undefined;
  }
}

function segmentsOf<Record extends AuditRecord>(log: readonly Record[]): Segment<Record>[] {
  const segments: Segment<Record>[] = [{ start: 1, base: 1, startTime: "", records: [], lastRevision: 0 }];
  for (const record of log) {
    const { start_revision: start, time = "", revision = 0 } = record;
    if (start !== undefined) {
      const { bumped_to: base = start } = record;
      segments.push({ start, base, startTime: time, records: [], lastRevision: base });
    }

    const segment = segments.at(-1)!;
    segment.lastRevision = Math.max(segment.lastRevision, revision);
    if (record.changes !== undefined) segment.records.push(record);
  }
  return segments;
}

/**
 * The last segment and its ancestors, oldest first. A segment's parent is the latest earlier one that
 * contains its start revision, which skips a short-lived segment when an operator restores a second time from
 * the original one.
 */
function lineageOf<Record>(
  segments: readonly Segment<Record>[],
  all: readonly Segment<Record>[],
): Segment<Record>[] {
  const contains = (segment: Segment<Record>, revision: number): boolean => {
    if (segment.start === unknownStart) return true;

    const startsInTime = segment.start === revision || segment.base <= revision;
    if (!startsInTime) return false;

    // Another member's log may show that the segment went further than this one's does.
    const isSameSegment = ({ start, startTime }: Segment<Record>) =>
      start === segment.start || (start === unknownStart && startTime >= segment.startTime);
    return all.some((other) => isSameSegment(other) && other.lastRevision >= revision);
  };

  const lineage: Segment<Record>[] = [];
  let at = segments.length - 1;
  while (at >= 0) {
    const segment = segments[at]!;
    lineage.unshift(segment);

    const parent = segments.slice(0, at).findLastIndex((earlier) => contains(earlier, segment.start));
    const isParentKnown = segment.start !== unknownStart && parent >= 0;
    at = isParentKnown ? parent : at - 1;
  }
  return lineage;
}
