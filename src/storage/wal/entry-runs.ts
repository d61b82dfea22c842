/**
 * Determines which entries a reader of a growing WAL may return. Entries that are later overwritten must not
 * be returned, but the WAL reveals this only in later records.
 *
 * An entry is final once the WAL records a commit index at or after it, or if it has the same term as a later
 * entry that is known to be committed. In that case one leader created both, and a leader never overwrites
 * its own entries (Raft paper, section 5.3).
 */

import { EntriesGoneError, type EntryRun } from "../../codec/entry-record.ts";
import type { EntryType, HardState, LogPosition, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { type RecordSink, readRecords } from "./records.ts";

/** Adjacent entry records with the same term in one frame. */
interface Run {
  readonly payload: Uint8Array;
  readonly start: number;
  readonly term: number;
  readonly first: number;
  last: number;
  end: number;
}

export class EntryRuns implements RecordSink {
  /** Entries not yet emitted: those after `#emitted`, up to `#last`. */
  #runs: Run[] = [];
  #emitted: number;
  #last: number;
  #committed = 0;

  /**
   * Only entries after `emitted` are returned. `last` is the log's last index before the first record to be
   * read.
   */
  constructor(emitted: RaftIndex, last: RaftIndex) {
    this.#emitted = emitted;
    this.#last = last;
  }

  /** Index of the last entry emitted. */
  get emitted(): RaftIndex {
    return this.#emitted as RaftIndex;
  }

  /** Whether views into a payload passed to `read` are still retained. */
  get retainsViews(): boolean {
    return this.#runs.length > 0;
  }

  /**
   * Processes the records of the next frame.
   * @throws RecordError if a record is malformed; EntriesGoneError if entries are missing.
   */
  read(payload: Uint8Array): void {
    readRecords(payload, this);
  }

  /**
   * Passes the final entries up to `to` to `onRun`, which must copy any data that it retains. Returns the
   * number of bytes emitted.
   */
  emit(to: LogPosition, onRun: (run: EntryRun) => void): number {
    const end = Math.min(this.#finalIndex(to), to.index);
    let bytes = 0;
    while (this.#runs.length > 0 && this.#runs[0]!.first <= end) {
      const run = this.#runs[0]!;
      const last = Math.min(run.last, end);
      const endAt = last === run.last ? run.end : recordOffset(run, last + 1);
      const records = run.payload.subarray(run.start, endAt);
      onRun({ records, firstIndex: run.first as RaftIndex, lastIndex: last as RaftIndex });
      bytes += records.length;
      this.#emitted = last;
      if (last === run.last) this.#runs.shift();
      else this.#runs[0] = { ...run, start: endAt, first: last + 1 };
    }
    return bytes;
  }

  #finalIndex({ index, term }: LogPosition): number {
    const sameTermRun = this.#runs.findLast((run) => run.term === term && run.first <= index);
    return Math.max(this.#committed, sameTermRun?.last ?? 0);
  }

  // RecordSink implementation.

  entry(
    _type: EntryType,
    term: Term,
    index: RaftIndex,
    payload: Uint8Array,
    _from: number,
    end: number,
    start: number,
  ): void {
    const run = this.#runs.at(-1);
    const isNext = index === this.#last + 1;
    if (isNext && run?.end === start && run.payload === payload && run.term === term) {
      run.last = index;
      run.end = end;
    } else {
      if (index > this.#last + 1) throw new EntriesGoneError(this.#emitted);
      if (!isNext) this.#dropFrom(index);
      if (index > this.#emitted) this.#runs.push({ payload, start, term, first: index, last: index, end });
    }
    this.#last = index;
  }

  hardState({ commit }: HardState): void {
    this.#committed = Math.max(this.#committed, commit);
  }

  /**
   * A snapshot record that matches an existing entry has no effect. Any other snapshot covers entries that
   * the WAL will never contain, so reading fails with EntriesGoneError.
   */
  snapshot({ index, term }: SnapshotMetadata): void {
    if (index <= this.#emitted) {
      this.#last = Math.max(this.#last, index);
      return;
    }
    const run = this.#runs.find(({ first, last }) => first <= index && index <= last);
    if (run?.term !== term) throw new EntriesGoneError(this.#emitted);
  }

  metadata(): void {}

  position(): void {}

  /** Drops the entries at and after `index`, which another leader's entry overwrites. */
  #dropFrom(index: number): void {
    while (this.#runs.length > 0 && this.#runs.at(-1)!.first >= index) this.#runs.pop();
    const run = this.#runs.at(-1);
    if (run === undefined || run.last < index) return;
    run.end = recordOffset(run, index);
    run.last = index - 1;
  }
}

/**
 * Returns the offset of the record of entry `index`, given that the record of entry `first` is at `start`.
 */
export function recordOffset(
  { payload, start, first }: Pick<Run, "payload" | "start" | "first">,
  index: number,
): number {
  let at = start;
  for (let current = first; current < index; current++) {
    at++;
    let length = 0;
    for (let shift = 1; ; shift *= 128) {
      const byte = payload[at++]!;
      length += (byte & 127) * shift;
      if (byte < 128) break;
    }
    at += length;
  }
  return at;
}
