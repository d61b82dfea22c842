/** Finds out what the WAL of a member without a usable database holds, without loading its entries. */

import { decodeLogMetadata } from "../../codec/log-metadata.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import {
  type Entry,
  EntryType,
  emptyConfState,
  type HardState,
  type LogPosition,
  type SnapshotMetadata,
} from "../../codec/raftpb/entry.ts";
import { noBytes } from "../../lib/bytes.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex, type Term } from "../../lib/ids.ts";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { hasOtherMembers } from "../../replication/raft/start/force-new-cluster.ts";
import { kindOf } from "../../state/requests/all-kinds.ts";
import { type SalvageSink, scanWal, type WalFiles, withoutReadableEntry } from "../../storage/wal/salvage.ts";

export interface WalSurvey {
  /** Both are 0 if the frames that have them are unreadable. */
  readonly memberId: MemberId;
  readonly clusterId: ClusterId;
  /** The last readable entry, which may follow a gap. */
  readonly end: LogPosition;
  /** The highest index that is recorded as committed. */
  readonly commit: number;
  /** The last entry that may have changed a key or a lease; 0 if there is none. */
  readonly lastWriteIndex: number;
  /**
   * For each run of entries without a gap, the index before it; the latest run first. A base
   * that reaches the first is continued to `end`, and one that ends before the last is not continued at all.
   */
  readonly baseIndexes: readonly number[];
  /**
   * The positions to which repairs have bumped a single member whose WAL starts at the first entry, oldest
   * first. A replay from an empty database repeats them, and so continues after each.
   */
  readonly bumps: readonly LogPosition[];
  /** Undefined if the WAL does not show the complete membership, and no other member. */
  readonly hasPeers: boolean | undefined;
  /** Whether it shows no sign of corruption or loss. */
  readonly isIntact: boolean;
  /** Whether reads have failed, so that a later survey may find more. */
  readonly hasReadErrors: boolean;
}

/** Stands for a missing WAL. */
export const noWal: WalSurvey = {
  memberId: noMember,
  clusterId: 0n as ClusterId,
  end: { index: 0 as RaftIndex, term: 0 as Term },
  commit: 0,
  lastWriteIndex: 0,
  baseIndexes: [],
  bumps: [],
  hasPeers: undefined,
  isIntact: false,
  hasReadErrors: false,
};

/**
 * Resolves with undefined if the WAL is missing, or has no valid frame.
 * @throws as `scanWal`; WalIoError if no page with an entry or the member's ID can be read.
 */
export async function surveyWal(files: WalFiles): Promise<WalSurvey | undefined> {
  const { sink, readError } = await scanWal(files, () => new Surveyor());
  const found = sink.result();
  if (readError !== undefined && found === undefined) throw withoutReadableEntry(readError);
  return found && { ...found, hasReadErrors: readError !== undefined };
}

class Surveyor implements SalvageSink {
  #metadata: Uint8Array | undefined;
  #snapshot: SnapshotMetadata | undefined;
  #confChanges: Entry[] = [];
  #end = { index: 0 as RaftIndex, term: 0 as Term };
  #commit = 0;
  #lastWriteIndex = 0;
  /** The index before the current run, and before each earlier run that has an entry. */
  #runAfter = 0;
  #earlierRuns: number[] = [];
  #bumps: LogPosition[] = [];
  #followsUnreadable = false;
  /** Each segment starts as if it followed unreadable data, which its metadata then explains. */
  #unexplainedGaps = 0;

  result(): Omit<WalSurvey, "hasReadErrors"> | undefined {
    if (this.#metadata === undefined && this.#end.index === 0) return undefined;

    const { nodeId: memberId, clusterId } = decodeLogMetadata(this.#metadata ?? noBytes);
    const { index: snapshotIndex = 0, confState = emptyConfState } = this.#snapshot ?? {};
    const changes = this.#confChanges.filter(({ index }) => index > snapshotIndex);
    const hasPeers = hasOtherMembers(memberId, confState, changes, this.#commit);
    const isMembershipKnown = this.#end.index > 0 && this.#runAfter <= snapshotIndex;
    return {
      memberId,
      clusterId,
      end: this.#end,
      commit: this.#commit,
      lastWriteIndex: this.#lastWriteIndex,
      baseIndexes: [this.#runAfter, ...this.#earlierRuns.toReversed()],
      bumps: this.#bumps,
      hasPeers: hasPeers || isMembershipKnown ? hasPeers : undefined,
      isIntact:
        this.#unexplainedGaps === 0 && this.#earlierRuns.length === 0 && this.#commit <= this.#end.index,
    };
  }

  unreadable(): void {
    this.#followsUnreadable = true;
    this.#unexplainedGaps++;
  }

  metadata(metadata: Uint8Array): void {
    this.#metadata = metadata.slice();
    this.#unexplainedGaps--;
  }

  hardState({ commit }: HardState): void {
    this.#commit = Math.max(this.#commit, commit);
  }

  position(index: RaftIndex, term: Term): void {
    this.#continueAfter(index, term);
    this.#end = { index, term };
  }

  /**
   * As in `salvageWal`, a new term after unreadable data is a gap: that data may have overwritten entries.
   */
  #continueAfter(index: number, term: Term): void {
    const jumps = index > this.#end.index;
    const followsGap = jumps || (this.#followsUnreadable && term !== this.#end.term);

    // The entries before a bump belong to the run that follows it.
    const hasEntries = this.#end.index > this.#runAfter || this.#runAfter === this.#bumps.at(-1)?.index;
    if (followsGap && hasEntries) this.#earlierRuns.push(this.#runAfter);

    // An intact WAL jumps at a leader's snapshot, which replaces everything before it.
    if (jumps && !this.#followsUnreadable) {
      this.#earlierRuns = [];
      this.#bumps = [];
    }
    this.#followsUnreadable = false;

    if (followsGap || index < this.#runAfter) this.#runAfter = index;

    // An overwrite can reach back into an earlier run.
    if (index < this.#end.index)
      this.#earlierRuns = this.#earlierRuns.filter((after) => after < this.#runAfter);
  }

  snapshot(snapshot: SnapshotMetadata): void {
    this.#snapshot = snapshot;

    // A later term shows that the entries read so far have been overwritten.
    const isWithinLog = snapshot.index <= this.#end.index && snapshot.term <= this.#end.term;
    if (isWithinLog) return;

    const { index, term } = snapshot;
    const bumps = this.#isBump(snapshot) ? [...this.#bumps, { index, term }] : undefined;

    // Unlike a leader's snapshot, the member's own does not show where the unreadable data has ended the log.
    const followsUnreadable = this.#followsUnreadable;
    this.position(index, term);
    this.#followsUnreadable = followsUnreadable;
    this.#bumps = bumps ?? this.#bumps;
  }

  /** No leader sends a snapshot to a cluster's only member, so it has jumped by itself. */
  #isBump({ index, confState }: SnapshotMetadata): boolean {
    const hasEveryEntry = this.#runAfter === (this.#bumps.at(-1)?.index ?? 0) && !this.#followsUnreadable;
    const isAlone = !hasOtherMembers(noMember, confState, [], 0);
    return hasEveryEntry && isAlone && index === indexAfterBump(this.#end.index);
  }

  entry(type: EntryType, term: Term, index: RaftIndex, payload: Uint8Array, from: number, to: number): void {
    this.#continueAfter(index - 1, term);

    const overwrites = index <= this.#end.index;
    if (overwrites) this.#confChanges = this.#confChanges.filter((entry) => entry.index < index);
    this.#end = { index, term };

    if (type !== EntryType.normal)
      this.#confChanges.push({ type, term, index, data: payload.slice(from, to) });
    else if (touchesData(payload.subarray(from, to))) this.#lastWriteIndex = index;
  }
}

function touchesData(data: Uint8Array): boolean {
  if (data.length === 0) return false;
  const { body } = decodeRaftRequest(data);
  return body.kind === "request" && kindOf(body.field).touchesData;
}
