// Written by scripts/message-tables.ts from leasepb/lease.proto: `npm run gen`.

import type { LeaseTimeToLiveRequest, LeaseTimeToLiveResponse } from "../etcdserverpb/rpc.ts";

export interface Lease {
  ID: bigint;
  TTL: bigint;
  RemainingTTL: bigint;
}

export interface LeaseInternalRequest {
  LeaseTimeToLiveRequest: LeaseTimeToLiveRequest | undefined;
}

export interface LeaseInternalResponse {
  LeaseTimeToLiveResponse: LeaseTimeToLiveResponse | undefined;
}
