/** The Explore service, an etclite extension. */

import { EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import type { MemberId, Revision } from "../../lib/ids.ts";
import { type MemberState, riskOf, withAllProblems } from "../../server/members/member-states.ts";
import { checkRange, isAdmin } from "../../state/auth/permission.ts";
import type { LevelRequest } from "../../state/mvcc/read/level.ts";
import { spanOf } from "../../state/mvcc/read/read-view.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { checkPassword } from "./auth/authenticate.ts";
import { asCaller, audited, callerOf, checkNotStale } from "./caller.ts";
import { memberMessage } from "./cluster.ts";
import { linearized, responseHeader, stepped, unaryList, unaryMessages } from "./handler.ts";
import type { RpcMethod, ServiceDependencies } from "./method.ts";
import type { MaintenanceSource, RpcServer } from "./rpc-server.ts";

/** Maximum number of entries per response. */
const entriesMax = 10_000;

/** Explore.ListLevel: lists one level of the key hierarchy. Requires read permission on the range. */
export const listLevelMethod: RpcMethod = {
  path: "/etclitepb.Explore/ListLevel",
  access: "in the handler",
  learnerServes: "none",
  handler: listLevelHandler,
};

function listLevelHandler(server: RpcServer): SingleRequestHandler {
  return unaryList(server, "ListLevelRequest", "ListLevelResponse", async (request, call) => {
    const { key, rangeEnd, separator, limit, count, prefixLength, revision, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (separator.length === 0) throw invalid("the separator is empty");
    if (prefixLength < 0n || limit < 0n) throw invalid("prefix_length and limit cannot be negative");

    if (!serializable) await linearized(server);
    const query: LevelRequest = {
      span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
      prefixLength: Number(prefixLength),
      separator: toBinaryKey(separator),
      limit: Math.min(Number(limit) || entriesMax, entriesMax),
      count,
    };
    const level = await asCaller(server, call, async (caller) => {
      checkRange(server.auth.state, caller, key, rangeEnd);
      const read = await stepped(server, call, server.store.listLevel(query, Number(revision)));
      checkNotStale(server, caller);
      return read;
    });
    return {
      header: responseHeader(server, level.revision),
      entries: level.entries.map((entry) => ({
        key: fromBinaryKey(entry.key),
        isBranch: entry.isBranch,
        count: BigInt(entry.count),
      })),
      next: level.next === undefined ? new Uint8Array(0) : fromBinaryKey(level.next),
    };
  });
}

/** Maximum number of keys returned and scanned per call. */
const keysMax = 1_000;
const scannedMax = 100_000;

/**
 * Explore.FindKeys: searches keys by substring. Requires read permission on the range. The work per call is
 * bounded and scheduled together with other long reads.
 */
export const findKeysMethod: RpcMethod = {
  path: "/etclitepb.Explore/FindKeys",
  access: "in the handler",
  learnerServes: "none",
  handler: findKeysHandler,
};

function findKeysHandler(server: RpcServer): SingleRequestHandler {
  return unaryList(server, "FindKeysRequest", "FindKeysResponse", async (request, call) => {
    const { part, key, rangeEnd, limit, serializable } = request;
    if (key.length === 0) throw errors.emptyKey();
    if (part.length === 0) throw invalid("the search string is empty");
    if (limit < 0n) throw invalid("limit cannot be negative");

    if (!serializable) await linearized(server);
    const query = {
      span: spanOf(toBinaryKey(key), toBinaryKey(rangeEnd)),
      substring: toBinaryKey(part),
      limit: Math.min(Number(limit) || keysMax, keysMax),
      scannedMax,
    };
    const found = await asCaller(server, call, async (caller) => {
      checkRange(server.auth.state, caller, key, rangeEnd);
      const read = await stepped(server, call, server.store.findKeys(query));
      checkNotStale(server, caller);
      return read;
    });
    return {
      header: responseHeader(server, found.revision),
      keys: found.keys.map(fromBinaryKey),
      next: found.next === undefined ? new Uint8Array(0) : fromBinaryKey(found.next),
      lookedAt: BigInt(found.scanned),
    };
  });
}

/** Explore.RevisionAt: maps a time to a revision. */
export const revisionAtMethod: RpcMethod = {
  path: "/etclitepb.Explore/RevisionAt",
  access: "user",
  learnerServes: "none",
  handler: revisionAtHandler,
};

function revisionAtHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages("RevisionAtRequest", "RevisionAtResponse", async ({ timeMs }) => {
    await linearized(server);
    const { revision, latestRevision, isUncertain } = server.machine.storage.times.at(Number(timeMs));
    return {
      header: responseHeader(server, server.store.revision),
      revision: BigInt(revision),
      latestRevision: BigInt(latestRevision),
      isUncertain,
    };
  });
}

const revisionsMax = 1000;

/** Explore.TimesOf: maps revisions to times. */
export const timesOfMethod: RpcMethod = {
  path: "/etclitepb.Explore/TimesOf",
  access: "user",
  learnerServes: "none",
  handler: timesOfHandler,
};

function timesOfHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages("TimesOfRequest", "TimesOfResponse", async (request, call) => {
    const { revisions, serializable } = request;
    if (revisions.length > revisionsMax) {
      throw invalid(`too many revisions: ${revisions.length}, at most ${revisionsMax} are allowed`);
    }
    if (!serializable) await linearized(server);
    const query = revisions.map((revision) => Number(revision) as Revision);
    const times = await stepped(server, call, server.machine.storage.times.of(query));
    return {
      header: responseHeader(server, server.store.revision),
      times: times.map(({ revision, timeMs, isUncertain }) => ({
        revision: BigInt(revision),
        timeMs: BigInt(timeMs ?? 0),
        isUncertain,
      })),
    };
  });
}

/** Bounded because each revision requires a search of the audit files. */
const auditRevisionsMax = 200;

/** Explore.AuditLines: returns the audit records of the given revisions from all members. */
export const auditLinesMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/AuditLines",
  access: "root",
  learnerServes: "all",
  handler: auditLinesHandler,
};

function auditLinesHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryList(server, "AuditLinesRequest", "AuditLinesResponse", async ({ revisions }) => {
    if (revisions.length > auditRevisionsMax) throw invalid(`more than ${auditRevisionsMax} revisions`);
    return { lines: await server.memberStates.auditLines(revisions.map(Number)) };
  });
}

/**
 * Explore.ClusterState: reports the leader and the state of each member. It needs neither consensus nor a
 * leader, so it works during an outage. Only members are contacted: the caller cannot supply an address.
 */
export const clusterStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/ClusterState",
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

/** Explore.CheckCluster: compares a password with this member's copy of the users, which may be stale, so it grants nothing else. */
export const checkClusterMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/CheckCluster",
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

/** Explore.RenewConnections: makes the clients with a certificate from an earlier secret present their current one. */
export const renewConnectionsMethod: RpcMethod = {
  path: "/etclitepb.Explore/RenewConnections",
  access: "root",
  learnerServes: "all",
  handler: (_server, { renewConnections }) =>
    unaryMessages("RenewConnectionsRequest", "RenewConnectionsResponse", async () => {
      renewConnections?.();
      return {};
    }),
};

/** Explore.BackupState: reports the backup lag. Only the member that writes the backup knows it. */
export const backupStateMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/BackupState",
  access: "user",
  learnerServes: "all",
  handler: backupStateHandler,
};

function backupStateHandler(server: RpcServer, { backups }: ServiceDependencies): SingleRequestHandler {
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

/** Explore.ListRecoveryPoints: lists the restorable windows in this member's backup target. */
export const listRecoveryPointsMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/ListRecoveryPoints",
  access: "root",
  learnerServes: "all",
  handler: (_server, { backups }) =>
    unaryMessages(
      "ListRecoveryPointsRequest",
      "ListRecoveryPointsResponse",
      async () => (await backups?.listRecoveryPoints()) ?? {},
    ),
};

/** Explore.DefragmentMember: defragments this member or a peer. The audit log of this member records the caller. */
export const defragmentMemberMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/DefragmentMember",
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

/** Explore.TransferLeadership: Maintenance.MoveLeader for a caller that cannot reach the leader. */
export const transferLeadershipMethod: RpcMethod<MaintenanceSource> = {
  path: "/etclitepb.Explore/TransferLeadership",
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

/** Explore.WitnessStatus: makes both members of a pair read their witness. It needs no leader. */
export const witnessStatusMethod: RpcMethod = {
  path: "/etclitepb.Explore/WitnessStatus",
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

/** Explore.RemoveWitness: returns a pair to needing both members. */
export const removeWitnessMethod: RpcMethod = {
  path: "/etclitepb.Explore/RemoveWitness",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages(
      "RemoveWitnessRequest",
      "RemoveWitnessResponse",
      audited(server, async () => {
        if (server.log.witness === undefined) throw invalid("the cluster has no witness");
        await server.log.witness.remove();
        return {};
      }),
    ),
};

/** Creates the InvalidArgument error of the Explore service. */
function invalid(message: string): EtcdError {
  return new EtcdError(GrpcCode.invalidArgument, `etclite: ${message}`);
}
