/**
 * Constructs the components that a server needs as a member of a cluster. They share the same few
 * dependencies.
 */
import { type MemberId, noMember } from "../../lib/ids.ts";
import { downgradeInfoSet } from "../../requests/cluster/downgrade-info-set.ts";
import { clusterVersionSet } from "../../requests/cluster/version-set.ts";
import { proposalOf } from "../../requests/message-kind.ts";
import type { ProposedRequest } from "../../requests/request-kind.ts";
import { ClusterVersions } from "../../server/members/cluster-versions.ts";
import {
  type EtcdServerDependencies,
  electionTimeoutMs,
  requestTimeoutMs,
} from "../../server/server-options.ts";
import type { Proposals } from "../../state/apply/proposal.ts";
import { LeaderCalls } from "../leader-calls.ts";
import { Admission, MembershipReconciler } from "./auto/membership.ts";
import { Departure } from "./departure.ts";
import { LeaderTransfer } from "./leader-transfer.ts";
import { MemberChanges } from "./member-changes.ts";
import { PeerSet } from "./peer-set.ts";
import { WalStallMonitor } from "./wal-stall-monitor.ts";

export interface ClusterComponentsOptions {
  readonly parts: EtcdServerDependencies;
  readonly proposals: Proposals;
  /** Calls `run` once everything committed so far is applied. */
  readonly whenCaughtUp: (run: () => void) => void;
  /** Makes the Raft loop process pending work. */
  readonly process: () => void;
  /** Starts a leadership transfer in Raft. */
  readonly transfer: (target: MemberId) => void;
  readonly isLeader: () => boolean;
  /** Resolves when a quorum has confirmed the leader and everything committed until then is applied. */
  readonly linearize: () => Promise<void>;
  /** Proposes a request without waiting for the result. */
  readonly propose: (request: ProposedRequest) => void;
}

export interface ClusterComponents {
  readonly leaderCalls: LeaderCalls;
  readonly changes: MemberChanges;
  readonly departure: Departure;
  readonly transfer: LeaderTransfer;
  readonly peerSet: PeerSet;
  readonly versions: ClusterVersions;
  readonly walStallMonitor: WalStallMonitor;
  /** Set only with `--initial-cluster-state auto`. */
  readonly auto: { readonly admission: Admission; readonly reconciler: MembershipReconciler } | undefined;
  /** Called when this member has become the leader and applied all earlier entries. */
  readonly onLeaderReady: () => void;
}

export function createClusterComponents(options: ClusterComponentsOptions): ClusterComponents {
  const { settings, cluster, peers, clock, node } = options.parts;
  const leader = () => node.leader;
  const leaderCalls = new LeaderCalls({ cluster, clock, leader, timeoutMs: requestTimeoutMs(settings) });
  const transfer = createTransfer(options);
  const timeoutMs = electionTimeoutMs(settings);
  options.parts.diskSpace.onFull = () => void transfer.onDiskFull(timeoutMs);
  const departure = new Departure({
    cluster,
    peers,
    clock,
    commitIndex: () => node.commitIndex,
    checksPeers: settings.auto !== undefined,
  });
  const changes = createChanges(options, leaderCalls, departure);
  const versions = createVersions(options);
  return {
    leaderCalls,
    changes,
    departure,
    transfer,
    peerSet: new PeerSet({
      cluster,
      peers,
      clock,
      urlsByName: settings.auto?.urlsByName,
      removalDelayMs: 2 * timeoutMs,
    }),
    versions,
    auto: createAuto(options, changes, leaderCalls),
    walStallMonitor: new WalStallMonitor({
      node,
      electionTimeoutMs: timeoutMs,
      transferLeadership: (stalledMs) => void transfer.onWalStalled(stalledMs, timeoutMs),
    }),
    onLeaderReady() {
      versions.onLeaderReady();
      changes.repeatPromotions();
    },
  };
}

function createChanges(
  options: ClusterComponentsOptions,
  leaderCalls: LeaderCalls,
  departure: Departure,
): MemberChanges {
  const { parts, proposals, whenCaughtUp, process } = options;
  const { settings, clock, logger, node, cluster, peers, sha1 } = parts;
  return new MemberChanges({
    cluster,
    node,
    peers,
    clock,
    logger: logger.at("replication/raft/member-changes.ts"),
    proposals,
    sha1,
    metrics: parts.metrics,
    strict: settings.strictReconfigCheck,
    leaderCalls,
    departure,
    caughtUp: () => new Promise((resolve) => whenCaughtUp(resolve)),
    process,
  });
}

function createAuto(
  { parts, isLeader, linearize }: ClusterComponentsOptions,
  changes: MemberChanges,
  leaderCalls: LeaderCalls,
): ClusterComponents["auto"] {
  const { settings, cluster, peers, clock, logger, node, audit } = parts;
  if (settings.auto === undefined) return undefined;
  const admission = new Admission({
    audit,
    token: settings.auto.token,
    cluster,
    peers,
    clock,
    logger: logger.at("replication/raft/auto/membership.ts"),
    changes,
    leaderCalls,
    isLeader,
    linearize,
    tickMs: settings.tickMs,
    electionTimeoutMs: electionTimeoutMs(settings),
  });
  const reconciler = new MembershipReconciler({
    audit,
    cluster,
    changes,
    logger: logger.at("replication/raft/auto/membership.ts"),
    hasLeader: () => node.leader !== noMember,
    peerUrls: settings.auto.peerUrls,
  });
  return { admission, reconciler };
}

function createTransfer({ parts, transfer }: ClusterComponentsOptions): LeaderTransfer {
  const { settings, clock, logger, node, cluster, peers } = parts;
  return new LeaderTransfer({
    cluster,
    clock,
    logger: logger.at("replication/raft/leader-transfer.ts"),
    peers,
    tickMs: settings.tickMs,
    leader: () => node.leader,
    matchOf: (id) => node.status().progress.get(id)?.match ?? 0,
    transfer,
  });
}

function createVersions({ parts, isLeader, propose }: ClusterComponentsOptions): ClusterVersions {
  const { clock, logger, cluster, peers, settings } = parts;
  return new ClusterVersions({
    downgradeCheckMs: settings.downgradeCheckMs,
    cluster,
    peers,
    clock,
    logger: logger.at("server/members/cluster-versions.ts"),
    isLeader,
    propose: (ver) => propose(proposalOf(clusterVersionSet, { ver })),
    endDowngrade: () => propose(proposalOf(downgradeInfoSet, { enabled: false })),
  });
}
