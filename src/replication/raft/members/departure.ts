/**
 * Graceful exit of a removed member.
 *
 * The member keeps running until its peers have applied the removal. Each member computes the quorum from the
 * membership it knows, so a peer that has missed the removal still needs the removed member's vote. If a
 * second member failed at that point, the rest would have no quorum and could never learn of the removal.
 */
import { errors } from "../../../codec/errors/table.ts";
import type { Clock } from "../../../lib/clock.ts";
import type { RaftIndex } from "../../../lib/ids.ts";
import { sleep } from "../../../lib/sleep.ts";
import type { Cluster } from "../../../state/membership/cluster.ts";
import type { Member } from "../../../state/membership/member.ts";
import type { PeerProgress, RaftPeers } from "../options.ts";

const reportTimeoutMs = 1000;
const pollIntervalMs = 100;
/**
 * A peer that is down may stay down, and the client that requested the removal times out after five seconds.
 */
const propagationTimeoutMs = 2000;
/**
 * Time for a client that removed this member through this member to get its response, and for peers to
 * persist what they have applied.
 */
const confirmDelayMs = 1000;
/** Time for a removed leader to transfer leadership, and for the response to MemberRemove to be sent. */
const exitDelayMs = 500;
/** Upper bound on the wait if no peer responds. */
const exitTimeoutMs = 60_000;

export interface DepartureOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<RaftPeers, "report">;
  readonly clock: Clock;
  readonly commitIndex: () => RaftIndex;
  /**
   * False unless `--initial-cluster-state` is `auto`. The member is then removed as in etcd, without checking
   * its peers.
   */
  readonly checksPeers: boolean;
}

export class Departure {
  readonly #options: DepartureOptions;
  readonly #removed = Promise.withResolvers<void>();
  #propagated: Promise<void> | undefined;

  constructor(options: DepartureOptions) {
    this.#options = options;
  }

  /**
   * Queries the peers, because a hung peer still has open connections.
   * @throws EtcdError `unhealthy` if the peers have no quorum without this member.
   */
  async check(): Promise<void> {
    if (!this.#options.checksPeers) return;

    const others = this.#otherVoters();
    const reports = await Promise.all(others.map((member) => this.#reportOf(member)));
    const responded = reports.filter((report) => report !== undefined).length;
    if (responded <= others.length / 2) throw errors.unhealthy();
  }

  /** Signals that this member was removed: it has applied the removal, or a peer has reported it. */
  markRemoved(): void {
    this.#removed.resolve();
  }

  /** Resolves when `markRemoved` is called. */
  get removed(): Promise<void> {
    return this.#removed.promise;
  }

  /** Resolves when all voters have applied this member's removal, or after a timeout. Never rejects. */
  waitForPropagation(): Promise<void> {
    this.#propagated ??= this.#options.checksPeers
      ? Promise.race([this.#waitForAll(), sleep(this.#options.clock, propagationTimeoutMs)])
      : Promise.resolve();
    return this.#propagated;
  }

  /**
   * Resolves when the process may exit: a majority of peers has reported twice in a row that it applied the
   * removal. If the last remaining peer were killed before it knew, it would need this member's vote and
   * could never elect a leader.
   */
  async waitUntilSafeToExit(): Promise<void> {
    const { clock, commitIndex } = this.#options;

    // Going from 2n + 1 voters to 2n leaves the quorum unchanged: a peer that misses the removal needs no
    // additional vote.
    const isQuorumUnchanged = this.#otherVoters().length % 2 === 0;
    if (isQuorumUnchanged) return this.waitForPropagation().then(() => sleep(clock, exitDelayMs));

    const index = BigInt(commitIndex());
    const endMs = clock.monotonicMs() + exitTimeoutMs;
    let before = await this.#membersThatApplied(this.#otherVoters(), index);
    while (clock.monotonicMs() < endMs) {
      await sleep(clock, confirmDelayMs);
      const others = this.#otherVoters();
      const informed = await this.#membersThatApplied(others, index);
      const confirmed = informed.filter(({ id }) => before.some((other) => other.id === id));
      if (others.length === 0 || confirmed.length > others.length / 2) return;
      before = informed;
    }
  }

  #otherVoters(): Member[] {
    const { cluster } = this.#options;
    return cluster.voters().filter(({ id }) => id !== cluster.localId);
  }

  async #waitForAll(): Promise<void> {
    const { clock, commitIndex } = this.#options;
    const index = BigInt(commitIndex());
    const endMs = clock.monotonicMs() + propagationTimeoutMs;

    let waiting = this.#otherVoters();
    for (;;) {
      const informed = await this.#membersThatApplied(waiting, index);
      waiting = waiting.filter((member) => !informed.includes(member));
      if (waiting.length === 0 || clock.monotonicMs() >= endMs) return;

      await sleep(clock, pollIntervalMs);
    }
  }

  /**
   * The members that have applied everything up to `index`. An etcd member does not report this, and is
   * assumed to have.
   */
  async #membersThatApplied(members: readonly Member[], index: bigint): Promise<Member[]> {
    const reports = await Promise.all(members.map((member) => this.#reportOf(member)));
    const applied = reports.map((report) => report && (report.status?.raftAppliedIndex ?? index));
    return members.filter((_, at) => (applied[at] ?? 0n) >= index);
  }

  #reportOf(member: Member): Promise<PeerProgress | undefined> {
    const { peers, clock } = this.#options;
    const report = peers.report(member).catch(() => undefined);
    const timeout = sleep(clock, reportTimeoutMs).then(() => undefined);
    return Promise.race([report, timeout]);
  }
}
