// Written by scripts/message-tables.ts from v3lockpb/v3lock.proto: `npm run gen`.

import type { MessageTable, ServiceTable } from "../../../codec/message-table.ts";
import type * as pb from "../../v3lockpb/v3lock_pb.ts";
import { type ResponseHeader, ResponseHeaderSchema } from "../etcdserverpb/rpc.ts";

export interface LockRequest {
  name: Uint8Array;
  lease: bigint;
}

/** @internal */ export const LockRequestSchema: MessageTable<typeof pb.LockRequestSchema, LockRequest> = {
  kind: "message",
  typeName: "v3lockpb.LockRequest",
  rows: () => [
    [1, "name", "bytes"],
    [2, "lease", "int64"],
  ],
};

export interface LockResponse {
  header: ResponseHeader | undefined;
  key: Uint8Array;
}

/** @internal */ export const LockResponseSchema: MessageTable<typeof pb.LockResponseSchema, LockResponse> = {
  kind: "message",
  typeName: "v3lockpb.LockResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "key", "bytes"],
  ],
};

export interface UnlockRequest {
  key: Uint8Array;
}

/** @internal */ export const UnlockRequestSchema: MessageTable<typeof pb.UnlockRequestSchema, UnlockRequest> = {
  kind: "message",
  typeName: "v3lockpb.UnlockRequest",
  rows: () => [
    [1, "key", "bytes"],
  ],
};

export interface UnlockResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const UnlockResponseSchema: MessageTable<typeof pb.UnlockResponseSchema, UnlockResponse> = {
  kind: "message",
  typeName: "v3lockpb.UnlockResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

/** Kind, request and response of each method. */
export interface Lock {
  lock: ["unary", LockRequest, LockResponse];
  unlock: ["unary", UnlockRequest, UnlockResponse];
}

export const Lock: ServiceTable<Lock> = {
  typeName: "v3lockpb.Lock",
  rows: () => [
    ["Lock", LockRequestSchema, LockResponseSchema, "unary"],
    ["Unlock", UnlockRequestSchema, UnlockResponseSchema, "unary"],
  ],
};
