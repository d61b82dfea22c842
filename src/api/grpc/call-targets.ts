/** Finds the keys that a call would see, so that those which have expired can be deleted first. */
import { decodeDeleteRangeRequest } from "../../codec/delete-range.ts";
import type { PutRequest, TxnRequest } from "../../codec/kv.ts";
import { decodeLeaseId } from "../../codec/lease.ts";
import { fromBinary } from "../../codec/messages.ts";
import { decodePutRequest } from "../../codec/put.ts";
import { decodeRangeRequest } from "../../codec/range.ts";
import { decodeTxnRequest } from "../../codec/txn-request.ts";
import type { CallTargets, Target } from "../../server/leases/overdue-keys.ts";
import { isSerializable } from "./kv/txn.ts";

interface MethodTargets {
  /** Whether it need not keep its order among other calls. */
  readonly isRead: boolean;
  readonly decode: (message: Uint8Array, opsMax: number) => CallTargets;
}

const throughLeader = (targets: Target[]): CallTargets => ({ targets, isSerializable: false });

/** A second key would make an overdue lease an ordinary one, and so keep its first key. */
function targetsOfPut({ key, lease }: PutRequest): Target[] {
  const ofKey = { key, rangeEnd: new Uint8Array() };
  return lease === 0n ? [ofKey] : [ofKey, lease];
}

const allKeys = [{ key: new Uint8Array(), rangeEnd: Uint8Array.of(0) }];

const explore = (type: "ListLevelRequest" | "ListSizesRequest" | "FindKeysRequest"): MethodTargets => ({
  isRead: true,
  decode: (message) => ({ targets: allKeys, isSerializable: fromBinary(type, message).serializable }),
});

const range: MethodTargets = {
  isRead: true,
  decode(message) {
    const request = decodeRangeRequest(message);
    // No deletion changes the past.
    return { targets: request.revision > 0 ? [] : [request], isSerializable: request.serializable };
  },
};

function* targetsOfTxn({ compare, success, failure }: TxnRequest): Generator<Target> {
  yield* compare;
  for (const op of [...success, ...failure]) {
    if (op.kind === "range") yield op.range;
    else if (op.kind === "put") yield* targetsOfPut(op.put);
    else if (op.kind === "deleteRange") yield op.deleteRange;
    else if (op.kind === "txn") yield* targetsOfTxn(op.txn);
  }
}

const methods: Readonly<Record<string, MethodTargets>> = {
  "/etcdserverpb.KV/Range": range,
  "/etcdserverpb.KV/RangeStream": range,
  "/etcdserverpb.KV/Put": {
    isRead: false,
    decode: (message) => throughLeader(targetsOfPut(decodePutRequest(message))),
  },
  "/etcdserverpb.KV/DeleteRange": {
    isRead: false,
    decode: (message) => throughLeader([decodeDeleteRangeRequest(message)]),
  },
  "/etcdserverpb.KV/Txn": {
    isRead: false,
    decode(message, opsMax) {
      const request = decodeTxnRequest(message, opsMax);
      return { targets: [...targetsOfTxn(request)], isSerializable: isSerializable(request) };
    },
  },
  "/etcdserverpb.Lease/LeaseTimeToLive": {
    isRead: true,
    decode: (message) => throughLeader([decodeLeaseId(message)]),
  },
  "/etcdserverpb.Lease/LeaseLeases": {
    isRead: true,
    decode: () => ({ targets: allKeys, isSerializable: true }),
  },
  "/etclitepb.Explore/ListLevel": explore("ListLevelRequest"),
  "/etclitepb.Explore/ListSizes": explore("ListSizesRequest"),
  "/etclitepb.Explore/FindKeys": explore("FindKeysRequest"),
};

export const isRead = (path: string): boolean => methods[path]?.isRead === true;

/** Returns none for a malformed request, which its handler rejects. */
export function targetsOf(path: string, message: Uint8Array, opsMax: number): CallTargets {
  try {
    return methods[path]?.decode(message, opsMax) ?? throughLeader([]);
  } catch {
    return throughLeader([]);
  }
}
