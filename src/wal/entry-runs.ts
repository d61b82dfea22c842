/**
 * Sorts out what can be given of a log that is read while it grows: entries that were replaced later must not be, and the
 * log says only afterwards which ones they are.
 *
 * An entry is final when the log has noted a commit index at or beyond it, or when it is of the same term as a later entry
 * that is known to be committed: then one leader made both, and a leader never replaces its own (Raft paper, section 5.3).
 */
import type { RaftIndex, Term } from "../lib/ids.ts";
import type { EntryType, HardState, SnapshotMetadata } from "../lib/raft-entry.ts";
import { type RecordSink, readRecords } from "./records.ts";

/** An entry that is committed. All before it in the log are, too. */
export interface LogPosition {
  readonly index: RaftIndex;
  readonly term: Term;
}

/** Entries that follow each other, as the records that the log has of them (records.ts). */
export interface EntryRun {
  readonly records: Uint8Array;
  readonly firstIndex: RaftIndex;
  readonly lastIndex: RaftIndex;
}

/** Entries are missing that were asked for: the log was trimmed, or a leader's snapshot has taken their place. */
export class EntriesGoneError extends Error {
  constructor(after: number) {
    super(`wal: the log does not have the entries after ${after} any more`);
    this.name = "EntriesGoneError";
  }
}

/** Records of one term in one frame, without others between them. */
interface Run {
  readonly payload: Uint8Array;
  readonly start: number;
  readonly term: number;
  readonly first: number;
  last: number;
  end: number;
}

export class EntryRuns implements RecordSink {
  /** Entries that are not given yet: all from behind `#given` to `#last`. */
  #runs: Run[] = [];
  #given: number;
  #last: number;
  #committed = 0;

  /** `given`: only entries after this one are wanted. `last`: where the log ended before the first record that comes. */
  constructor(given: RaftIndex, last: RaftIndex) {
    this.#given = given;
    this.#last = last;
  }

  /** The last entry that was given. */
  get given(): RaftIndex {
    return this.#given as RaftIndex;
  }

  /** Whether views into what `read` got are kept. */
  get keepsViews(): boolean {
    return this.#runs.length > 0;
  }

  /** Takes the records of the next frame. Throws a RecordError, or an EntriesGoneError. */
  read(payload: Uint8Array): void {
    readRecords(payload, this);
  }

  /** Gives what is final, up to `to`. What it gives has to be copied at once. Returns its bytes. */
  give(to: LogPosition, take: (run: EntryRun) => void): number {
    const end = Math.min(this.#finalIndex(to), to.index);
    let bytes = 0;
    while (this.#runs.length > 0 && this.#runs[0]!.first <= end) {
      const run = this.#runs[0]!;
      const last = Math.min(run.last, end);
      const endAt = last === run.last ? run.end : startOf(run, last + 1);
      const records = run.payload.subarray(run.start, endAt);
      take({ records, firstIndex: run.first as RaftIndex, lastIndex: last as RaftIndex });
      bytes += records.length;
      this.#given = last;
      if (last === run.last) this.#runs.shift();
      else this.#runs[0] = { ...run, start: endAt, first: last + 1 };
    }
    return bytes;
  }

  #finalIndex({ index, term }: LogPosition): number {
    const ofTerm = this.#runs.findLast((run) => run.term === term && run.first <= index);
    return Math.max(this.#committed, ofTerm?.last ?? 0);
  }

  // What a frame holds.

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
      if (index > this.#last + 1) throw new EntriesGoneError(this.#given);
      if (!isNext) this.#dropFrom(index);
      if (index > this.#given) this.#runs.push({ payload, start, term, first: index, last: index, end });
    }
    this.#last = index;
  }

  hardState({ commit }: HardState): void {
    this.#committed = Math.max(this.#committed, commit);
  }

  /** A mark at an entry that the log has changes nothing. Any other one stands for entries that will not come. */
  snapshot({ index, term }: SnapshotMetadata): void {
    if (index <= this.#given) {
      this.#last = Math.max(this.#last, index);
      return;
    }
    const run = this.#runs.find(({ first, last }) => first <= index && index <= last);
    if (run?.term !== term) throw new EntriesGoneError(this.#given);
  }

  metadata(): void {}

  position(): void {}

  /** Another leader's entry takes the place of the one at `index` and of all behind it. */
  #dropFrom(index: number): void {
    while (this.#runs.length > 0 && this.#runs.at(-1)!.first >= index) this.#runs.pop();
    const run = this.#runs.at(-1);
    if (run === undefined || run.last < index) return;
    run.end = startOf(run, index);
    run.last = index - 1;
  }
}

/** Where the record of an entry begins, in a payload that has that of entry `first` at `start`. */
export function startOf(
  { payload, start, first }: Pick<Run, "payload" | "start" | "first">,
  index: number,
): number {
  let at = start;
  for (let passed = first; passed < index; passed++) {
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
