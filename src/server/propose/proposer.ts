/** Submits requests to the log: admission checks, registration of pending proposals, and timeouts. */

import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Term } from "../../lib/ids.ts";
import { isBefore, parseVersion } from "../../lib/versions.ts";
import { type ReplicatedLog, requestTimeoutMs } from "../../replication/log.ts";
import type { Done, Proposal, Proposals } from "../../state/apply/proposal.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { ServerMetrics } from "../../state/metrics/server-metrics.ts";
import { leaseRevoke } from "../../state/requests/lease/lease-revoke.ts";
import type { ProposalDone, ProposedRequest } from "../../state/requests/request-kind.ts";
import type { IterationClock } from "../iteration-clock.ts";
import type { EtcdServerSettings } from "../server-options.ts";

/** Maximum number of pending proposals. Further ones are rejected, as etcd does when apply falls behind. */
const pendingProposalsMax = 100_000;
/**
 * The higher limit for lease revocations under the PriorityRequest feature gate, because revocations free
 * resources.
 */
const pendingRevokesMax = pendingProposalsMax + 10_000;

/** Maximum number of proposals failed per event-loop iteration. */
const failuresPerIteration = 500;

export interface ProposerOptions {
  readonly settings: EtcdServerSettings;
  readonly clock: Clock;
  readonly metrics: ServerMetrics;
  readonly iterationClock: IterationClock;
  readonly cluster: Cluster;
  readonly log: ReplicatedLog;
  readonly pending: Proposals;
}

export class Proposer {
  readonly #options: ProposerOptions;
  #isStopped = false;

  constructor(options: ProposerOptions) {
    this.#options = options;
  }

  propose<Request, Result>(request: ProposedRequest<Request, Result>, done: ProposalDone<Result>): void {
    const entry = this.#entry(request, done as Done);
    if (entry) this.#options.log.propose(entry);
  }

  /** As `propose`, but fails with `notLeader` unless this member is the leader. */
  proposeHere<Request, Result>(request: ProposedRequest<Request, Result>, done: ProposalDone<Result>): void {
    const entry = this.#entry(request, done as Done);
    if (!entry) return;

    const isProposed = this.#options.log.proposeAsLeader(entry);
    if (!isProposed) this.#options.pending.finish(entry.decoded as Proposal, errors.notLeader());
  }

  /** Fails entries that the log dropped because this member was removed. */
  rejected(entries: readonly Entry[]): void {
    this.#options.metrics.proposalsFailed.inc(entries.length);
    this.#options.pending.failEntries(entries, errors.stopped);
  }

  tick(nowMs: number): void {
    const { settings, log, pending } = this.#options;
    const beforeMs = nowMs - requestTimeoutMs(settings);
    const errorFor = (startMs: number) => log.timeoutError(startMs);
    this.#failInBatches((limit) => pending.expire(beforeMs, errorFor, limit));
  }

  /** Fails the proposals that were sent to a leader before `term`. */
  failSentBefore(term: Term): void {
    const { pending } = this.#options;
    this.#failInBatches((limit) => pending.failSentBefore(term, errors.timeoutDueToLeaderFail, limit));
  }

  /**
   * Fails proposals in batches. With a stalled disk 100,000 may be pending, and failing them all at once
   * would take almost a second.
   */
  #failInBatches(failBatch: (limit: number) => number): void {
    const { clock, metrics } = this.#options;
    const count = failBatch(failuresPerIteration);
    if (count > 0) metrics.proposalsFailed.inc(count);
    if (count === failuresPerIteration) clock.nextIteration(() => this.#failInBatches(failBatch));
  }

  /** Fails all pending and later proposals. */
  stop(): void {
    this.#isStopped = true;
    this.#options.pending.failAll(errors.stopped());
  }

  #entry(request: ProposedRequest, done: Done): Entry | undefined {
    const rejection = this.#admissionError(request);
    if (rejection) {
      done(rejection());
      return undefined;
    }
    const entry = this.#options.pending.entry(request, this.#options.iterationClock.now(), done);
    // As in etcd, the limit applies to the encoded entry, including the request ID and the caller.
    if (entry.data.length <= this.#options.settings.maxRequestBytes) return entry;
    this.#options.pending.finish(entry.decoded as Proposal, errors.requestTooLarge());
    return undefined;
  }

  #admissionError({ kind }: ProposedRequest): (() => EtcdError) | undefined {
    const { settings, cluster } = this.#options;
    const { prioritizesRevokes } = settings;
    if (this.#isStopped) return errors.stopped;
    if (kind.since !== undefined && !isVersionAtLeast(cluster.version, kind.since)) return errors.notCapable;
    const hasPriority = prioritizesRevokes === true && kind === leaseRevoke;
    const pendingMax = hasPriority ? pendingRevokesMax : pendingProposalsMax;
    return this.#options.pending.count >= pendingMax ? errors.tooManyRequests : undefined;
  }
}

/** Whether the cluster version is known and is at least `since`. */
const isVersionAtLeast = (cluster: string | undefined, since: string): boolean =>
  cluster !== undefined && !isBefore(parseVersion(cluster)!, parseVersion(since)!);
