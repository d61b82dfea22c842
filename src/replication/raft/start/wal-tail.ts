/**
 * Reads how the WAL of a single member continues its database, if a start cannot simply replay it: the WAL
 * has a corrupt tail, or a revision bump that the database lacks. src/recovery/rebuild/DESIGN.md ("A corrupt
 * tail") has the rules.
 */

import { decodeLogMetadata } from "../../../codec/log-metadata.ts";
import { decodeRaftRequest } from "../../../codec/raft-internal.ts";
import {
  type ConfState,
  type Entry,
  EntryType,
  emptyConfState,
  type HardState,
  type LogPosition,
  type SnapshotMetadata,
} from "../../../codec/raftpb/entry.ts";
import { sameBytes } from "../../../lib/bytes.ts";
import { type MemberId, noMember, type RaftIndex, type Term } from "../../../lib/ids.ts";
import { UnusableFilesError } from "../../../lib/lost-data-error.ts";
import { storedConfState } from "../../../state/membership/conf-state-row.ts";
import { kindOf } from "../../../state/requests/all-kinds.ts";
import { isAuthChange } from "../../../state/requests/auth/auth-kinds.ts";
import { authDisable } from "../../../state/requests/auth/disable.ts";
import {
  type FrameEnd,
  type SalvageSink,
  scanSegments,
  type WalFiles,
} from "../../../storage/wal/salvage.ts";
import { savedBytesMin } from "../../../storage/wal/save-tail.ts";
import { listSegments, segmentsFrom } from "../../../storage/wal/segment-list.ts";
import type { WalCorruptError } from "../../../storage/wal/wal.ts";
import { indexAfterBump } from "../revision-bump.ts";
import { hasOtherMembers, membersAfter } from "./force-new-cluster.ts";
import { appliedPosition, deriveMetadata, type StoredState } from "./stored-state.ts";

/** A revision bump that the WAL records, and the entries before it that the database lacks. */
export interface LoggedBump extends LogPosition {
  readonly entries: readonly Entry[];
}

export interface WalTail {
  /** The position of the database. */
  readonly after: StoredState["position"];
  readonly metadata: Uint8Array;
  /** The bumps that the database lacks, oldest first. */
  readonly bumps: readonly LoggedBump[];
  /** The entries that continue the last of those, or else the database. */
  readonly entries: readonly Entry[];
  /** Where the database ends with all of that. */
  readonly last: LogPosition;
  /** The last frame that can stay, and where the log ends there, which can be before `after`. */
  readonly frame: FrameEnd | undefined;
  readonly position: LogPosition;
  /** The highest index and term in any readable record, or in the database. */
  readonly endIndex: number;
  readonly endTerm: Term;
  /** Undefined unless unreadable data may have held later entries, or a later hard state. */
  readonly corrupt: CorruptTail | undefined;
}

export interface CorruptTail {
  readonly error: WalCorruptError;
  /** How many entries after it are readable. */
  readonly droppedCount: number;
  /** Whether one of those entries enables authentication, or changes users, roles, secrets or members. */
  readonly changesAccess: boolean;
  /** Whether the records after it show that the member has had a peer. */
  readonly showsPeers: boolean;
}

/** A single member's WAL continues its database up to corrupt data, after which it may have had more. */
export class CorruptTailError extends UnusableFilesError {
  readonly #tail: WalTail;
  /** Whether the start has checked the database, and found it intact. */
  readonly isDatabaseIntact: boolean;

  constructor(message: string, tail: WalTail, isDatabaseIntact: boolean) {
    super(message);
    this.#tail = tail;
    this.isDatabaseIntact = isDatabaseIntact;
  }

  /** It has keys and values, which must not appear where an application prints the error. */
  get tail(): WalTail {
    return this.#tail;
  }
}

/**
 * Resolves with undefined if the member has a peer, if an operator may still supply a part of the WAL, if the
 * WAL does not belong to this state of the database, or if it only has entries to replay. Changes nothing.
 * @throws as `scanWal`.
 */
export async function readWalTail(files: WalFiles, database: StoredState): Promise<WalTail | undefined> {
  const applied = appliedPosition(database.position);
  const confState = storedConfState(database) ?? emptyConfState;

  const { detached, segments } = await listSegments(files.disk, files.dir);
  const needed = segmentsFrom(segments, applied.index);
  const lacksSegment = needed[0] === undefined || needed[0].firstIndex > applied.index + 1;
  if (lacksSegment) return undefined;

  const createSink = () => new TailReader(applied, confState);

  // The earlier segments can be larger than the database, and matter only if these start with corrupt data.
  // They are detached if the corrupt segment was about to replace them.
  const all = [...detached, ...segments];
  let scan = await scanSegments(files, needed, createSink);
  if (!scan.sink.hasStart && needed.length < all.length) scan = await scanSegments(files, all, createSink);

  return scan.readError === undefined ? scan.sink.result(database) : undefined;
}

/** Describes a corrupt tail for an operator. */
export function describeTail({ last }: WalTail, { error, droppedCount, changesAccess }: CorruptTail): string {
  const extent = `the WAL is corrupt after entry ${last.index} (${error.message})`;
  const later = `${droppedCount} later ${droppedCount === 1 ? "entry is" : "entries are"} readable`;
  const change = changesAccess ? ", with a change of authentication, users, roles, secrets or members" : "";
  return `${extent}, and ${later}${change}`;
}

/** What was readable after the last record that stays. */
class Dropped {
  count = 0;
  changesAccess = false;
  /** Where the last readable frame ends, by the path of its segment. */
  readonly ends = new Map<string, number>();
  readonly confChanges: Entry[] = [];
  readonly confStates: ConfState[] = [];
  readonly votes = new Set<MemberId>();

  add(entry: Entry): void {
    this.count++;
    this.changesAccess ||= changesAccess(entry);
    if (entry.type !== EntryType.normal) this.confChanges.push({ ...entry, data: entry.data.slice() });
  }

  /** Returns the size on the disk, from the end of `kept`. */
  bytesAfter(kept: FrameEnd | undefined): number {
    let bytes = 0;
    for (const [path, end] of this.ends) bytes += path === kept?.path ? end - kept.end : end;
    return bytes;
  }

  showsPeersOf(localId: MemberId): boolean {
    const hasVotedForPeer = [...this.votes].some((vote) => vote !== noMember && vote !== localId);
    const hasPeer = (confState: ConfState) => hasOtherMembers(localId, confState, this.confChanges, 0);
    return hasVotedForPeer || [emptyConfState, ...this.confStates].some(hasPeer);
  }
}

/** Without the entry that disables authentication, the member admits no client that it should reject. */
function changesAccess({ type, data }: Entry): boolean {
  if (type !== EntryType.normal) return true;
  if (data.length === 0) return false;

  const { body } = decodeRaftRequest(data);
  return body.kind === "request" && body.field !== authDisable.field && isAuthChange(kindOf(body.field));
}

/**
 * No leader overwrites the entries of a single member. So unlike in `salvageWal`, an entry with the next
 * index always continues the log, whatever is unreadable before it.
 */
class TailReader implements SalvageSink {
  readonly #applied: LogPosition;
  readonly #confState: ConfState;
  #metadata: Uint8Array | undefined;
  readonly #bumps: LoggedBump[] = [];
  #entries: Entry[] = [];
  readonly #confChanges: Entry[] = [];
  #commit = 0;
  /** @see WalTail.last */
  #last: LogPosition;
  /** The latest record that stays, and the last frame of the unbroken run that has it. */
  #position: LogPosition;
  #frame: FrameEnd | undefined;
  /** The highest index and term in any record. */
  #endIndex = 0;
  #endTerm = 0;
  #dropped = new Dropped();
  /** The unreadable data after `#position`, after the last hard state, and just before a new term. */
  #hidesEntries: WalCorruptError | undefined;
  #hidesHardState: WalCorruptError | undefined;
  #hidesElection: WalCorruptError | undefined;
  #firstUnreadable: WalCorruptError | undefined;
  /** Set by a record that a single member with this database cannot have written. */
  #isForeign = false;

  constructor(applied: LogPosition, confState: ConfState) {
    this.#applied = applied;
    this.#confState = confState;
    this.#last = applied;
    this.#position = applied;
  }

  /** Whether the segments have shown the member's ID, and a frame that can stay. */
  get hasStart(): boolean {
    return this.#metadata !== undefined && this.#frame !== undefined;
  }

  result(database: StoredState): WalTail | undefined {
    const metadata = this.#metadata ?? deriveMetadata(database);
    if (metadata === undefined || this.#isForeign) return undefined;

    const localId = decodeLogMetadata(metadata).nodeId;
    const isVoter = membersAfter(this.#confState, this.#confChanges).voters.has(localId);
    if (!isVoter || this.#hasPeersOf(localId)) return undefined;

    // A start creates an empty database for a missing one, which an operator may still supply.
    const mayLackDatabase = this.#applied.index === 0;
    if (mayLackDatabase && this.#dropped.bytesAfter(this.#frame) > savedBytesMin) return undefined;

    // The start reads those entries again, and a second copy could exceed its memory limit.
    const corrupt = this.#corruptTailOf(localId);
    const needsOnlyReplay = corrupt === undefined && this.#bumps.length === 0 && this.#entries.length > 0;
    if (needsOnlyReplay) return undefined;

    return {
      after: database.position,
      metadata,
      bumps: this.#bumps,
      entries: this.#entries,
      last: this.#last,
      frame: this.#frame,
      position: this.#position,
      endIndex: Math.max(this.#endIndex, this.#last.index),
      endTerm: Math.max(this.#endTerm, this.#last.term) as Term,
      corrupt,
    };
  }

  #hasPeersOf(localId: MemberId): boolean {
    return hasOtherMembers(localId, this.#confState, this.#confChanges, this.#commit);
  }

  #corruptTailOf(localId: MemberId): CorruptTail | undefined {
    // Without the member's ID, no start can replay the entries that the database lacks.
    const needsMetadata = this.#metadata === undefined && this.#entries.length > 0;
    const hidesMetadata = needsMetadata ? this.#firstUnreadable : undefined;
    const error = this.#hidesEntries ?? this.#hidesHardState ?? this.#hidesElection ?? hidesMetadata;

    // A database that is ahead of every record has all that is known to have existed.
    if (error === undefined || this.#endIndex < this.#applied.index) return undefined;

    return {
      error,
      droppedCount: this.#dropped.count,
      changesAccess: this.#dropped.changesAccess,
      showsPeers: this.#dropped.showsPeersOf(localId),
    };
  }

  unreadable(error: WalCorruptError): void {
    this.#firstUnreadable ??= error;
    this.#hidesEntries ??= error;
    this.#hidesHardState ??= error;
  }

  endFrame(frame: FrameEnd): undefined {
    if (this.#hidesEntries === undefined) this.#frame = frame;
    else this.#dropped.ends.set(frame.path, frame.end);
  }

  metadata(metadata: Uint8Array): void {
    if (this.#metadata !== undefined && !sameBytes(this.#metadata, metadata)) this.#isForeign = true;
    this.#metadata = metadata.slice();
  }

  hardState({ term, vote, commit }: HardState): void {
    this.#note(commit, term);
    this.#hidesHardState = undefined;

    if (this.#hidesEntries === undefined) this.#commit = commit;
    else this.#dropped.votes.add(vote);
  }

  /** Each segment starts with this. After a truncation, it disowns what is left of the dropped frames. */
  position(index: RaftIndex, term: Term): void {
    this.#note(index, term);
    if (index <= this.#last.index) this.#keep({ index, term });
  }

  snapshot({ index, term, confState }: SnapshotMetadata): void {
    this.#note(index, term);
    if (this.#hidesEntries !== undefined) {
      this.#dropped.confStates.push(confState);
      return;
    }

    const isBump = index === indexAfterBump(this.#last.index) && !hasOtherMembers(noMember, confState, [], 0);
    if (isBump) {
      this.#bumps.push({ index, term, entries: this.#entries });
      this.#entries = [];
      this.#last = { index, term };
      this.#hidesElection = undefined;
    }

    if (index > this.#last.index) this.#isForeign = true;
    else if (index > this.#position.index) this.#position = { index, term };
  }

  entry(type: EntryType, term: Term, index: RaftIndex, payload: Uint8Array, from: number, to: number): void {
    this.#note(index, term);
    if (index <= this.#applied.index) {
      this.#keep({ index, term });
      return;
    }

    const last = this.#last;
    const continuesLog = index === last.index + 1 && term >= last.term;
    if (continuesLog) this.#append({ type, term, index, data: payload.slice(from, to) });
    else if (index <= last.index + 1) this.#isForeign = true;
    else this.#dropped.add({ type, term, index, data: payload.subarray(from, to) });
  }

  #append(entry: Entry): void {
    const { index, term } = entry;
    const isAfterDatabase = index === this.#applied.index + 1;
    const followsHiddenElection =
      this.#hidesEntries !== undefined && term !== this.#last.term && !isAfterDatabase;
    if (followsHiddenElection) {
      this.#hidesElection ??= this.#hidesEntries;
      // The winner may have been a peer, which has overwritten the entries that were read so far.
      this.#isForeign ||= this.#hasPeersOf(noMember);
    }

    this.#entries.push(entry);
    if (entry.type !== EntryType.normal) this.#confChanges.push(entry);
    this.#last = { index, term };
    this.#keep(this.#last);
  }

  /** Continues with a record at or before `#last`. */
  #keep(position: LogPosition): void {
    const isBeyondDatabase = this.#last.index > this.#applied.index;
    const goesBack = isBeyondDatabase && position.index < this.#last.index;
    const hasOtherTerm = position.index === this.#last.index && position.term !== this.#last.term;
    this.#isForeign ||= goesBack || hasOtherTerm;

    this.#position = position;
    if (this.#hidesEntries === undefined) return;

    this.#hidesEntries = undefined;
    this.#dropped = new Dropped();
  }

  #note(index: number, term: number): void {
    this.#endIndex = Math.max(this.#endIndex, index);
    this.#endTerm = Math.max(this.#endTerm, term);
  }
}
