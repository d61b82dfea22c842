// Written by scripts/message-tables.ts from v3lockpb/v3lock.proto: `npm run gen`.

import type { ResponseHeader } from "../etcdserverpb/rpc.ts";

export interface LockRequest {
  name: Uint8Array;
  lease: bigint;
}

export interface LockResponse {
  header: ResponseHeader | undefined;
  key: Uint8Array;
}

export interface UnlockRequest {
  key: Uint8Array;
}

export interface UnlockResponse {
  header: ResponseHeader | undefined;
}

/** Kind, request and response of each method. */
export interface Lock {
  lock: ["unary", LockRequest, LockResponse];
  unlock: ["unary", UnlockRequest, UnlockResponse];
}
