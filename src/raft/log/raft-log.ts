/**
 * The in-memory part of a member's log (Raft paper, 5.3):
 *
 *   first                applied   applying    stable    persisting    last
 *      |------------------------|----------|---------|-----------|---------|
 *      committed can be anywhere from applied to last
 *
 *   applied    applied by the state machine       stable       durable on this member
 *   applying   passed to the state machine        persisting   passed to the WAL
 *
 * Invariants: applied <= applying <= min(committed, stable); stable <= persisting <= last; committed <= last;
 * committed never decreases; entries up to `committed` are never overwritten. Entries before `first` have
 * been evicted from memory: followers get them from the durable log (leader/catch-up.ts) or a snapshot.
 */

import { type Entry, EntryType, type SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { Snapshot } from "../../codec/raftpb/message.ts";
import { assert, fail } from "../../lib/assert.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { PersistQueue } from "./persist-queue.ts";
import type { LogStart } from "./start.ts";
import { EntryWindow, entryBytes } from "./window.ts";

export class RaftLog {
  readonly #window: EntryWindow;
  /** Term of the entry at `first - 1`. */
  #termBeforeFirst: Term;
  /** Where the log started in this process. The durable log may have only a snapshot record for it. */
  #origin: { readonly index: number; readonly term: Term };
  #committed: RaftIndex;
  #applied: RaftIndex;
  #applying: RaftIndex;
  #stable: RaftIndex;
  #persisting: RaftIndex;
  /** The last index and size of each batch that is being applied. */
  #slices: { last: number; bytes: number }[] = [];
  #applyingBytes = 0;
  #backlogBytes = 0;
  readonly #maxApplyingBytes: number;
  /** A leader's snapshot that is not yet durable. No entries are applied while it is set. */
  #incoming: Snapshot | undefined;
  #incomingPersisting = false;
  readonly inFlight = new PersistQueue();
  /** The latest state that this member can send as a snapshot. */
  snapshotMeta: SnapshotMetadata | undefined;

  constructor(start: LogStart, maxApplyingBytes: number) {
    const { before, term, entries } = logOrigin(start);
    this.snapshotMeta = start.snapshot;
    this.#maxApplyingBytes = maxApplyingBytes;
    this.#window = new EntryWindow((before + 1) as RaftIndex);
    this.#termBeforeFirst = term;
    this.#origin = { index: before, term };
    for (const entry of entries) {
      assert(entry.index === this.last + 1, `raft: gap in the log before entry ${entry.index}`);
      this.#window.push(entry);
    }
    const committed = Math.max(
      start.commit,
      start.applied,
      start.snapshot?.index ?? 0,
      impliedCommit(start.entries),
    );
    assert(
      committed >= before && committed <= this.last,
      `raft: commit ${committed} is out of range [${before}, ${this.last}]: was the log corrupted or lost?`,
    );
    assert(
      start.applied >= before,
      `raft: applied ${start.applied} is before the log, which starts at ${before}`,
    );
    this.#committed = committed as RaftIndex;
    this.#applied = start.applied;
    this.#applying = start.applied;
    this.#stable = this.last;
    this.#persisting = this.last;
    this.#addBacklog(start.applied, committed);
  }

  get first(): RaftIndex {
    return this.#window.first;
  }
  get last(): RaftIndex {
    return this.#window.last;
  }
  get lastTerm(): Term {
    return this.term(this.last)!;
  }
  get committed(): RaftIndex {
    return this.#committed;
  }
  get applied(): RaftIndex {
    return this.#applied;
  }
  get stable(): RaftIndex {
    return this.#stable;
  }
  /** Size of the entries in memory, including overhead. */
  get bytes(): number {
    return this.#window.bytes;
  }
  get installingSnapshot(): boolean {
    return this.#incoming !== undefined;
  }

  /** Returns the term at `index`, or undefined if it is past the end or has been evicted. */
  term(index: number): Term | undefined {
    if (index >= this.first) return index <= this.last ? this.#window.at(index).term : undefined;
    if (index === this.first - 1) return this.#termBeforeFirst;
    if (index === this.#origin.index) return this.#origin.term;
    return index === 0 ? (0 as Term) : undefined;
  }

  matches(index: number, term: Term): boolean {
    return this.term(index) === term;
  }

  /**
   * Whether a log that ends with the given entry is at least as up to date as this one (the election
   * restriction, Raft paper 5.4.1).
   */
  isUpToDate(lastTerm: Term, lastIndex: RaftIndex): boolean {
    const localTerm = this.lastTerm;
    return lastTerm > localTerm || (lastTerm === localTerm && lastIndex >= this.last);
  }

  /** Appends an entry on the leader, which never overwrites its log (Leader Append-Only, Raft paper 5.3). */
  append(entry: Entry): void {
    this.#window.push(entry);
  }

  /**
   * Appends the leader's entries after `prevIndex`, at which the caller has verified that the logs match. A
   * conflicting entry is removed along with all later ones (Raft paper, 5.3). Returns the last index known to
   * match.
   */
  appendFromLeader(prevIndex: number, entries: readonly Entry[]): RaftIndex {
    let index = prevIndex + 1;
    for (const entry of entries) {
      assert(entry.index === index, `raft: received entry ${entry.index}, expected ${index}`);
      if (index <= this.last && this.term(index) !== entry.term) this.#truncateFrom(index);
      if (index > this.last) {
        if (entry.term < this.lastTerm) fail(`raft: term decreases to ${entry.term} at entry ${index}`);
        this.#window.push(entry);
      }
      index++;
    }
    return (index - 1) as RaftIndex;
  }

  #truncateFrom(index: number): void {
    if (index <= this.#committed) {
      fail(`raft: entry ${index} conflicts with a committed entry (committed to ${this.#committed})`);
    }
    this.#window.truncateFrom(index);
    this.#stable = Math.min(this.#stable, index - 1) as RaftIndex;
    this.#persisting = Math.min(this.#persisting, index - 1) as RaftIndex;
    this.inFlight.clip(index);
  }

  /** Advances the commit index; lower values are ignored. */
  commitTo(index: number): void {
    if (index <= this.#committed) return;
    if (index > this.last) fail(`raft: commit ${index} is out of range (last entry ${this.last})`);
    this.#addBacklog(this.#committed, index);
    this.#committed = index as RaftIndex;
  }

  #addBacklog(after: number, last: number): void {
    for (let index = after + 1; index <= last; index++)
      this.#backlogBytes += entryBytes(this.#window.at(index));
  }

  /**
   * Returns the highest position at or before `index` whose term is at most `term`. This is the last position
   * at which the log can match another log that has `term` at `index` (Raft paper, 5.3). A returned term of 0
   * means unknown.
   */
  findConflict(index: number, term: Term): { index: RaftIndex; term: Term } {
    for (let at = index; at > 0; at--) {
      const localTerm = this.term(at);
      if (localTerm === undefined) return { index: at as RaftIndex, term: 0 as Term };
      if (localTerm <= term) return { index: at as RaftIndex, term: localTerm };
    }
    return { index: 0 as RaftIndex, term: 0 as Term };
  }

  /**
   * Returns entries starting at `from`, limited by `maxBytes`, or undefined if they have been evicted. `from`
   * may be `last + 1`.
   */
  entriesFrom(from: number, maxBytes: number): { entries: readonly Entry[]; bytes: number } | undefined {
    return from < this.first ? undefined : this.#window.sliceBytes(from, this.last + 1, maxBytes);
  }

  // Persistence.

  get hasUnwritten(): boolean {
    return this.#persisting < this.last || (this.#incoming !== undefined && !this.#incomingPersisting);
  }

  /** Returns the entries not yet passed to the WAL, and marks them as persisting. */
  takeUnwritten(): Entry[] {
    const entries = this.#window.slice(this.#persisting + 1, this.last + 1);
    this.#persisting = this.last;
    return entries;
  }

  takeIncomingSnapshot(): Snapshot | undefined {
    if (this.#incomingPersisting) return undefined;
    this.#incomingPersisting = this.#incoming !== undefined;
    return this.#incoming;
  }

  /** Marks the entries up to `index` as durable. */
  stableTo(index: number): void {
    assert(index <= this.#persisting, "raft: entry reported durable was never written");
    if (index > this.#stable) this.#stable = index as RaftIndex;
  }

  // Snapshots and compaction.

  /** Replaces the entire log with a leader's snapshot (Raft paper, section 7). */
  restore(snapshot: Snapshot): void {
    const { index, term } = snapshot.metadata;
    assert(index > this.#committed, "raft: a snapshot must be ahead of the commit index");
    this.#window.restart((index + 1) as RaftIndex);
    this.#termBeforeFirst = term;
    this.#origin = { index, term };
    this.inFlight.clip(0);
    this.#committed = index;
    this.#backlogBytes = 0;
    this.#stable = index;
    this.#persisting = index;
    this.#incoming = snapshot;
    this.#incomingPersisting = false;
  }

  /** Records that the snapshot at `index` is durable and installed in the state machine. */
  snapshotInstalled(index: number): void {
    if (this.#incoming?.metadata.index === index) {
      this.snapshotMeta = this.#incoming.metadata;
      this.#incoming = undefined;
      this.#incomingPersisting = false;
    }
    this.#slices = [];
    this.#applyingBytes = 0;
    if (index > this.#applied) this.#applied = index as RaftIndex;
    if (index > this.#applying) this.#applying = index as RaftIndex;
  }

  /** Returns the index to compact to in order to free at least `bytes`, capped at `limit`. */
  indexAtBytes(bytes: number, limit: number): number {
    let index = this.first as number;
    for (let dropped = entryBytes(this.#window.at(index)); dropped < bytes && index < limit;) {
      dropped += entryBytes(this.#window.at(++index));
    }
    return index;
  }

  /** Evicts the entries up to `index`, which must be applied, durable and covered by `snapshotMeta`. */
  compact(index: number): void {
    if (index < this.first) return;
    const limit = Math.min(this.#applied, this.#stable, this.snapshotMeta?.index ?? 0);
    if (index > limit) fail(`raft: compaction to ${index} is beyond the compactable limit (${limit})`);
    this.#termBeforeFirst = this.term(index)!;
    this.#window.dropTo(index);
  }

  // Applying entries.

  /** The size of the committed entries that have not been passed to the state machine. */
  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  get hasUnapplied(): boolean {
    if (this.#incoming !== undefined || this.#applyingBytes >= this.#maxApplyingBytes) return false;
    return this.#applying < Math.min(this.#committed, this.#stable);
  }

  /**
   * Returns the next committed entries to apply. They are locally durable, so applied entries can always be
   * replayed. Together with the entries still being applied, they exceed the byte limit by at most one entry.
   */
  takeCommitted(): Entry[] {
    const to = Math.min(this.#committed, this.#stable) + 1;
    const { entries, bytes } = this.#window.sliceBytes(
      this.#applying + 1,
      to,
      this.#maxApplyingBytes - this.#applyingBytes,
    );
    this.#applying = (this.#applying + entries.length) as RaftIndex;
    this.#slices.push({ last: this.#applying, bytes });
    this.#applyingBytes += bytes;
    this.#backlogBytes -= bytes;
    return entries;
  }

  appliedTo(index: number): void {
    if (index < this.#applied || index > this.#applying) {
      fail(`raft: applied ${index} is out of range [${this.#applied}, ${this.#applying}]`);
    }
    this.#applied = index as RaftIndex;
    while (this.#slices.length > 0 && this.#slices[0]!.last <= index) {
      this.#applyingBytes -= this.#slices.shift()!.bytes;
    }
  }

  /** Yields the committed entries after `after`, which must be at least `first - 1`. */
  *committedAfter(after: number): Generator<Entry> {
    for (let index = after + 1; index <= this.#committed; index++) yield this.#window.at(index);
  }
}

/**
 * Returns the index of the second-to-last configuration change, or 0. A change is proposed only after the
 * previous one is applied, so that entry is committed even if a torn write lost the hard state that recorded
 * it. This keeps all members within one change of each other (dissertation 4.1).
 */
function impliedCommit(entries: readonly Entry[]): number {
  let previous = 0;
  let latest = 0;
  for (const { type, index } of entries) {
    if (type === EntryType.normal) continue;
    previous = latest;
    latest = index;
  }
  return previous;
}

/** Returns the index and term that precede the in-memory log, and the entries that follow. */
function logOrigin(start: LogStart): { before: number; term: Term; entries: readonly Entry[] } {
  const { entries, snapshot } = start;
  const first = entries[0];
  const before = first === undefined ? (snapshot?.index ?? 0) : first.index - 1;
  if (before === 0) return { before, term: 0 as Term, entries };
  if (snapshot?.index === before) return { before, term: snapshot.term, entries };
  // The preceding term is unknown, so use the first entry as the origin and start the log after it.
  if (first === undefined || first.index > start.applied) {
    fail(`raft: term of entry ${before}, which precedes the log, is unknown`);
  }
  return { before: first.index, term: first.term, entries: entries.slice(1) };
}

/** A request for durable entries. At most one per follower is outstanding in a term. */
export interface LogRead {
  readonly to: MemberId;
  /** Requests the entries after this index, and the term at this index. */
  readonly after: RaftIndex;
  /** The term at `after`, if the core knows it. The durable log then need not have that entry. */
  readonly prevTerm?: Term | undefined;
  /** The last entry that may be returned. It is committed and durable. */
  readonly last: { readonly index: RaftIndex; readonly term: Term };
  /** Soft limit: the result has at least one entry. */
  readonly bytesMax: number;
  /**
   * Whether the follower lacks more than `keepEntries`. The read should then fail if a snapshot is cheaper
   * than the log.
   */
  readonly isOptional: boolean;
}

export interface LogReadResult {
  /** The term of the entry at `LogRead.after`; 0 for index 0. */
  readonly prevTerm: Term;
  readonly entries: readonly Entry[];
}
