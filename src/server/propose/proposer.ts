/** Submits requests to the log: admission checks, registration of pending proposals, and timeouts. */
import type { EtcdError } from "../../errors/etcd-error.ts";
import { errors } from "../../errors/table.ts";
import { isBefore, parseVersion } from "../../lib/minor-version.ts";
import type { Entry } from "../../lib/raft-entry.ts";
import type { TurnClock } from "../../lib/turn-clock.ts";
import type { ServerMetrics } from "../../metrics/server-metrics.ts";
import type { Leadership } from "../../replication/raft/leadership.ts";
import type { RaftLoop } from "../../replication/raft/raft-loop.ts";
import { leaseRevoke } from "../../requests/lease/lease-revoke.ts";
import type { ProposalDone, ProposedRequest } from "../../requests/request-kind.ts";
import { type Done, type Proposal, Proposals } from "../../state/apply/proposal.ts";
import { type SlowTraces, traceAfterMs } from "../metrics/slow-traces.ts";
import { type EtcdServerDependencies, requestTimeoutMs } from "../server-options.ts";

/** Maximum number of pending proposals. Further ones are rejected, as etcd does when apply falls behind. */
const pendingProposalsMax = 100_000;
/**
 * The higher limit for lease revocations under the PriorityRequest feature gate, because revocations free
 * resources.
 */
const pendingRevokesMax = pendingProposalsMax + 10_000;

/** Maximum number of proposals failed per event-loop iteration. */
const failuresPerTurn = 500;

export interface ProposerOptions {
  readonly deps: EtcdServerDependencies;
  readonly metrics: ServerMetrics;
  readonly turnClock: TurnClock;
  readonly leadership: Leadership;
  readonly raftLoop: RaftLoop;
  readonly pending: Proposals;
  readonly isStopped: () => boolean;
}

/**
 * Creates the table of pending proposals. Completions are reported to the metrics, the slow-request traces
 * and the audit log.
 */
export function createProposals(
  deps: EtcdServerDependencies,
  turnClock: TurnClock,
  slowTraces: SlowTraces,
  revision: () => number,
  isPermitted: (request: ProposedRequest) => boolean,
): Proposals {
  const { cluster, metrics, audit } = deps;
  return new Proposals(cluster.localId, deps.random64(), ({ request, startMs, isApplied }, error, result) => {
    if (request === undefined) return;
    audit?.recordProposal(request, error, result, revision(), isPermitted);
    const nowMs = turnClock.now();
    // As in etcd, `success` means that the request passed through Raft, even if applying it returned an error.
    metrics.requestSeconds.of(request.kind, isApplied).observe(Math.max(0, nowMs - startMs) / 1000);
    if (nowMs - startMs > traceAfterMs && !error) slowTraces.proposal(request, startMs, nowMs);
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

  /** As `propose`, but fails with ErrNotLeader unless this member is the leader. */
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
    const { deps, leadership, pending } = this.#options;
    const beforeMs = nowMs - requestTimeoutMs(deps.settings);
    const errorFor = (startMs: number) => leadership.timeoutError(startMs);
    this.#failInBatches((limit) => pending.expire(beforeMs, errorFor, limit));
    const lostBefore = leadership.lostBefore(nowMs);
    if (lostBefore === undefined) return;
    this.#failInBatches((limit) => pending.failSentBefore(lostBefore, errors.timeoutDueToLeaderFail, limit));
  }

  /**
   * Fails proposals in batches. With a stalled disk 100,000 may be pending, and failing them all at once
   * would take almost a second.
   */
  #failInBatches(failBatch: (limit: number) => number): void {
    const { deps, metrics } = this.#options;
    const count = failBatch(failuresPerTurn);
    if (count > 0) metrics.proposalsFailed.inc(count);
    if (count === failuresPerTurn) deps.clock.nextTurn(() => this.#failInBatches(failBatch));
  }

  failAll(): void {
    this.#options.pending.failAll(errors.stopped());
  }

  #entry(request: ProposedRequest, done: Done): Entry | undefined {
    const rejection = this.#admissionError(request);
    if (rejection) {
      done(rejection());
      return undefined;
    }
    const entry = this.#options.pending.entry(request, this.#options.turnClock.now(), done);
    // As in etcd, the limit applies to the encoded entry, including the request ID and the caller.
    if (entry.data.length <= this.#options.deps.settings.maxRequestBytes) return entry;
    this.#options.pending.finish(entry.decoded as Proposal, errors.requestTooLarge());
    return undefined;
  }

  #admissionError({ kind }: ProposedRequest): (() => EtcdError) | undefined {
    const { isStopped, deps } = this.#options;
    const { prioritizesRevokes } = deps.settings;
    if (isStopped()) return errors.stopped;
    if (kind.since !== undefined && !isVersionAtLeast(deps.cluster.version, kind.since))
      return errors.notCapable;
    const hasPriority = prioritizesRevokes === true && kind === leaseRevoke;
    const pendingMax = hasPriority ? pendingRevokesMax : pendingProposalsMax;
    return this.#options.pending.count >= pendingMax ? errors.tooManyRequests : undefined;
  }
}

/** Whether the cluster version is known and is at least `since`. */
const isVersionAtLeast = (cluster: string | undefined, since: string): boolean =>
  cluster !== undefined && !isBefore(parseVersion(cluster)!, parseVersion(since)!);
