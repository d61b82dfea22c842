/**
 * How a member leaves its cluster.
 *
 * It stays until the others know. Each member counts by the members that it knows: one that has not heard of the removal misses the
 * removed one's vote. Were a second member lost in that moment, the rest would have no majority, and would never hear of it.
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
/** A member that is away may stay away. Whoever asked for the removal gives up after five seconds. */
const knownMsMax = 2000;
/** A client that removed this member through itself gets its answer in that time, and what others have applied is on their disks. */
const partingMs = 1000;
/** Time for a removed leader to transfer leadership, and for the response to MemberRemove to be sent. */
const handOverMs = 500;
/** If nobody answers, nobody will. */
const staysMsMax = 60_000;

export interface DepartureOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<Peers, "report">;
  readonly clock: Clock;
  readonly commitIndex: () => RaftIndex;
  /** False without `auto`: then a member is removed as in etcd, without a look at the others. */
  readonly isCareful: boolean;
}

export class Departure {
  readonly #options: DepartureOptions;
  readonly #begun = Promise.withResolvers<void>();
  #known: Promise<void> | undefined;

  constructor(options: DepartureOptions) {
    this.#options = options;
  }

  /** Rejects with ErrUnhealthy if the others have no majority by themselves. One that hangs still has its connections. */
  async check(): Promise<void> {
    if (!this.#options.isCareful) return;
    const others = this.#others();
    const reports = await Promise.all(others.map((member) => this.#reportOf(member)));
    if (reports.filter((report) => report !== undefined).length <= others.length / 2)
      throw errors.unhealthy();
  }

  /** This member is removed: that is applied here, or another one has said so. */
  begin(): void {
    this.#begun.resolve();
  }

  /** Resolves with `begin`. */
  get begun(): Promise<void> {
    return this.#begun.promise;
  }

  /** Resolves when all voters have applied this member's removal, as it has itself, or when that takes too long. Never rejects. */
  known(): Promise<void> {
    this.#known ??= this.#options.isCareful
      ? Promise.race([this.#waitForAll(), this.#pass(knownMsMax)])
      : Promise.resolve();
    return this.#known;
  }

  /**
   * Resolves when the member's process may end: when most of the others say twice that they have applied the removal. If the last one that is
   * left were killed before it knew, it would need this member's vote, and without that there would never be a leader again.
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

  /** Those who have applied everything up to `index`. An etcd does not say, and is taken at its best. */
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
