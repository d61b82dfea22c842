/**
 * Tracks this member's view of leadership: the current leader, since when it has been known, and whether this
 * member can rely on being the leader. Callers decide what that means for reads, leases and proposals.
 */
import type { EtcdError } from "../../errors/etcd-error.ts";
import { noMember, type Term } from "../../lib/ids.ts";
import { formatId } from "../../membership/member.ts";
import type { SoftState } from "../../raft/ready.ts";
import { type EtcdServerDependencies, electionTimeoutMs } from "../../server/server-options.ts";
import { timeoutError } from "./timeout-error.ts";

export type LeadershipDependencies = Pick<
  EtcdServerDependencies,
  "settings" | "clock" | "logger" | "metrics" | "node" | "cluster" | "peers"
>;

/**
 * Period after startup in which a member that has connected to a peer may fast-forward its first election.
 */
const fastForwardWindowMs = 5_000;

export class Leadership {
  readonly #deps: LeadershipDependencies;
  /** The latest term whose initial empty entry this member has applied. */
  #appliedLeaderTerm = 0 as Term;
  #isSoleVoterLeader = false;
  #leader = noMember;
  /** The previous leader. */
  #previousLeader = noMember;
  /** When this member learned of the current leader. */
  #leaderSinceMs = Number.NEGATIVE_INFINITY;
  /** When the last leader was lost; initially the start time. */
  #leaderlessSinceMs = 0;
  #fastForwardUntilMs = 0;
  /** When to fail the unapplied proposals that were sent to an earlier leader. */
  #failLostAtMs = Number.POSITIVE_INFINITY;

  constructor(deps: LeadershipDependencies) {
    this.#deps = deps;
  }

  /** Call just before Raft starts. */
  start(nowMs: number): void {
    this.#leaderlessSinceMs = nowMs;
    this.#fastForwardUntilMs = this.#deps.settings.initialElectionTickAdvance
      ? nowMs + fastForwardWindowMs
      : 0;
  }

  get isLeader(): boolean {
    return this.#deps.node.role === "leader";
  }

  /** Time since this member learned of the current leader, or since it lost the last one. */
  unchangedMs(nowMs: number): number {
    return nowMs - (this.#leader === noMember ? this.#leaderlessSinceMs : this.#leaderSinceMs);
  }

  /** Whether this member is the leader and only voter, and has applied all entries of earlier terms. */
  get isSoleVoterLeader(): boolean {
    return this.#isSoleVoterLeader;
  }

  /** Records a change of leader or of this member's role. Call `update` afterwards. */
  softStateChanged({ leader, role }: SoftState): void {
    const { logger, cluster, node, clock, metrics } = this.#deps;
    if (leader !== this.#leader) {
      if (this.#leader !== noMember) this.#previousLeader = this.#leader;
      this.#leader = leader;
      if (leader !== noMember) {
        metrics.leaderChanges.inc();
        this.#leaderSinceMs = clock.monotonicMs();
        this.#failLostAtMs = Number.POSITIVE_INFINITY;
        this.#fastForwardUntilMs = 0;
      } else this.#leaderlessSinceMs = clock.monotonicMs();
    }
    logger.named("raft").info(`${formatId(cluster.localId)} became ${role} at term ${node.term}`, {
      leader: formatId(leader),
    });
  }

  /**
   * Records that the first entry of a leader's term was applied. Returns false if that was already known;
   * otherwise call `update` afterwards.
   */
  entryApplied(term: Term): boolean {
    if (term === this.#appliedLeaderTerm) return false;
    this.#appliedLeaderTerm = term;
    const { clock, node, settings } = this.#deps;
    if (term === node.term) this.#failLostAtMs = clock.monotonicMs() + electionTimeoutMs(settings);
    return true;
  }

  /**
   * Returns the term before which pending proposals are considered lost, once per leader change; otherwise
   * undefined.
   *
   * Once the new leader's first entry is applied, no further entry of an earlier leader will be. However, a
   * previous leader that is still running may forward a proposal that was in transit. In that case this waits
   * for one election timeout, which is shorter than the request timeout.
   */
  lostBefore(nowMs: number): Term | undefined {
    if (this.#failLostAtMs === Number.POSITIVE_INFINITY) return undefined;
    const { cluster, peers } = this.#deps;
    const mayForward =
      this.#previousLeader === cluster.localId || peers.activeSinceMs(this.#previousLeader) !== undefined;
    if (mayForward && nowMs < this.#failLostAtMs) return undefined;
    this.#failLostAtMs = Number.POSITIVE_INFINITY;
    return this.#appliedLeaderTerm;
  }

  /** Call after every change of role, leader or membership. */
  update(): void {
    const { node, cluster } = this.#deps;
    const { voters, votersOutgoing } = node.confState;
    const isSoleVoter = voters.length === 1 && votersOutgoing.length === 0 && voters[0] === cluster.localId;
    this.#isSoleVoterLeader = isSoleVoter && this.isLeader && this.#appliedLeaderTerm === node.term;
  }

  /**
   * Whether a quorum confirmation requested in `term` still holds, that is, this member is still the leader
   * in that term.
   */
  confirmed(term: Term): boolean {
    return this.isLeader && this.#deps.node.term === term;
  }

  /** Returns the timeout error for a request that started at `startMs`. */
  timeoutError(startMs: number): EtcdError {
    const { peers, cluster, node, settings } = this.#deps;
    return timeoutError(startMs, {
      peers,
      cluster,
      leader: node.leader,
      leaderSinceMs: this.#leaderSinceMs,
      electionTimeoutMs: electionTimeoutMs(settings),
    });
  }

  /**
   * Fast-forwards the first election timeout. A member that is connected to a peer and has not heard from a
   * leader need not wait for all of it.
   */
  fastForwardFirstElection(nowMs: number): void {
    const { cluster, peers, node, settings } = this.#deps;
    if (nowMs > this.#fastForwardUntilMs) return;
    const hasPeer = cluster.members().some(({ id }) => peers.activeSinceMs(id) !== undefined);
    if (!hasPeer) return;
    this.#fastForwardUntilMs = 0;
    for (let ticks = settings.electionTicks - 2; ticks > 0; ticks--) node.tick();
  }
}
