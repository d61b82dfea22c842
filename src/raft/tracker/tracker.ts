/** Tracks the current configuration and each member's progress and vote. */

import { type ConfState, emptyConfState } from "../../codec/raftpb/entry.ts";
import { isWitnessId, type MemberId } from "../../lib/ids.ts";
import { jointIndex, jointVote } from "../quorum/joint.ts";
import type { VoteResult } from "../quorum/majority.ts";
import type { InflightLimits } from "./inflights.ts";
import { Progress } from "./progress.ts";

/**
 * What a recovering member adds to its vote: whether it has had entries that the candidate lacks, and whether
 * it may have committed those alone.
 */
export type Condition = "recovering" | "had more entries" | "had solo entries";

export class Tracker {
  readonly limits: InflightLimits;
  #config: ConfState = emptyConfState;
  /** Sorted by ID, so that message order is deterministic. */
  #progress = new Map<MemberId, Progress>();
  readonly #votes = new Map<MemberId, boolean>();
  /** The voters whose votes count only in a unanimous election. */
  readonly #conditional = new Map<MemberId, Condition>();
  #witness: MemberId | undefined;
  /**
   * This member, while it leads a term that the witness has granted. The witness then acknowledges whatever
   * this member does.
   */
  soloLeader: MemberId | undefined;
  readonly #match = (id: MemberId): number => this.#progress.get(id)?.match ?? 0;
  readonly #vote = (id: MemberId): boolean | undefined => this.#votes.get(id);

  constructor(limits: InflightLimits) {
    this.limits = limits;
  }

  get config(): ConfState {
    return this.#config;
  }

  get progress(): ReadonlyMap<MemberId, Progress> {
    return this.#progress;
  }

  /** The voter that is a witness, if any. It is no member, and has no progress. */
  get witness(): MemberId | undefined {
    return this.#witness;
  }

  get isSolo(): boolean {
    return this.soloLeader !== undefined;
  }

  /** Number of members, including learners. */
  get size(): number {
    return this.#progress.size;
  }

  get isJoint(): boolean {
    return this.#config.votersOutgoing.length > 0;
  }

  isVoter(id: MemberId): boolean {
    return this.#config.voters.includes(id) || this.#config.votersOutgoing.includes(id);
  }

  /** Returns the distinct voters of both sets in ascending order, without the witness. */
  voterIds(): readonly MemberId[] {
    if (this.#witness !== undefined) return this.#config.voters.filter((id) => id !== this.#witness);
    if (!this.isJoint) return this.#config.voters;
    return sortIds([...new Set([...this.#config.voters, ...this.#config.votersOutgoing])]);
  }

  /**
   * Switches to `config`. Existing members keep their progress. New members are probed from `lastIndex` and
   * start as recently active, so that adding one cannot immediately fail the quorum check.
   */
  reconfigure(config: ConfState, lastIndex: number): void {
    const old = this.#progress;
    const learners = new Set(config.learners);
    const ids = new Set([...config.voters, ...config.votersOutgoing, ...config.learners]);
    const witness = config.voters.find(isWitnessId);
    if (witness !== undefined) ids.delete(witness);
    if (witness !== this.#witness) this.soloLeader = undefined;
    this.#witness = witness;
    this.#config = config;
    this.#progress = new Map();
    for (const id of sortIds([...ids])) {
      const isLearner = learners.has(id);
      const known = old.get(id);
      if (known !== undefined) {
        known.isLearner = isLearner;
        this.#progress.set(id, known);
        continue;
      }
      const fresh = new Progress({ match: 0, next: Math.max(lastIndex, 1), isLearner, limits: this.limits });
      fresh.recentActive = true;
      this.#progress.set(id, fresh);
    }
  }

  /** Resets every member's progress for a new term. */
  resetProgress(lastIndex: number): void {
    this.soloLeader = undefined;
    for (const [id, { isLearner }] of this.#progress) {
      this.#progress.set(id, new Progress({ match: 0, next: lastIndex + 1, isLearner, limits: this.limits }));
    }
  }

  /** Returns the highest index that is durable on a quorum. */
  committed(): number {
    return this.quorumOf(this.#match);
  }

  /** Returns the highest value of `acked` that a quorum has reached. `acked` is called only for members. */
  quorumOf(acked: (id: MemberId) => number): number {
    const { witness, soloLeader } = this;
    if (witness === undefined) return jointIndex(this.#config, acked);
    const witnessed = soloLeader === undefined ? 0 : acked(soloLeader);
    return jointIndex(this.#config, (id) => (id === witness ? witnessed : acked(id)));
  }

  quorumActive(): boolean {
    // A leader that may still go solo gets one more election timeout for that.
    const isActive = ({ recentActive, wasActive }: Progress) =>
      recentActive || (wasActive && this.#witness !== undefined);
    return this.quorumOf((id) => Number(isActive(this.#progress.get(id)!))) > 0;
  }

  resetVotes(): void {
    this.#votes.clear();
    this.#conditional.clear();
  }

  /**
   * Whether the conditional voters of this election form a quorum, which may have been the only one to have a
   * committed entry.
   */
  get isQuorumConditional(): boolean {
    return this.quorumOf((id) => Number(this.#conditional.has(id))) === 1;
  }

  hasCondition(condition: Condition): boolean {
    return [...this.#conditional.values()].includes(condition);
  }

  /** Records a vote and returns the tally. Only a member's first vote in an election counts. */
  recordVote(id: MemberId, granted: boolean, condition?: Condition): VoteResult {
    if (!this.#votes.has(id)) {
      this.#votes.set(id, granted);
      if (condition !== undefined) this.#conditional.set(id, condition);
    }
    if (this.voterIds().every(this.#vote)) return jointVote(this.#config, this.#vote);
    return jointVote(this.#config, (voter) => (this.#conditional.has(voter) ? undefined : this.#vote(voter)));
  }
}

/** Sorts IDs in place, in ascending order. */
export function sortIds(ids: MemberId[]): MemberId[] {
  return ids.sort((a, b) => {
    if (a === b) return 0;
    return a < b ? -1 : 1;
  });
}
