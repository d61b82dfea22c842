/** Classifies calls by what they need from a member. */

import { fromBinary } from "../../../codec/messages.ts";
import { decodeRangeRequest } from "../../../codec/range.ts";
import { countTxnOps } from "../../../codec/txn-ops.ts";
import { decodeTxnRequest } from "../../../codec/txn-request.ts";
import { type TxnLimitSettings, txnOpsMax } from "../../../server/txn-limit.ts";
import type { GrpcCall } from "../../../transport/grpc.ts";
import { isSerializable } from "../kv/txn.ts";

const clusterServices = [
  "/etcdserverpb.KV/",
  "/etcdserverpb.Watch/",
  "/etcdserverpb.Lease/",
  "/etcdserverpb.Cluster/",
  "/etcdserverpb.Auth/",
  "/v3lockpb.Lock/",
  "/v3electionpb.Election/",
];

/** The other methods of this service concern the member that is called. */
const clusterMaintenance = ["/etcdserverpb.Maintenance/Alarm", "/etcdserverpb.Maintenance/Downgrade"];

/** Whether any member could serve the method at `path` in place of another. */
export function isClusterMethod(path: string): boolean {
  return clusterMaintenance.includes(path) || clusterServices.some((prefix) => path.startsWith(prefix));
}

/**
 * Whether a request to such a method needs only local data. So does a malformed or oversized one, which
 * its handler rejects.
 */
export function isLocalRequest(path: string, message: Uint8Array, limits: TxnLimitSettings): boolean {
  try {
    switch (path) {
      case "/etcdserverpb.KV/Range":
      case "/etcdserverpb.KV/RangeStream":
        return decodeRangeRequest(message).serializable;
      case "/etcdserverpb.KV/Txn":
        if (countTxnOps(message) > txnOpsMax(limits)) return true;
        return isSerializable(decodeTxnRequest(message, limits.maxTxnOps));
      case "/etcdserverpb.Cluster/MemberList":
        return !fromBinary("MemberListRequest", message).linearizable;
      default:
        return false;
    }
  } catch {
    return true;
  }
}

/** @see clientv3.WithRequireLeader */
export const requiresLeader = (call: GrpcCall): boolean => call.metadata.get("hasleader") === "true";
