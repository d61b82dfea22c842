// Written by scripts/message-tables.ts from v3electionpb/v3election.proto: `npm run gen`.

import type { MessageTable, ServiceTable } from "../../../codec/message-table.ts";
import type * as pb from "../../v3electionpb/v3election_pb.ts";
import { type ResponseHeader, ResponseHeaderSchema } from "../etcdserverpb/rpc.ts";
import { type KeyValue, KeyValueSchema } from "../mvccpb/kv.ts";

export interface CampaignRequest {
  name: Uint8Array;
  lease: bigint;
  value: Uint8Array;
}

/** @internal */ export const CampaignRequestSchema: MessageTable<typeof pb.CampaignRequestSchema, CampaignRequest> = {
  kind: "message",
  typeName: "v3electionpb.CampaignRequest",
  rows: () => [
    [1, "name", "bytes"],
    [2, "lease", "int64"],
    [3, "value", "bytes"],
  ],
};

export interface CampaignResponse {
  header: ResponseHeader | undefined;
  leader: LeaderKey | undefined;
}

/** @internal */ export const CampaignResponseSchema: MessageTable<typeof pb.CampaignResponseSchema, CampaignResponse> = {
  kind: "message",
  typeName: "v3electionpb.CampaignResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "leader", LeaderKeySchema],
  ],
};

export interface LeaderKey {
  name: Uint8Array;
  key: Uint8Array;
  rev: bigint;
  lease: bigint;
}

/** @internal */ export const LeaderKeySchema: MessageTable<typeof pb.LeaderKeySchema, LeaderKey> = {
  kind: "message",
  typeName: "v3electionpb.LeaderKey",
  rows: () => [
    [1, "name", "bytes"],
    [2, "key", "bytes"],
    [3, "rev", "int64"],
    [4, "lease", "int64"],
  ],
};

export interface LeaderRequest {
  name: Uint8Array;
}

/** @internal */ export const LeaderRequestSchema: MessageTable<typeof pb.LeaderRequestSchema, LeaderRequest> = {
  kind: "message",
  typeName: "v3electionpb.LeaderRequest",
  rows: () => [
    [1, "name", "bytes"],
  ],
};

export interface LeaderResponse {
  header: ResponseHeader | undefined;
  kv: KeyValue | undefined;
}

/** @internal */ export const LeaderResponseSchema: MessageTable<typeof pb.LeaderResponseSchema, LeaderResponse> = {
  kind: "message",
  typeName: "v3electionpb.LeaderResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "kv", KeyValueSchema],
  ],
};

export interface ResignRequest {
  leader: LeaderKey | undefined;
}

/** @internal */ export const ResignRequestSchema: MessageTable<typeof pb.ResignRequestSchema, ResignRequest> = {
  kind: "message",
  typeName: "v3electionpb.ResignRequest",
  rows: () => [
    [1, "leader", LeaderKeySchema],
  ],
};

export interface ResignResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const ResignResponseSchema: MessageTable<typeof pb.ResignResponseSchema, ResignResponse> = {
  kind: "message",
  typeName: "v3electionpb.ResignResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

export interface ProclaimRequest {
  leader: LeaderKey | undefined;
  value: Uint8Array;
}

/** @internal */ export const ProclaimRequestSchema: MessageTable<typeof pb.ProclaimRequestSchema, ProclaimRequest> = {
  kind: "message",
  typeName: "v3electionpb.ProclaimRequest",
  rows: () => [
    [1, "leader", LeaderKeySchema],
    [2, "value", "bytes"],
  ],
};

export interface ProclaimResponse {
  header: ResponseHeader | undefined;
}

/** @internal */ export const ProclaimResponseSchema: MessageTable<typeof pb.ProclaimResponseSchema, ProclaimResponse> = {
  kind: "message",
  typeName: "v3electionpb.ProclaimResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
  ],
};

/** Kind, request and response of each method. */
export interface Election {
  campaign: ["unary", CampaignRequest, CampaignResponse];
  proclaim: ["unary", ProclaimRequest, ProclaimResponse];
  leader: ["unary", LeaderRequest, LeaderResponse];
  observe: ["server_streaming", LeaderRequest, LeaderResponse];
  resign: ["unary", ResignRequest, ResignResponse];
}

export const Election: ServiceTable<Election> = {
  typeName: "v3electionpb.Election",
  rows: () => [
    ["Campaign", CampaignRequestSchema, CampaignResponseSchema, "unary"],
    ["Proclaim", ProclaimRequestSchema, ProclaimResponseSchema, "unary"],
    ["Leader", LeaderRequestSchema, LeaderResponseSchema, "unary"],
    ["Observe", LeaderRequestSchema, LeaderResponseSchema, "server_streaming"],
    ["Resign", ResignRequestSchema, ResignResponseSchema, "unary"],
  ],
};
