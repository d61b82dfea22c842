/** The way of a request into the log: what is refused at the door, who waits for its end, and when waiting is over. */
import type { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import { isBefore, parseVersion } from "../../lib/minor-version.ts";
import type { Entry } from "../../lib/raft-entry.ts";
import type { TurnClock } from "../../lib/turn-clock.ts";
import { leaseRevoke } from "../../requests/lease/lease-revoke.ts";
import type { ProposalDone, ProposedRequest } from "../../requests/request-kind.ts";
import type { Leadership } from "../consensus/leadership.ts";
import type { RaftLoop } from "../consensus/raft-loop.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import { type SlowTraces, traceAfterMs } from "../metrics/slow-traces.ts";
import { type EtcdServerParts, requestTimeoutMs } from "../server-parts.ts";
import { type Done, type Proposal, Proposals } from "./proposal.ts";

/** Proposals that wait for their end; more are refused, as etcd does when apply falls behind. */
const pendingProposalsMax = 100_000;
/** The limit for proposals that revoke leases, with the feature gate PriorityRequest: revoking makes room again. */
const pendingRevokesMax = pendingProposalsMax + 10_000;

/** Callers that are told in one turn of the event loop that their proposals are given up. */
const givenUpPerTurn = 500;

export interface ProposerOptions {
  readonly parts: EtcdServerParts;
  readonly metrics: ServerMetrics;
  readonly turnClock: TurnClock;
  readonly leadership: Leadership;
  readonly raftLoop: RaftLoop;
  readonly pending: Proposals;
  readonly isStopped: () => boolean;
}

/** Who waits for what was proposed here. Metrics and log are told how long it took, the audit log what it was. */
export function makeProposals(
  parts: EtcdServerParts,
  turnClock: TurnClock,
  slowTraces: SlowTraces,
  revision: () => number,
  isPermitted: (request: ProposedRequest) => boolean,
): Proposals {
  const { cluster, metrics, audit } = parts;
  return new Proposals(cluster.localId, parts.random64(), ({ asked, startMs, isApplied }, error, result) => {
    if (asked === undefined) return;
    audit?.ended(asked, error, result, revision(), isPermitted);
    const nowMs = turnClock.now();
    // As in etcd, `success` means that the request passed through Raft, even if applying it returned an error.
    metrics.requestSeconds.of(asked.kind, isApplied).observe(Math.max(0, nowMs - startMs) / 1000);
    if (nowMs - startMs > traceAfterMs && !error) slowTraces.proposal(asked, startMs, nowMs);
  });
}

export class Proposer {
  readonly #options: ProposerOptions;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  propose<Request, Result>(request: ProposedRequest<Request, Result>, done: ProposalDone<Result>): void {
    const entry = this.#entry(request, done as Done);
    if (entry) this.#options.raftLoop.propose(entry);
  }

  /** As `propose`, but only if this member leads now: otherwise ErrNotLeader. */
  proposeHere(request: ProposedRequest, done: (error: EtcdError | undefined) => void): void {
    const entry = this.#entry(request, done);
    if (!entry || this.#options.raftLoop.proposeHere(entry)) return;
    this.#options.pending.finish(entry.decoded as Proposal, errors.notLeader());
  }

  /** Fails entries that Raft rejected because this member was removed. */
  rejected(entries: readonly Entry[]): void {
    this.#options.metrics.proposalsFailed.inc(entries.length);
    this.#options.pending.failEntries(entries, errors.stopped);
  }

  tick(nowMs: number): void {
    const { parts, leadership, pending } = this.#options;
    const beforeMs = nowMs - requestTimeoutMs(parts.settings);
    const errorFor = (startMs: number) => leadership.timeoutError(startMs);
    this.#giveUp((limit) => pending.expire(beforeMs, errorFor, limit));
    const lostBefore = leadership.lostBefore(nowMs);
    if (lostBefore === undefined) return;
    this.#giveUp((limit) => pending.failSentBefore(lostBefore, errors.timeoutDueToLeaderFail, limit));
  }

  /**
   * Tells callers that their proposals are given up. Behind a disk that stalls a hundred thousand may wait, and
   * telling all of them takes most of a second.
   */
  #giveUp(some: (limit: number) => number): void {
    const { parts, metrics } = this.#options;
    const count = some(givenUpPerTurn);
    if (count > 0) metrics.proposalsFailed.inc(count);
    if (count === givenUpPerTurn) parts.clock.nextTurn(() => this.#giveUp(some));
  }

  failAll(): void {
    this.#options.pending.failAll(errors.stopped());
  }

  #entry(request: ProposedRequest, done: Done): Entry | undefined {
    const refusal = this.#refusal(request);
    if (refusal) {
      done(refusal());
      return undefined;
    }
    const entry = this.#options.pending.entry(request, this.#options.turnClock.now(), done);
    // As in etcd, what counts is the request as it stands in the log, with its id and who asks.
    if (entry.data.length <= this.#options.parts.settings.maxRequestBytes) return entry;
    this.#options.pending.finish(entry.decoded as Proposal, errors.requestTooLarge());
    return undefined;
  }

  #refusal({ kind }: ProposedRequest): (() => EtcdError) | undefined {
    const { isStopped, parts } = this.#options;
    const { revokesFirst } = parts.settings;
    if (isStopped()) return errors.stopped;
    if (kind.since !== undefined && !speaks(parts.cluster.version, kind.since)) return errors.notCapable;
    const goesFirst = revokesFirst === true && kind === leaseRevoke;
    const pendingMax = goesFirst ? pendingRevokesMax : pendingProposalsMax;
    return this.#options.pending.count >= pendingMax ? errors.tooManyRequests : undefined;
  }
}

/** Whether a cluster of this version, if it has one yet, knows what came with `since`. */
const speaks = (cluster: string | undefined, since: string): boolean =>
  cluster !== undefined && !isBefore(parseVersion(cluster)!, parseVersion(since)!);
