/**
 * Graceful exit of a removed member.
 *
 * The member keeps running until its peers have applied the removal. Each member computes the quorum from the
 * membership it knows, so a peer that has missed the removal still needs the removed member's vote. If a
 * second member failed at that point, the rest would have no quorum and could never learn of the removal.
 */
import { errors } from "../../errors/table.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Cluster } from "../../membership/cluster.ts";
import type { Member } from "../../membership/member.ts";
import type { Peers } from "../peers.ts";
import type { MemberReport } from "./member-report.ts";

const answerMsMax = 1000;
const askAgainMs = 100;
/**
 * A peer that is down may stay down, and the client that requested the removal times out after five seconds.
 */
const knownMsMax = 2000;
/**
 * Time for a client that removed this member through this member to get its response, and for peers to
 * persist what they have applied.
 */
const partingMs = 1000;
/** Time for a removed leader to transfer leadership, and for the response to MemberRemove to be sent. */
const handOverMs = 500;
/** Upper bound on the wait if no peer responds. */
const staysMsMax = 60_000;

export interface DepartureOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<Peers, "report">;
  readonly clock: Clock;
  readonly commitIndex: () => RaftIndex;
  /** False without `auto`: the member is then removed as in etcd, without checking its peers. */
  readonly isCareful: boolean;
}

export class Departure {
  readonly #options: DepartureOptions;
  readonly #begun = Promise.withResolvers<void>();
  #known: Promise<void> | undefined;

  constructor(options: DepartureOptions) {
    this.#options = options;
  }

  /**
   * Queries the peers, because a hung peer still has open connections.
   * @throws EtcdError `unhealthy` if the peers have no quorum without this member.
   */
  async check(): Promise<void> {
    if (!this.#options.isCareful) return;
    const others = this.#others();
    const reports = await Promise.all(others.map((member) => this.#reportOf(member)));
    if (reports.filter((report) => report !== undefined).length <= others.length / 2)
      throw errors.unhealthy();
  }

  /** Signals that this member was removed: it has applied the removal, or a peer has reported it. */
  begin(): void {
    this.#begun.resolve();
  }

  /** Resolves when `markRemoved` is called. */
  get begun(): Promise<void> {
    return this.#begun.promise;
  }

  /** Resolves when all voters have applied this member's removal, or after a timeout. Never rejects. */
  known(): Promise<void> {
    this.#known ??= this.#options.isCareful
      ? Promise.race([this.#waitForAll(), this.#pass(knownMsMax)])
      : Promise.resolve();
    return this.#known;
  }

  /**
   * Resolves when the process may exit: a majority of peers has reported twice in a row that it applied the
   * removal. If the last remaining peer were killed before it knew, it would need this member's vote and
   * could never elect a leader.
   */
  async over(): Promise<void> {
    const { clock, commitIndex } = this.#options;
    // Going from 2n + 1 voters to 2n leaves the quorum unchanged: a peer that misses the removal needs no additional vote.
    if (this.#others().length % 2 === 0) return this.known().then(() => this.#pass(handOverMs));
    const index = BigInt(commitIndex());
    const endMs = clock.monotonicMs() + staysMsMax;
    let before = await this.#knowing(this.#others(), index);
    while (clock.monotonicMs() < endMs) {
      await this.#pass(partingMs);
      const others = this.#others();
      const knowing = await this.#knowing(others, index);
      const still = knowing.filter(({ id }) => before.some((other) => other.id === id));
      if (others.length === 0 || still.length > others.length / 2) return;
      before = knowing;
    }
  }

  #others(): Member[] {
    const { cluster } = this.#options;
    return cluster.members().filter(({ id, isLearner }) => id !== cluster.localId && !isLearner);
  }

  async #waitForAll(): Promise<void> {
    const { clock, commitIndex } = this.#options;
    const index = BigInt(commitIndex());
    const endMs = clock.monotonicMs() + knownMsMax;
    for (let waiting = this.#others(); ; await this.#pass(askAgainMs)) {
      const knowing = await this.#knowing(waiting, index);
      waiting = waiting.filter((member) => !knowing.includes(member));
      if (waiting.length === 0 || clock.monotonicMs() >= endMs) return;
    }
  }

  /**
   * The members that have applied everything up to `index`. An etcd member does not report this, and is
   * assumed to have.
   */
  async #knowing(members: readonly Member[], index: bigint): Promise<Member[]> {
    const reports = await Promise.all(members.map((member) => this.#reportOf(member)));
    const applied = reports.map((report) => report && (report.status?.raftAppliedIndex ?? index));
    return members.filter((_, at) => (applied[at] ?? 0n) >= index);
  }

  #reportOf(member: Member): Promise<MemberReport | undefined> {
    const report = this.#options.peers.report(member).catch(() => undefined);
    return Promise.race([report, this.#pass(answerMsMax)]);
  }

  #pass(ms: number): Promise<undefined> {
    return new Promise((resolve) => this.#options.clock.after(ms, () => resolve(undefined)));
  }
}
