/** Maintenance.Status and Maintenance.Alarm. */

import type { AlarmMember, AlarmRequest } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../../codec/gen/services.ts";
import { fromBinary } from "../../../codec/messages.ts";
import { alarm } from "../../../state/requests/alarm/alarm.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposed, responseHeader, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../server-view.ts";

/** Maintenance.Status: returns all member status fields of etcd 3.7. */
export const statusMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Status",
  access: "user",
  learnerServes: "all",
  handler: statusHandler,
};

function statusHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages("StatusRequest", "StatusResponse", async () => server.status.fields());
}

/** Maintenance.Alarm: lists, raises and disarms alarms through Raft. */
export const alarmMethod: RpcMethod<MaintenanceSource> = {
  path: "/etcdserverpb.Maintenance/Alarm",
  access: (message) => (isList(message) ? "user" : "root"),
  learnerServes: "none",
  needsLatestTrust: (message) => !isList(message),
  handler: alarmHandler,
};

type Alarm = Pick<AlarmMember, "memberID" | "alarm">;

const isSame = (a: Alarm, b: Alarm): boolean => a.memberID === b.memberID && a.alarm === b.alarm;

/** A malformed request counts as a change, so only root gets the handler's decode error. */
function isList(message: Uint8Array): boolean {
  try {
    return fromBinary("AlarmRequest", message).action === AlarmRequest_AlarmAction.GET;
  } catch {
    return false;
  }
}

function alarmHandler(server: MaintenanceSource): SingleRequestHandler {
  return unaryMessages("AlarmRequest", "AlarmResponse", async (request, call, bytes) => {
    const alarms = await proposed(server, { kind: alarm, request, bytes, origin: call });
    const reported = applyLocally(server, request, alarms);
    return { header: responseHeader(server), alarms: reported };
  });
}

/**
 * Extends a request to this member's alarms that have not been replicated. `replicated` is the result of the
 * proposal. Returns the alarms of the response.
 */
function applyLocally(server: MaintenanceSource, request: AlarmRequest, replicated: Alarm[]): Alarm[] {
  if (request.action === AlarmRequest_AlarmAction.DEACTIVATE) {
    const isRequested = (raised: Alarm) => isSame(raised, request);
    const raisedBefore = server.status.alarms().filter(isRequested);

    const ownCorruption = { memberID: server.cluster.localId, alarm: AlarmType.CORRUPT };
    if (isRequested(ownCorruption)) server.corruption.disarm();

    // The response lists the alarms that the request has cleared. A local one may remain, for example while
    // the disk is full.
    if (replicated.length > 0) return replicated;
    const isStillRaised = server.status.alarms().some(isRequested);
    return isStillRaised ? [] : raisedBefore;
  }

  if (request.action !== AlarmRequest_AlarmAction.GET) return replicated;

  const isReplicated = (raised: Alarm) => replicated.some((known) => isSame(known, raised));
  const matchesFilter = (raised: Alarm) => request.alarm === AlarmType.NONE || request.alarm === raised.alarm;
  const localOnly = server.status.alarms().filter((raised) => !isReplicated(raised) && matchesFilter(raised));
  return [...replicated, ...localOnly];
}
