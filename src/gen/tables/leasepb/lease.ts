// Written by scripts/message-tables.ts from leasepb/lease.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../leasepb/lease_pb.ts";
import { type LeaseTimeToLiveRequest, LeaseTimeToLiveRequestSchema, type LeaseTimeToLiveResponse, LeaseTimeToLiveResponseSchema } from "../etcdserverpb/rpc.ts";

export interface Lease {
  ID: bigint;
  TTL: bigint;
  RemainingTTL: bigint;
}

/** @internal */ export const LeaseSchema: MessageTable<typeof pb.LeaseSchema, Lease> = {
  kind: "message",
  typeName: "leasepb.Lease",
  rows: () => [
    [1, "ID", "int64"],
    [2, "TTL", "int64"],
    [3, "RemainingTTL", "int64"],
  ],
};

export interface LeaseInternalRequest {
  LeaseTimeToLiveRequest: LeaseTimeToLiveRequest | undefined;
}

/** @internal */ export const LeaseInternalRequestSchema: MessageTable<typeof pb.LeaseInternalRequestSchema, LeaseInternalRequest> = {
  kind: "message",
  typeName: "leasepb.LeaseInternalRequest",
  rows: () => [
    [1, "LeaseTimeToLiveRequest", LeaseTimeToLiveRequestSchema],
  ],
};

export interface LeaseInternalResponse {
  LeaseTimeToLiveResponse: LeaseTimeToLiveResponse | undefined;
}

/** @internal */ export const LeaseInternalResponseSchema: MessageTable<typeof pb.LeaseInternalResponseSchema, LeaseInternalResponse> = {
  kind: "message",
  typeName: "leasepb.LeaseInternalResponse",
  rows: () => [
    [1, "LeaseTimeToLiveResponse", LeaseTimeToLiveResponseSchema],
  ],
};
