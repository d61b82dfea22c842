/**
 * The Admin service, an etclite extension. Its methods for certificates and cluster secrets are in
 * auth/trust.ts.
 */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import type { MemberId } from "../../lib/ids.ts";
import { type MemberState, riskOf, withAllProblems } from "../../server/members/member-states.ts";
import { isAdmin } from "../../state/auth/permission.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { checkPassword } from "./auth/authenticate.ts";
import { trustMethods } from "./auth/trust.ts";
import { audited, callerOf } from "./caller.ts";
import { memberMessage } from "./cluster.ts";
import { responseHeader, unaryMessages } from "./handler.ts";
import type { RpcMethod, ServiceDependencies } from "./method.ts";
import type { MaintenanceSource, ServerView } from "./server-view.ts";

/**
 * Admin.ClusterState: reports the leader and the state of each member. It needs neither consensus nor a
 * leader, so it works during an outage. Only members are contacted: the caller cannot supply an address.
 */
const clusterStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/ClusterState",
  access: "user",
  learnerServes: "all",
  handler: clusterStateHandler,
};

function clusterStateHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages("ClusterStateRequest", "ClusterStateResponse", async ({ alone }, call) => {
    const polled = alone ? undefined : { states: await server.memberStates.all() };
    const caller = await callerOf(server, call);
    return clusterStateOf(server, polled, caller?.username);
  });
}

/**
 * Admin.CheckCluster: compares a password with this member's copy of the users, which may be stale, so it
 * grants nothing else.
 */
const checkClusterMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/CheckCluster",
  access: "anyone",
  learnerServes: "all",
  handler: (server) =>
    unaryMessages("CheckClusterRequest", "ClusterStateResponse", async ({ name, password }, call) => {
      let user: string | undefined;
      if (server.auth.enabled) {
        if (name !== "") await checkPassword(server, call, name, password);
        user = name || (await callerOf(server, call))?.username;
        if (!user) throw errors.userEmpty();
        if (!server.auth.state.user(user)) throw errors.permissionDenied();
      }

      await server.log.witness?.inspect();
      const polled = await server.memberStates.check(server.clock);
      return clusterStateOf(server, polled, user);
    }),
};

function clusterStateOf(
  server: MaintenanceSource,
  polled: { states: MemberState[]; index?: bigint } | undefined,
  user = "",
) {
  const { log, memberStates } = server;
  const states = withAllProblems(polled?.states ?? memberStates.localOnly());
  const quorum = quorumKindOf(server);
  const { state: auth } = server.auth;
  const mayListUsers = isAdmin(auth, { username: user, authRevision: auth.revision });
  return {
    header: responseHeader(server),
    authEnabled: server.auth.enabled,
    authRevision: BigInt(auth.revision),
    leader: log.leader,
    leaderMs: BigInt(Math.round(log.leaderAgeMs)),
    members: states.map(({ member, secret, ...state }) => ({
      member: memberMessage(member),
      ...state,
      secret:
        secret && !mayListUsers ? { ...secret, oldUsers: [], restoredUsers: [], expiringUsers: [] } : secret,
    })),
    alarms: [...server.status.alarms()],
    user,
    risk: polled ? riskOf(states, quorum, polled.index) : "",
  };
}

/** What the cluster needs in order to commit a write. */
function quorumKindOf({ log }: MaintenanceSource) {
  if (log.dependency) return "shared log";
  return log.witness?.status.witnessId ? "witness" : "majority";
}

/**
 * Admin.RenewConnections: makes the clients with a certificate from an earlier secret present their current
 * one.
 */
const renewConnectionsMethod: RpcMethod = {
  path: "/etclitepb.Admin/RenewConnections",
  access: "root",
  learnerServes: "all",
  handler: (_server, { renewConnections }) =>
    unaryMessages("RenewConnectionsRequest", "RenewConnectionsResponse", async () => {
      renewConnections?.();
      return {};
    }),
};

/** Admin.BackupState: reports the backup lag. Only the member that writes the backup knows it. */
const backupStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/BackupState",
  access: "user",
  learnerServes: "all",
  handler: backupStateHandler,
};

function backupStateHandler(server: ServerView, { backups }: ServiceDependencies): SingleRequestHandler {
  return unaryMessages("BackupStateRequest", "BackupStateResponse", async () => {
    const progress = backups?.progress();
    return {
      header: responseHeader(server),
      isWriting: progress !== undefined,
      newestMs: BigInt(Math.floor(progress?.latestMs ?? 0)),
      waitingEntries: BigInt(progress?.waitingEntries ?? 0),
    };
  });
}

/** Admin.ListRecoveryPoints: lists the restorable chains in this member's backup target. */
const listRecoveryPointsMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/ListRecoveryPoints",
  access: "root",
  learnerServes: "all",
  handler: (_server, { backups }) =>
    unaryMessages(
      "ListRecoveryPointsRequest",
      "ListRecoveryPointsResponse",
      async () => (await backups?.listRecoveryPoints()) ?? {},
    ),
};

/**
 * Admin.DefragmentMember: defragments this member or a peer. The audit log of this member records the caller.
 */
const defragmentMemberMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/DefragmentMember",
  access: "root",
  learnerServes: "all",
  handler: (server) =>
    unaryMessages(
      "DefragmentMemberRequest",
      "DefragmentMemberResponse",
      audited(server, async ({ memberID }) => {
        await server.maintenance.run({ kind: "defragment", memberId: memberID as MemberId });
        return {};
      }),
    ),
};

/** Admin.TransferLeadership: Maintenance.MoveLeader for a caller that cannot reach the leader. */
const transferLeadershipMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Admin/TransferLeadership",
  access: "root",
  learnerServes: "all",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages(
      "TransferLeadershipRequest",
      "TransferLeadershipResponse",
      audited(server, async ({ targetID }) => {
        await server.maintenance.run({ kind: "move-leader", memberId: targetID as MemberId });
        return {};
      }),
    ),
};

/** Admin.WitnessStatus: makes both members of a pair read their witness. It needs no leader. */
const witnessStatusMethod: RpcMethod = {
  path: "/etclitepb.Admin/WitnessStatus",
  access: "root",
  learnerServes: "all",
  handler: (server) =>
    unaryMessages("WitnessStatusRequest", "WitnessStatusResponse", async () => {
      const views = (await server.log.witness?.inspect()) ?? [];
      const members = views.map((view) => ({
        memberId: view.memberId,
        name: view.name,
        witnessId: view.witnessId ?? "",
        location: view.location ?? "",
        reachable: view.isReachable,
        record: JSON.stringify(view.record) ?? "",
        solo: view.isSolo,
        canTakeOver: view.canTakeOver,
        problem: view.problem ?? "",
      }));
      return { members };
    }),
};

/** Admin.RemoveWitness: returns a pair to needing both members. */
const removeWitnessMethod: RpcMethod = {
  path: "/etclitepb.Admin/RemoveWitness",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages(
      "RemoveWitnessRequest",
      "RemoveWitnessResponse",
      audited(server, async () => {
        if (server.log.witness === undefined)
          throw new EtcdError(GrpcCode.invalidArgument, "etclite: the cluster has no witness");
        await server.log.witness.remove();
        return {};
      }),
    ),
};

export const adminMethods: readonly RpcMethod<MaintenanceSource>[] = [
  clusterStateMethod,
  checkClusterMethod,
  renewConnectionsMethod,
  backupStateMethod,
  listRecoveryPointsMethod,
  defragmentMemberMethod,
  transferLeadershipMethod,
  witnessStatusMethod,
  removeWitnessMethod,
  ...trustMethods,
];
