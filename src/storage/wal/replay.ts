/** Rebuilds the log by replaying its records in write order. */

import type { Entry, EntryType, HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { emptyLogState, type LogState, snapshotReplacesLog } from "./log-state.ts";
import { RecordError, type RecordSink, readRecords } from "./records.ts";
import { TermRuns } from "./term-runs.ts";
import { WalCorruptError } from "./wal.ts";

export class WalReplay implements RecordSink {
  readonly entries: Entry[] = [];
  readonly terms = new TermRuns();
  metadataFound: Uint8Array | undefined;
  /** Number of entry records read, including those overwritten or not retained. */
  entryRecords = 0;
  /** Mutated in place, because there may be 100,000 entries. */
  readonly #state: { -readonly [K in keyof LogState]: LogState[K] };
  #pinned = false;
  /** `entries` starts after this index. */
  #base: number;
  #path = "";
  #position = 0;

  readonly #keepEntries: boolean;

  /**
   * `startIndex` is the last index before the first segment. Entries after `from` are retained if
   * `keepEntries` is true.
   */
  constructor(startIndex: RaftIndex, from: RaftIndex, keepEntries: boolean) {
    this.#keepEntries = keepEntries;
    this.#state = { ...emptyLogState(startIndex) };
    this.#base = Math.max(startIndex, from);
  }

  get state(): LogState {
    return { ...this.#state };
  }

  /** `entries` contains every entry after this index. */
  get base(): number {
    return this.#base;
  }

  /**
   * Replays the records of a payload at file offset `position`. Returns true if views into the payload are
   * retained.
   */
  payload(path: string, position: number, payload: Uint8Array): boolean {
    this.#path = path;
    this.#position = position;
    this.#pinned = false;
    try {
      readRecords(payload, this);
    } catch (error) {
      if (!(error instanceof RecordError)) throw error;
      throw new WalCorruptError(path, position + error.at, error.message);
    }
    return this.#pinned;
  }

  metadata(metadata: Uint8Array): void {
    this.metadataFound = metadata;
  }

  /**
   * Each segment's first frame repeats the log position. It initializes the state for the first segment read
   * and is only verified for later ones.
   */
  position(index: RaftIndex, term: Term): void {
    const { lastIndex, lastTerm } = this.#state;
    if (this.#state.lastTerm === 0 && index === lastIndex) {
      this.terms.set(index, term);
      this.#state.lastTerm = term;
    } else if (index !== lastIndex || term !== lastTerm) {
      this.#corrupt(`segment starts after entry ${index}, but the last entry is ${lastIndex},`);
    }
  }

  hardState(hardState: HardState): void {
    this.#state.hardState = hardState;
  }

  snapshot(snapshot: SnapshotMetadata): void {
    const replaces = snapshotReplacesLog(snapshot, this.#state.lastIndex, this.terms);
    this.#state.snapshot = snapshot;
    if (!replaces) return;
    this.entries.length = 0;
    this.#base = Math.max(this.#base, snapshot.index);
    this.terms.set(snapshot.index, snapshot.term);
    this.#state.lastIndex = snapshot.index;
    this.#state.lastTerm = snapshot.term;
  }

  entry(type: EntryType, term: Term, index: RaftIndex, payload: Uint8Array, from: number, to: number): void {
    const { lastIndex, lastTerm } = this.#state;
    if (index === lastIndex + 1 && term >= lastTerm) {
      if (term !== lastTerm) this.terms.set(index, term);
    } else {
      this.#replace(index, term);
    }
    this.entryRecords++;
    this.#state.lastIndex = index;
    this.#state.lastTerm = term;
    if (index <= this.#base || !this.#keepEntries) return;
    this.entries.push({ type, term, index, data: payload.subarray(from, to) });
    this.#pinned = true;
  }

  /**
   * Removes the entries at and after `index`, which a new entry overwrites. Throws if the new entry leaves a
   * gap or has a lower term than its predecessor.
   */
  #replace(index: RaftIndex, term: Term): void {
    const { lastIndex } = this.#state;
    if (index < 1 || index > lastIndex + 1) {
      this.#corrupt(`entry ${index} does not follow entry ${lastIndex}`);
    }
    if (term < (this.terms.at(index - 1) ?? 0)) {
      this.#corrupt(`entry ${index} of term ${term} follows an entry of a higher term`);
    }
    this.terms.set(index, term);
    this.entries.length = Math.max(0, Math.min(this.entries.length, index - this.#base - 1));
  }

  #corrupt(reason: string): never {
    throw new WalCorruptError(this.#path, this.#position, reason);
  }
}
