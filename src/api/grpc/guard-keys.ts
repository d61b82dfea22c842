/**
 * Keeps callers from the keys of a member whose operator has requested authentication, while that is off.
 */
import type { EtcdError } from "../../codec/errors/etcd-error.ts";
import { errors } from "../../codec/errors/table.ts";
import { decodeRangeRequest } from "../../codec/range.ts";
import { decodeUtf8 } from "../../lib/utf8.ts";
import type { GrpcHandler, Peer } from "../../transport/grpc.ts";
import { rangeMethod } from "./kv/range.ts";
import { snapshotMethod } from "./maintenance/snapshot.ts";

/** Returns the error for a caller that must not reach the keys now. */
export interface KeyDenial {
  (peer: Peer): EtcdError | undefined;
  /**
   * Set if that caller may only request the member's status. Otherwise the denial prevents an accident, and
   * no attack: the calls that set up authentication stay open to anyone.
   */
  readonly coversAdministration?: true;
}

interface ReadingServer {
  linearizable(ready: () => void, failed: (error: EtcdError) => void): void;
}

/** The services without keys. Any other, also a new one, is guarded. */
const openPrefixes = [
  "/etcdserverpb.Auth/",
  "/etcdserverpb.Cluster/",
  "/etcdserverpb.Maintenance/",
  "/etclitepb.Admin/",
  "/grpc.",
];

/** What probes and `ctl status` call. None of it changes anything. */
const statusPrefixes = [
  "/etcdserverpb.Auth/AuthStatus",
  "/etcdserverpb.Auth/Authenticate",
  "/etcdserverpb.Cluster/MemberList",
  "/etcdserverpb.Maintenance/Status",
  "/etclitepb.Admin/CheckCluster",
  "/etclitepb.Admin/ClusterState",
  "/grpc.",
];

export function guardKeys(
  server: ReadingServer,
  denialOf: KeyDenial,
  path: string,
  handler: GrpcHandler,
): GrpcHandler {
  const prefixes = denialOf.coversAdministration ? statusPrefixes : openPrefixes;
  const isOpen = path !== snapshotMethod.path && prefixes.some((prefix) => path.startsWith(prefix));
  if (isOpen) return handler;

  if (handler.kind === "stream") {
    return {
      kind: "stream",
      open(call) {
        const error = denialOf(call.peer);
        if (error === undefined) return handler.open(call);

        call.fail(error);
        return { onMessage() {}, onHalfClose() {} };
      },
    };
  }

  return {
    kind: "single",
    onRequest(call, message) {
      const error = denialOf(call.peer);
      if (error === undefined) return handler.onRequest(call, message);
      if (path !== rangeMethod.path || !isHealthProbe(message)) return call.fail(error);

      // `etcdctl endpoint health` takes only etcd's own error as a sign of health, so that needs a quorum.
      const fail = (reason: EtcdError) => call.fail(reason);
      server.linearizable(() => fail(errors.permissionDenied()), fail);
    },
  };
}

function isHealthProbe(message: Uint8Array): boolean {
  const { key, rangeEnd } = decodeRangeRequest(message);
  return rangeEnd.length === 0 && decodeUtf8(key) === "health";
}
