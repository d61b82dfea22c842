/**
 * Collects the status and the audit records of all members for an operator who queries one of them. Peers are
 * queried at their peer URLs.
 */

import { messageOf } from "../../lib/caught.ts";
import type { MemberId } from "../../lib/ids.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import type { Member } from "../../state/membership/member.ts";
import type { AuditLog } from "../audit/audit-log.ts";
import { currentLines } from "../audit/timelines.ts";
import type { PeerQueries } from "../peers.ts";
import type { MemberReport } from "./member-report.ts";

/** `status` is missing if the member was not queried or did not respond. */
export interface MemberState extends MemberReport {
  readonly member: Member;
}

export interface MemberStatesOptions {
  readonly cluster: Cluster;
  readonly peers: Pick<PeerQueries, "report" | "auditLines">;
  readonly audit?: Pick<AuditLog, "linesAt"> | undefined;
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

  /** Returns the audit records of `revisions`, merged from all members that respond. */
  async auditLines(revisions: readonly number[]): Promise<string[]> {
    const { cluster, peers, audit } = this.#options;
    const others = cluster.members().filter(({ id }) => id !== cluster.localId);
    const results = await Promise.allSettled([
      audit?.linesAt(revisions) ?? [],
      ...others.map((member) => peers.auditLines(member, revisions)),
    ]);
    return currentLines(results.map((result) => (result.status === "fulfilled" ? result.value : [])));
  }

  async #fetchReports(): Promise<ReadonlyMap<MemberId, MemberReport>> {
    const { cluster, peers } = this.#options;
    const others = cluster.members().filter(({ id }) => id !== cluster.localId);
    const reportOf = (member: Member) =>
      peers.report(member).catch((error: unknown): MemberReport => {
        return { problem: `does not respond: ${messageOf(error)}` };
      });
    return new Map(
      await Promise.all(others.map(async (member) => [member.id, await reportOf(member)] as const)),
    );
  }
}
