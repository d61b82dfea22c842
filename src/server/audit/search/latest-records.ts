import type { AuditRecord } from "./segments.ts";

/**
 * Keeps those records of one segment that may be among its latest `limit` after `currentRecords`.
 *
 * The last `limit` would not do, because a restore can undo them all. Whether it undoes a record depends only
 * on which side of its marker's revision and time the record is. So the records that are on the same sides of
 * all markers form a group that survives or is undone as a whole, and each group keeps its latest.
 */
export class LatestRecords<Record extends AuditRecord> {
  readonly #limit: number;
  readonly #markers: readonly AuditRecord[];
  /** Each group's records by revision. */
  readonly #groups = new Map<string, Map<number, Record>>();

  /** @param markers The records with a `start_revision`, of all members. */
  constructor(limit: number, markers: readonly AuditRecord[]) {
    this.#limit = limit;
    this.#markers = markers;
  }

  add(record: Record): void {
    const name = this.#groupOf(record);
    const group = this.#groups.get(name) ?? new Map<number, Record>();
    group.set(record.revision ?? 0, record);

    const isFull = group.size > 2 * this.#limit;
    this.#groups.set(name, isFull ? this.#latestOf(group) : group);
  }

  /** Up to twice the limit for each group, in no order. */
  records(): Record[] {
    return [...this.#groups.values()].flatMap((group) => [...group.values()]);
  }

  #groupOf({ revision = 0, time = "" }: Record): string {
    const lower = this.#markers.filter((marker) => marker.start_revision! < revision);
    const later = this.#markers.filter((marker) => (marker.time ?? "") > time);
    return `${lower.length} ${later.length}`;
  }

  #latestOf(group: ReadonlyMap<number, Record>): Map<number, Record> {
    const byRevision = [...group].sort(([a], [b]) => a - b);
    return new Map(byRevision.slice(-this.#limit));
  }
}
