/** Maintenance.Status and Maintenance.Alarm. */

import type { AlarmMember } from "../../../codec/gen/etcdserverpb/rpc_pb.ts";
import { AlarmRequest_AlarmAction, AlarmType } from "../../../codec/gen/services.ts";
import { fromBinary } from "../../../codec/messages.ts";
import { alarm } from "../../../state/requests/alarm/alarm.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposed, responseHeader, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { MaintenanceSource } from "../rpc-server.ts";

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
    if (request.action === AlarmRequest_AlarmAction.DEACTIVATE) {
      const local = server.status.alarms().filter((raised) => isSame(raised, request));
      if (isSame(request, { memberID: server.cluster.localId, alarm: AlarmType.CORRUPT }))
        server.corruption.disarm();
      const isCleared =
        alarms.length === 0 && !server.status.alarms().some((raised) => isSame(raised, request));
      return { header: responseHeader(server), alarms: isCleared ? local : alarms };
    }
    if (request.action !== AlarmRequest_AlarmAction.GET) return { header: responseHeader(server), alarms };
    // Local alarms that have not been replicated.
    const localOnly = server.status
      .alarms()
      .filter((raised) => !alarms.some((known) => isSame(known, raised)));
    const matchesFilter = (raised: AlarmMember) =>
      request.alarm === AlarmType.NONE || request.alarm === raised.alarm;
    return { header: responseHeader(server), alarms: [...alarms, ...localOnly.filter(matchesFilter)] };
  });
}
