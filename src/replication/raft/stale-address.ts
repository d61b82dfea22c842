/**
 * Detects a member that reaches its peers, but that none of them reaches: its address has changed, or a
 * firewall is in the way. Raft works over the connections that the member opens, so it can win an election.
 * But followers forward lease renewals to the leader's peer URL, so as the leader it would let renewed leases
 * expire. It therefore transfers leadership after two election timeouts, to a voter that has all committed
 * entries and that the other connected voters reach. Without such a voter, it stays the leader.
 */

import type { MemberId } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Fault } from "../../lib/problems.ts";
import { quorumOf } from "../../lib/quorum.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId, type Member } from "../../state/membership/member.ts";
import { electionTimeoutMs, requestTimeoutMs, type Timing } from "../log.ts";
import type { PeerProgress, RaftPeers } from "./options.ts";

/** Interval between attempts to transfer leadership. One that fails holds back writes for a while. */
const retryAfterMs = 5_000;

/** The start of a member's problem with a peer. Leaders read it in reports, so it must not change. */
export const cannotReachText = (id: MemberId): string => `cannot reach member ${formatId(id)}`;

export const staleAddressRemedy =
  "if its address has changed, run `etclite join --address HOST --start` on its host; " +
  'for other causes and setups, see "A stale address" in docs/reference/problems.md';

export interface StaleAddressOptions {
  readonly node: Pick<RawNode, "role" | "term" | "commitIndex" | "isSolo" | "status">;
  readonly cluster: Pick<Cluster, "localId" | "member" | "voters">;
  readonly peers: Pick<RaftPeers, "isUnreached" | "activeSinceMs" | "report">;
  readonly settings: Timing;
  readonly logger: Logger;
  /** Transfers leadership to one of `candidates`. Must not reject. */
  readonly transferLeadership: (candidates: readonly MemberId[]) => Promise<void>;
}

interface VoterReport extends PeerProgress {
  readonly id: MemberId;
}

export class StaleAddressMonitor {
  readonly #options: StaleAddressOptions;
  /** Undefined while a peer reaches this member, or it reaches none. */
  #unreachedSinceMs: number | undefined;
  #isListed = false;
  #isTrying = false;
  #nextTryMs = 0;

  constructor(options: StaleAddressOptions) {
    this.#options = options;
  }

  /** Must be called on every Raft tick. `leaderAgeMs` is the time since the last change of the leader. */
  tick(nowMs: number, leaderAgeMs: number): void {
    const { node, peers, settings } = this.#options;
    this.#unreachedSinceMs = peers.isUnreached?.() ? (this.#unreachedSinceMs ?? nowMs) : undefined;
    const unreachedMs = nowMs - (this.#unreachedSinceMs ?? nowMs);
    this.#list(unreachedMs >= requestTimeoutMs(settings));

    // The peer of a solo leader has not kept up, and the solo term ends as soon as it does.
    const timeoutMs = electionTimeoutMs(settings);
    const shouldTransfer = node.role === "leader" && !node.isSolo && unreachedMs >= 2 * timeoutMs;
    // A MoveLeader call that has made this member the leader must see its result first.
    const isDue = !this.#isTrying && nowMs >= this.#nextTryMs && leaderAgeMs >= timeoutMs / 2;
    if (!shouldTransfer || !isDue) return;

    this.#nextTryMs = nowMs + retryAfterMs;
    this.#isTrying = true;
    void this.#tryTransfer().finally(() => {
      this.#isTrying = false;
    });
  }

  #list(isStale: boolean): void {
    if (isStale === this.#isListed) return;
    this.#isListed = isStale;

    const { cluster, logger } = this.#options;
    const urls = cluster.member(cluster.localId)?.peerUrls ?? [];
    const text = isStale ? `reaches its peers, but none of them reaches it at ${urls.join()}` : undefined;
    const fault: Fault = { kind: "peer", subject: "own address", text, remedy: staleAddressRemedy };
    logger.problems?.set(fault);
    if (isStale)
      logger.warn("no peer reaches this member", { "peer-urls": urls, remedy: staleAddressRemedy });
  }

  async #tryTransfer(): Promise<void> {
    const { node, cluster, peers, transferLeadership } = this.#options;
    const { term, commitIndex } = node;
    const voters = cluster.voters();

    const isConnected = ({ id }: Member) => id !== cluster.localId && peers.activeSinceMs(id) !== undefined;
    const connected = voters.filter(isConnected);
    const couldElect = connected.length + 1 >= quorumOf(voters.length);
    if (!couldElect) return;

    const query = async (member: Member) => ({ ...(await peers.report(member)), id: member.id });
    const reports = await Promise.all(connected.map(query)).catch(() => undefined);
    const isUnchanged = node.role === "leader" && node.term === term && this.#unreachedSinceMs !== undefined;
    if (reports === undefined || !isUnchanged) return;

    // On a slow link, a peer may still be dialing. etcd lists no problems, so only time confirms it there.
    const isConfirmed = this.#isListed || reports.every((report) => failsToReach(report, cluster.localId));
    if (!isConfirmed) return;

    const { progress } = node.status();
    const isUpToDate = ({ id }: VoterReport) => (progress.get(id)?.match ?? 0) >= commitIndex;
    const isReached = ({ id }: VoterReport) => !reports.some((report) => failsToReach(report, id));
    const candidates = reports.filter((report) => isUpToDate(report) && isReached(report) && isFit(report));
    if (candidates.length > 0) await transferLeadership(candidates.map(({ id }) => id));
  }
}

function failsToReach({ problems = [] }: PeerProgress, id: MemberId): boolean {
  return problems.some(({ text }) => text.split(":", 1)[0] === cannotReachText(id));
}

function isFit({ problem, problems = [] }: PeerProgress): boolean {
  return !problem && !problems.some(({ kind }) => kind === "disk-full");
}
