// Written by scripts/message-tables.ts from v3electionpb/v3election.proto: `npm run gen`.

import type { ResponseHeader } from "../etcdserverpb/rpc.ts";
import type { KeyValue } from "../mvccpb/kv.ts";

export interface CampaignRequest {
  name: Uint8Array;
  lease: bigint;
  value: Uint8Array;
}

export interface CampaignResponse {
  header: ResponseHeader | undefined;
  leader: LeaderKey | undefined;
}

export interface LeaderKey {
  name: Uint8Array;
  key: Uint8Array;
  rev: bigint;
  lease: bigint;
}

export interface LeaderRequest {
  name: Uint8Array;
}

export interface LeaderResponse {
  header: ResponseHeader | undefined;
  kv: KeyValue | undefined;
}

export interface ResignRequest {
  leader: LeaderKey | undefined;
}

export interface ResignResponse {
  header: ResponseHeader | undefined;
}

export interface ProclaimRequest {
  leader: LeaderKey | undefined;
  value: Uint8Array;
}

export interface ProclaimResponse {
  header: ResponseHeader | undefined;
}

/** Kind, request and response of each method. */
export interface Election {
  campaign: ["unary", CampaignRequest, CampaignResponse];
  proclaim: ["unary", ProclaimRequest, ProclaimResponse];
  leader: ["unary", LeaderRequest, LeaderResponse];
  observe: ["server_streaming", LeaderRequest, LeaderResponse];
  resign: ["unary", ResignRequest, ResignResponse];
}
