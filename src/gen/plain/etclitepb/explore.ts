// Written by scripts/message-tables.ts from etclitepb/explore.proto: `npm run gen`.

import type { AlarmMember, Member, ResponseHeader, StatusResponse } from "../etcdserverpb/rpc.ts";

export interface ListLevelRequest {
  prefix_length: bigint;
  key: Uint8Array;
  range_end: Uint8Array;
  separator: Uint8Array;
  limit: bigint;
  revision: bigint;
  serializable: boolean;
  count: boolean;
}

export interface LevelEntry {
  key: Uint8Array;
  is_branch: boolean;
  count: bigint;
}

export interface ListLevelResponse {
  header: ResponseHeader | undefined;
  entries: LevelEntry[];
  next: Uint8Array;
}

export interface RevisionAtRequest {
  time_ms: bigint;
}

export interface RevisionAtResponse {
  header: ResponseHeader | undefined;
  revision: bigint;
  latest_revision: bigint;
  is_uncertain: boolean;
}

export interface TimesOfRequest {
  revisions: bigint[];
  serializable: boolean;
}

export interface RevisionTime {
  revision: bigint;
  time_ms: bigint;
  is_uncertain: boolean;
}

export interface TimesOfResponse {
  header: ResponseHeader | undefined;
  times: RevisionTime[];
}

export interface AuditLinesRequest {
  revisions: bigint[];
}

export interface AuditLinesResponse {
  lines: string[];
}

export interface ClusterStateRequest {
  alone: boolean;
}

export interface ClusterStateResponse {
  header: ResponseHeader | undefined;
  auth_enabled: boolean;
  leader: bigint;
  leader_ms: bigint;
  members: MemberState[];
  alarms: AlarmMember[];
}

export interface MemberState {
  member: Member | undefined;
  status: StatusResponse | undefined;
  problem: string;
  metrics: string;
}

export interface FindKeysRequest {
  part: Uint8Array;
  key: Uint8Array;
  range_end: Uint8Array;
  limit: bigint;
  serializable: boolean;
}

export interface FindKeysResponse {
  header: ResponseHeader | undefined;
  keys: Uint8Array[];
  next: Uint8Array;
  looked_at: bigint;
}

export interface BackupStateRequest {
}

export interface BackupStateResponse {
  header: ResponseHeader | undefined;
  is_writing: boolean;
  newest_ms: bigint;
  waiting_entries: bigint;
}

/** Kind, request and response of each method. */
export interface Explore {
  listLevel: ["unary", ListLevelRequest, ListLevelResponse];
  revisionAt: ["unary", RevisionAtRequest, RevisionAtResponse];
  timesOf: ["unary", TimesOfRequest, TimesOfResponse];
  auditLines: ["unary", AuditLinesRequest, AuditLinesResponse];
  clusterState: ["unary", ClusterStateRequest, ClusterStateResponse];
  findKeys: ["unary", FindKeysRequest, FindKeysResponse];
  backupState: ["unary", BackupStateRequest, BackupStateResponse];
}
