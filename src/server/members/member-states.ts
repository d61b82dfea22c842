/**
 * Collects the status of all members for an operator who queries one of them. Peers are queried at their peer
 * URLs.
 */
import type { MemberId } from "../../lib/ids.ts";
import type { Cluster } from "../../membership/cluster.ts";
import type { Member } from "../../membership/member.ts";
import type { PeerQueries } from "../peers.ts";
import type { MemberReport } from "./member-report.ts";

/** `status` is missing if the member was not queried or did not respond. */
export interface MemberState extends MemberReport {
  readonly member: Member;
}

export interface MemberStatesOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<PeerQueries, "report">;
  readonly own: () => MemberReport;
}

export class MemberStates {
  readonly #options: MemberStatesOptions;
  /** Concurrent callers share one round of requests, so they cause no more load than a single caller. */
  #pendingReports: Promise<ReadonlyMap<MemberId, MemberReport>> | undefined;

  constructor(options: MemberStatesOptions) {
    this.#options = options;
  }

  /** Lists all members without querying the peers. */
  localOnly(): MemberState[] {
    const { cluster, own } = this.#options;
    return cluster
      .members()
      .map((member) => (member.id === cluster.localId ? { member, ...own() } : { member, problem: "" }));
  }

  async all(): Promise<MemberState[]> {
    this.#pendingReports ??= this.#fetchReports().finally(() => {
      this.#pendingReports = undefined;
    });
    const reports = await this.#pendingReports;
    return this.localOnly().map((state) => ({ ...state, ...reports.get(state.member.id) }));
  }

  async #fetchReports(): Promise<ReadonlyMap<MemberId, MemberReport>> {
    const { cluster, peers } = this.#options;
    const others = cluster.members().filter(({ id }) => id !== cluster.localId);
    const reportOf = (member: Member) =>
      peers.report(member).catch((error: unknown): MemberReport => {
        return { problem: `does not respond: ${error instanceof Error ? error.message : error}` };
      });
    return new Map(
      await Promise.all(others.map(async (member) => [member.id, await reportOf(member)] as const)),
    );
  }
}
