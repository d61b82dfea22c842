/**
 * Decides whether this member serves its clients, redirects them, or closes its client ports. The request
 * path, the listeners, gRPC health and readiness all use this verdict. It never affects safety or the quorum.
 * See api/grpc/redirect/DESIGN.md.
 */

import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import type { Clock } from "../lib/clock.ts";
import { noMember } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import {
  electionTimeoutMs,
  lastingMs,
  type ReplicatedLog,
  requestTimeoutMs,
  type Timing,
} from "../replication/log.ts";
import type { RequestOrigin } from "../state/requests/request-kind.ts";
import type { AbsenceReason, ServingPeers } from "./members/absence.ts";

/** The reasons why a member redirects calls that its peers may be able to serve. */
const impairments = {
  leaving: "this member cannot serve, but its peers can",
  starting: "this member has not caught up with the cluster since its start",
  leaderless: "this member has no leader",
  behind: "this member is too far behind its leader",
} as const;

export type Impairment = keyof typeof impairments;

/**
 * The error for a call that had no effect, and that another member may serve. Only gRPC clients know
 * `noConnection`.
 */
export function redirectError({ metadata }: Pick<RequestOrigin, "metadata">, hasLeader: boolean): EtcdError {
  if (metadata.isGrpc === true) return errors.noConnection();
  return hasLeader ? errors.unhealthy() : errors.noLeader();
}

type Verdict = Pick<Availability, "absence" | "impairment" | "problem" | "holdsConnections" | "startWait">;

type PeerEvidence = Pick<ServingPeers, "poll" | "verdict" | "areSilent" | "latest">;

export interface AvailabilityOptions {
  readonly log: Pick<ReplicatedLog, "leader" | "isLeader" | "lagMs" | "isDispensable" | "transferLeadership">;
  /** Returns the condition in which an etcd member would have exited, if this member is in one. */
  readonly fault: () => "disk-full" | "stuck" | undefined;
  /** Whether the store is new, and has yet to get its seed. */
  readonly awaitsSeed: () => boolean;
  /** Whether this member has yet to decide if it stops for a repair right after its start. */
  readonly mayStopForRepair: () => boolean;
  /** Whether this member, unlike one of etcd, accepts clients after a start without a leader. */
  readonly opensWithoutLeader: () => boolean;
  /** Returns the names of the other voters to which this member has no connection. */
  readonly missingPeers: () => readonly string[];
  readonly queryPeers: (onServing: () => void) => PeerEvidence;
  readonly settings: Timing;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
}

export class Availability {
  /** Why the client ports are closed. Undefined while they should be open. */
  absence: AbsenceReason | undefined;
  /** Undefined if the member can serve, or if no peer could do better. Clients then get the real result. */
  impairment: Impairment | undefined;
  /** Why this member is not ready. Undefined unless an impairment has outlasted an election. */
  problem: string | undefined;
  /**
   * Whether new client connections wait, as they do until an etcd member has started. Clients with other
   * endpoints then use those, and a TCP probe succeeds.
   */
  holdsConnections = false;
  /** What the member waits for, once it has held connections for an election timeout. */
  startWait: string | undefined;
  readonly #options: AvailabilityOptions;
  readonly #listeners: (() => void)[] = [];
  /** Set while this member has a reason to be absent. */
  #peers: PeerEvidence | undefined;
  #impairedMs = 0;
  #faultMs = Number.NEGATIVE_INFINITY;
  #transferMs = Number.NEGATIVE_INFINITY;
  #startedMs: number | undefined;

  constructor(options: AvailabilityOptions) {
    this.#options = options;
  }

  /** Time since `impairment` last changed. */
  get ageMs(): number {
    return this.#options.clock.monotonicMs() - this.#impairedMs;
  }

  /** While this is true, even a local read would find a store that no client is meant to see. */
  get awaitsSeed(): boolean {
    return this.#options.awaitsSeed();
  }

  /** Whether this member has a leader, keeps up with it, and has no reason to be absent. */
  get isFit(): boolean {
    const { log, mayStopForRepair } = this.#options;
    if (this.awaitsSeed) return false;
    return log.leader !== noMember && this.#peers === undefined && !this.#isBehind && !mayStopForRepair();
  }

  /** Whether the client ports may close soon, after a peer's report or a transfer of the leadership. */
  isAboutToClose(): boolean {
    this.update();
    const isPending = this.impairment === "leaving" && this.absence === undefined;
    return isPending && this.ageMs < electionTimeoutMs(this.#options.settings);
  }

  /**
   * Calls `listener` whenever one of the public fields has changed. It must not call into the log.
   */
  watch(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Call when this member has applied an entry that it proposed after its start. */
  started(): void {
    this.#startedMs ??= this.#options.clock.monotonicMs();
    this.update();
  }

  /** Call once per heartbeat interval. */
  tick(nowMs: number): void {
    const { log, settings } = this.#options;
    this.update();

    // A transfer pauses the cluster's writes, so one that has failed is not repeated at once.
    const successor = this.#peers?.verdict === "serving" ? this.#peers.latest : undefined;
    const isDue = log.isLeader && nowMs - this.#transferMs >= requestTimeoutMs(settings);
    if (successor === undefined || !isDue) return;

    this.#transferMs = nowMs;
    log.transferLeadership(successor.id).catch(() => {});
  }

  /** Call after a change of the leader, the membership, `fault` or `awaitsSeed`. */
  update(): void {
    const { log, settings, clock, mayStopForRepair } = this.#options;
    const nowMs = clock.monotonicMs();
    // Winning an election is not enough: a new leader has yet to apply the last entries of its log.
    if (log.lagMs <= requestTimeoutMs(settings)) this.#startedMs ??= nowMs;

    const absence = this.#checkAbsence(nowMs);
    const impairment = absence === undefined ? this.#currentImpairment() : "leaving";
    if (impairment !== this.impairment) this.#impairedMs = nowMs;

    const hasLasted = (absence ?? this.problem) !== undefined || this.ageMs >= electionTimeoutMs(settings);
    const isConfirmed = hasLasted || mayStopForRepair();
    const problem = impairment !== undefined && isConfirmed ? impairments[impairment] : undefined;

    const isCatchingUp = impairment === "starting" && log.leader !== noMember;
    const holdsConnections = isCatchingUp || this.#waitsForQuorum || this.awaitsSeed;
    const startWait = holdsConnections && isConfirmed ? this.#describeWait() : undefined;

    this.#publish({ absence, impairment, problem, holdsConnections, startWait });
  }

  /** Adopts the verdict, and reports it if it has changed. */
  #publish(verdict: Verdict): void {
    const { absence, impairment, problem, holdsConnections, startWait } = verdict;
    const isSameState =
      absence === this.absence && impairment === this.impairment && problem === this.problem;
    const isSameHold = holdsConnections === this.holdsConnections && startWait === this.startWait;
    if (isSameState && isSameHold) return;

    this.#logChange(verdict);
    Object.assign(this, verdict);
    for (const listener of this.#listeners) listener();
  }

  /** A member with a fault stays open, because its clients may have to free space or read its data. */
  get #waitsForQuorum(): boolean {
    const { log, fault, opensWithoutLeader } = this.#options;
    if (this.#startedMs !== undefined || log.leader !== noMember) return false;
    return fault() === undefined && !opensWithoutLeader();
  }

  #describeWait(): string {
    const { log, missingPeers, mayStopForRepair } = this.#options;
    if (this.#startedMs !== undefined && mayStopForRepair()) return "deciding whether to repair its database";
    if (log.leader !== noMember && this.awaitsSeed) return "waiting for the leader to write the seed";
    if (log.leader !== noMember) return "catching up with the cluster";

    const names = missingPeers().toSorted().join(", ");
    return names === "" ? "waiting for a quorum" : `waiting for a quorum, with no connection to ${names}`;
  }

  /**
   * A leader is never behind: under an overload of all members, clients must still have one that serves them.
   */
  get #isBehind(): boolean {
    const { log, settings, clock } = this.#options;
    const uptimeMs = clock.monotonicMs() - (this.#startedMs ?? Number.NEGATIVE_INFINITY);
    return !log.isLeader && Math.min(log.lagMs, uptimeMs) > requestTimeoutMs(settings);
  }

  /** Queries the peers while there is a reason to leave, and returns that reason if they serve. */
  #checkAbsence(nowMs: number): AbsenceReason | undefined {
    const { log, clock, queryPeers } = this.#options;
    const reason = this.#reasonToLeave(nowMs);
    if (reason === undefined) this.#peers = undefined;
    else this.#peers ??= queryPeers(() => this.tick(clock.monotonicMs()));
    this.#peers?.poll();

    const mustTransferFirst = log.isLeader && this.absence === undefined;
    return this.#peers?.verdict === "serving" && !mustTransferFirst ? reason : undefined;
  }

  #reasonToLeave(nowMs: number): AbsenceReason | undefined {
    const { settings } = this.#options;
    const fault = this.#options.fault();
    if (fault !== undefined) {
      this.#faultMs = nowMs;
      return fault;
    }

    // A fault that comes and goes must not move the ports each time.
    if (this.absence !== undefined && nowMs - this.#faultMs < lastingMs(settings)) return this.absence;

    const isReturning = this.absence !== undefined && this.#isBehind;
    return isReturning ? "catching-up" : undefined;
  }

  #currentImpairment(): Impairment | undefined {
    const { log, fault, mayStopForRepair } = this.#options;
    if (this.#waitsForQuorum || this.awaitsSeed) return "starting";
    if (!log.isDispensable) return undefined;

    const hasLeader = log.leader !== noMember;
    if (fault() !== undefined) {
      const { verdict, areSilent } = this.#peers!;
      if (verdict !== "none") return "leaving";

      const mayBePartitioned = !hasLeader && areSilent;
      if (!mayBePartitioned) return undefined;
    }

    if (this.#startedMs === undefined) return "starting";
    if (!hasLeader) return "leaderless";
    if (mayStopForRepair()) return "starting";
    return this.#isBehind ? "behind" : undefined;
  }

  #logChange({ problem, startWait }: Verdict): void {
    const { logger } = this.#options;
    if (problem === this.problem && startWait === this.startWait) return;

    if (startWait !== undefined) logger.warn("not serving clients yet", { reason: startWait });
    else if (problem !== undefined) logger.warn("redirecting clients to other members", { reason: problem });
    else if (this.startWait === undefined) logger.info("stopped redirecting clients to other members");
  }
}
