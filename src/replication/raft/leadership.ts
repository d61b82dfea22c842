/**
 * Tracks this member's view of leadership: the current leader, since when it has been known, and whether this
 * member can rely on being the leader. Callers decide what that means for reads, leases and proposals.
 */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { formatGoDuration } from "../../lib/go-duration.ts";
import { type MemberId, noMember, type Term } from "../../lib/ids.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { SoftState } from "../../raft/ready.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { leaderChangeMessage } from "../leader-change.ts";
import { electionTimeoutMs } from "../log.ts";
import type { Connectivity } from "./members/connectivity.ts";
import type { RaftEnvironment } from "./options.ts";
import { timeoutError } from "./timeout-error.ts";

export interface LeadershipDependencies extends RaftEnvironment {
  readonly node: Pick<
    RawNode,
    "role" | "term" | "leader" | "confState" | "tick" | "isSolo" | "leaderSinceTerm"
  >;
  readonly cluster: Cluster;
  readonly peers: Connectivity;
}

/**
 * Period after startup in which a member that has connected to a peer may fast-forward its first election.
 */
const fastForwardWindowMs = 5_000;

export class RaftLeadership {
  readonly #deps: LeadershipDependencies;
  /** The latest term whose initial empty entry this member has applied. */
  #appliedLeaderTerm = 0 as Term;
  #isSoleVoterLeader = false;
  #leader = noMember;
  #previousLeader = noMember;
  /** When this member learned of the current leader. */
  #leaderSinceMs = Number.NEGATIVE_INFINITY;
  /** When the last leader was lost; initially the start time. */
  #leaderlessSinceMs = 0;
  #fastForwardUntilMs = 0;
  /** When to fail the unapplied proposals that were sent to an earlier leader. */
  #failLostAtMs = Number.POSITIVE_INFINITY;
  /** The last time at which this member could confirm its leadership, and its `leaderSinceTerm` then. */
  #confirmedMs = 0;
  #confirmedSinceTerm: Term | undefined;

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
    // Raft changes its leader when it receives a message, and reports that only with its next batch of work.
    if (this.#deps.node.leader !== this.#leader) return 0;

    return nowMs - (this.#leader === noMember ? this.#leaderlessSinceMs : this.#leaderSinceMs);
  }

  /** Whether this member is the leader and only voter, and has applied all entries of earlier terms. */
  get isSoleVoterLeader(): boolean {
    return this.#isSoleVoterLeader;
  }

  /** Records a change of leader or of this member's role. Call `update` afterwards. */
  softStateChanged({ leader }: SoftState): void {
    if (leader === this.#leader) return;

    const { logger, cluster, node, clock, metrics } = this.#deps;
    logger.named("raft").info(leaderChangeMessage(cluster.localId, this.#leader, leader, node.term));

    if (this.#leader !== noMember) this.#previousLeader = this.#leader;
    this.#leader = leader;
    if (leader === noMember) {
      this.#leaderlessSinceMs = clock.monotonicMs();
      return;
    }

    metrics.leaderChanges.inc();
    this.#leaderSinceMs = clock.monotonicMs();
    this.#failLostAtMs = Number.POSITIVE_INFINITY;
    this.#fastForwardUntilMs = 0;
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
   * Call when this leader has applied the first entry of its term. Returns the `outageMs` of
   * `LogListener.leaderReady`.
   */
  endOutage(): number | undefined {
    const { node, clock } = this.#deps;
    const nowMs = clock.monotonicMs();
    const isReelected = node.leaderSinceTerm === this.#confirmedSinceTerm;
    const outageMs = nowMs - this.#confirmedMs;

    this.#confirmedMs = nowMs;
    this.#confirmedSinceTerm = node.leaderSinceTerm;
    return isReelected ? outageMs : undefined;
  }

  /** Records a heartbeat response. In a pair, that of the other voter confirms the leader. */
  heartbeatAcknowledged(from: MemberId, term: Term): void {
    const { node, cluster, clock } = this.#deps;
    if (cluster.witnessId === undefined || !this.#isReadyLeader) return;

    const isConfirmation = term === node.term && node.confState.voters.includes(from);
    if (isConfirmation) this.#confirmedMs = clock.monotonicMs();
  }

  /** Whether this member is the leader, and has applied all entries of earlier terms. */
  get #isReadyLeader(): boolean {
    return this.isLeader && this.#appliedLeaderTerm === this.#deps.node.term;
  }

  /**
   * Returns the term before which pending proposals are considered lost, once per leader change; otherwise
   * undefined.
   *
   * Once the new leader's first entry is applied, no further entry of an earlier leader will be. However, a
   * previous leader that is still running may forward an unfenced proposal that was in transit. In that case
   * this waits for one election timeout, which is shorter than the request timeout.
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

  /** Whether this member is the only voter. */
  get isSoleVoter(): boolean {
    const { node, cluster } = this.#deps;
    const { voters, votersOutgoing } = node.confState;
    return voters.length === 1 && votersOutgoing.length === 0 && voters[0] === cluster.localId;
  }

  /** Call after every change of role, leader or membership. */
  update(): void {
    this.#isSoleVoterLeader = this.isSoleVoter && this.#isReadyLeader;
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

  /** @see LogListener.tick */
  tick(nowMs: number, lateMs: number): void {
    // A solo leader confirms itself.
    if (this.#deps.node.isSolo && this.#isReadyLeader) this.#confirmedMs = nowMs;

    if (this.isLeader) this.#reportLateHeartbeats(this.#deps.settings.tickMs + lateMs);
    this.#fastForwardFirstElection(nowMs);
  }

  /**
   * A leader sends no heartbeats while its event loop is blocked, so its followers may have started an
   * election.
   */
  #reportLateHeartbeats(sinceTickMs: number): void {
    const { settings, logger, metrics, cluster } = this.#deps;
    const expectedMs = 2 * settings.tickMs;
    const peerCount = cluster.members().length - 1;
    if (sinceTickMs <= expectedMs || peerCount <= 0) return;
    metrics.heartbeatsLate.inc(peerCount);
    logger.warn(
      "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
      {
        "heartbeat-interval": formatGoDuration(settings.tickMs),
        "expected-duration": formatGoDuration(expectedMs),
        "exceeded-duration": formatGoDuration(sinceTickMs - expectedMs),
      },
    );
  }

  /**
   * Fast-forwards the first election timeout. A member that is connected to a peer and knows of no leader
   * need not wait for the full timeout.
   */
  #fastForwardFirstElection(nowMs: number): void {
    const { cluster, peers, node, settings } = this.#deps;
    if (nowMs > this.#fastForwardUntilMs) return;
    const hasPeer = cluster.members().some(({ id }) => peers.activeSinceMs(id) !== undefined);
    if (!hasPeer) return;
    this.#fastForwardUntilMs = 0;
    for (let ticks = settings.electionTicks - 2; ticks > 0; ticks--) node.tick();
  }
}
