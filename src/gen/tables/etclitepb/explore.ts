// Written by scripts/message-tables.ts from etclitepb/explore.proto: `npm run gen`.

import type { MessageTable, ServiceTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etclitepb/explore_pb.ts";
import { type ResponseHeader, ResponseHeaderSchema, type AlarmMember, AlarmMemberSchema, type Member, MemberSchema, type StatusResponse, StatusResponseSchema } from "../etcdserverpb/rpc.ts";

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

/** @internal */ export const ListLevelRequestSchema: MessageTable<typeof pb.ListLevelRequestSchema, ListLevelRequest> = {
  kind: "message",
  typeName: "etclitepb.ListLevelRequest",
  rows: () => [
    [1, "prefix_length", "int64"],
    [2, "key", "bytes"],
    [3, "range_end", "bytes"],
    [4, "separator", "bytes"],
    [5, "limit", "int64"],
    [6, "revision", "int64"],
    [7, "serializable", "bool"],
    [8, "count", "bool"],
  ],
};

export interface LevelEntry {
  key: Uint8Array;
  is_branch: boolean;
  count: bigint;
}

/** @internal */ export const LevelEntrySchema: MessageTable<typeof pb.LevelEntrySchema, LevelEntry> = {
  kind: "message",
  typeName: "etclitepb.LevelEntry",
  rows: () => [
    [1, "key", "bytes"],
    [2, "is_branch", "bool"],
    [3, "count", "int64"],
  ],
};

export interface ListLevelResponse {
  header: ResponseHeader | undefined;
  entries: LevelEntry[];
  next: Uint8Array;
}

/** @internal */ export const ListLevelResponseSchema: MessageTable<typeof pb.ListLevelResponseSchema, ListLevelResponse> = {
  kind: "message",
  typeName: "etclitepb.ListLevelResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "entries", LevelEntrySchema, "repeated"],
    [3, "next", "bytes"],
  ],
};

export interface RevisionAtRequest {
  time_ms: bigint;
}

/** @internal */ export const RevisionAtRequestSchema: MessageTable<typeof pb.RevisionAtRequestSchema, RevisionAtRequest> = {
  kind: "message",
  typeName: "etclitepb.RevisionAtRequest",
  rows: () => [
    [1, "time_ms", "int64"],
  ],
};

export interface RevisionAtResponse {
  header: ResponseHeader | undefined;
  revision: bigint;
  latest_revision: bigint;
  is_uncertain: boolean;
}

/** @internal */ export const RevisionAtResponseSchema: MessageTable<typeof pb.RevisionAtResponseSchema, RevisionAtResponse> = {
  kind: "message",
  typeName: "etclitepb.RevisionAtResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "revision", "int64"],
    [3, "latest_revision", "int64"],
    [4, "is_uncertain", "bool"],
  ],
};

export interface TimesOfRequest {
  revisions: bigint[];
  serializable: boolean;
}

/** @internal */ export const TimesOfRequestSchema: MessageTable<typeof pb.TimesOfRequestSchema, TimesOfRequest> = {
  kind: "message",
  typeName: "etclitepb.TimesOfRequest",
  rows: () => [
    [1, "revisions", "int64", "repeated"],
    [2, "serializable", "bool"],
  ],
};

export interface RevisionTime {
  revision: bigint;
  time_ms: bigint;
  is_uncertain: boolean;
}

/** @internal */ export const RevisionTimeSchema: MessageTable<typeof pb.RevisionTimeSchema, RevisionTime> = {
  kind: "message",
  typeName: "etclitepb.RevisionTime",
  rows: () => [
    [1, "revision", "int64"],
    [2, "time_ms", "int64"],
    [3, "is_uncertain", "bool"],
  ],
};

export interface TimesOfResponse {
  header: ResponseHeader | undefined;
  times: RevisionTime[];
}

/** @internal */ export const TimesOfResponseSchema: MessageTable<typeof pb.TimesOfResponseSchema, TimesOfResponse> = {
  kind: "message",
  typeName: "etclitepb.TimesOfResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "times", RevisionTimeSchema, "repeated"],
  ],
};

export interface AuditLinesRequest {
  revisions: bigint[];
}

/** @internal */ export const AuditLinesRequestSchema: MessageTable<typeof pb.AuditLinesRequestSchema, AuditLinesRequest> = {
  kind: "message",
  typeName: "etclitepb.AuditLinesRequest",
  rows: () => [
    [1, "revisions", "int64", "repeated"],
  ],
};

export interface AuditLinesResponse {
  lines: string[];
}

/** @internal */ export const AuditLinesResponseSchema: MessageTable<typeof pb.AuditLinesResponseSchema, AuditLinesResponse> = {
  kind: "message",
  typeName: "etclitepb.AuditLinesResponse",
  rows: () => [
    [1, "lines", "string", "repeated"],
  ],
};

export interface ClusterStateRequest {
  alone: boolean;
}

/** @internal */ export const ClusterStateRequestSchema: MessageTable<typeof pb.ClusterStateRequestSchema, ClusterStateRequest> = {
  kind: "message",
  typeName: "etclitepb.ClusterStateRequest",
  rows: () => [
    [1, "alone", "bool"],
  ],
};

export interface ClusterStateResponse {
  header: ResponseHeader | undefined;
  auth_enabled: boolean;
  leader: bigint;
  leader_ms: bigint;
  members: MemberState[];
  alarms: AlarmMember[];
  user: string;
}

/** @internal */ export const ClusterStateResponseSchema: MessageTable<typeof pb.ClusterStateResponseSchema, ClusterStateResponse> = {
  kind: "message",
  typeName: "etclitepb.ClusterStateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "auth_enabled", "bool"],
    [3, "leader", "uint64"],
    [4, "leader_ms", "int64"],
    [5, "members", MemberStateSchema, "repeated"],
    [6, "alarms", AlarmMemberSchema, "repeated"],
    [7, "user", "string"],
  ],
};

export interface MemberState {
  member: Member | undefined;
  status: StatusResponse | undefined;
  problem: string;
  metrics: string;
  etclite_version: string;
}

/** @internal */ export const MemberStateSchema: MessageTable<typeof pb.MemberStateSchema, MemberState> = {
  kind: "message",
  typeName: "etclitepb.MemberState",
  rows: () => [
    [1, "member", MemberSchema],
    [2, "status", StatusResponseSchema],
    [3, "problem", "string"],
    [4, "metrics", "string"],
    [5, "etclite_version", "string"],
  ],
};

export interface FindKeysRequest {
  part: Uint8Array;
  key: Uint8Array;
  range_end: Uint8Array;
  limit: bigint;
  serializable: boolean;
}

/** @internal */ export const FindKeysRequestSchema: MessageTable<typeof pb.FindKeysRequestSchema, FindKeysRequest> = {
  kind: "message",
  typeName: "etclitepb.FindKeysRequest",
  rows: () => [
    [1, "part", "bytes"],
    [2, "key", "bytes"],
    [3, "range_end", "bytes"],
    [4, "limit", "int64"],
    [5, "serializable", "bool"],
  ],
};

export interface FindKeysResponse {
  header: ResponseHeader | undefined;
  keys: Uint8Array[];
  next: Uint8Array;
  looked_at: bigint;
}

/** @internal */ export const FindKeysResponseSchema: MessageTable<typeof pb.FindKeysResponseSchema, FindKeysResponse> = {
  kind: "message",
  typeName: "etclitepb.FindKeysResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "keys", "bytes", "repeated"],
    [3, "next", "bytes"],
    [4, "looked_at", "int64"],
  ],
};

export interface BackupStateRequest {
}

/** @internal */ export const BackupStateRequestSchema: MessageTable<typeof pb.BackupStateRequestSchema, BackupStateRequest> = {
  kind: "message",
  typeName: "etclitepb.BackupStateRequest",
  rows: () => [],
};

export interface BackupStateResponse {
  header: ResponseHeader | undefined;
  is_writing: boolean;
  newest_ms: bigint;
  waiting_entries: bigint;
}

/** @internal */ export const BackupStateResponseSchema: MessageTable<typeof pb.BackupStateResponseSchema, BackupStateResponse> = {
  kind: "message",
  typeName: "etclitepb.BackupStateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "is_writing", "bool"],
    [3, "newest_ms", "int64"],
    [4, "waiting_entries", "int64"],
  ],
};

export interface ListRecoveryPointsRequest {
}

/** @internal */ export const ListRecoveryPointsRequestSchema: MessageTable<typeof pb.ListRecoveryPointsRequestSchema, ListRecoveryPointsRequest> = {
  kind: "message",
  typeName: "etclitepb.ListRecoveryPointsRequest",
  rows: () => [],
};

export interface ListRecoveryPointsResponse {
  target: string;
  windows: RecoveryWindow[];
  problems: string[];
}

/** @internal */ export const ListRecoveryPointsResponseSchema: MessageTable<typeof pb.ListRecoveryPointsResponseSchema, ListRecoveryPointsResponse> = {
  kind: "message",
  typeName: "etclitepb.ListRecoveryPointsResponse",
  rows: () => [
    [1, "target", "string"],
    [2, "windows", RecoveryWindowSchema, "repeated"],
    [3, "problems", "string", "repeated"],
  ],
};

export interface RecoveryWindow {
  timeline: string;
  from_ms: bigint;
  to_ms: bigint;
  from_revision: bigint;
  to_revision: bigint;
  snapshots: bigint;
  size_bytes: bigint;
}

/** @internal */ export const RecoveryWindowSchema: MessageTable<typeof pb.RecoveryWindowSchema, RecoveryWindow> = {
  kind: "message",
  typeName: "etclitepb.RecoveryWindow",
  rows: () => [
    [1, "timeline", "string"],
    [2, "from_ms", "int64"],
    [3, "to_ms", "int64"],
    [4, "from_revision", "int64"],
    [5, "to_revision", "int64"],
    [6, "snapshots", "int64"],
    [7, "size_bytes", "int64"],
  ],
};

export interface DefragmentMemberRequest {
  memberID: bigint;
}

/** @internal */ export const DefragmentMemberRequestSchema: MessageTable<typeof pb.DefragmentMemberRequestSchema, DefragmentMemberRequest> = {
  kind: "message",
  typeName: "etclitepb.DefragmentMemberRequest",
  rows: () => [
    [1, "memberID", "uint64"],
  ],
};

export interface DefragmentMemberResponse {
}

/** @internal */ export const DefragmentMemberResponseSchema: MessageTable<typeof pb.DefragmentMemberResponseSchema, DefragmentMemberResponse> = {
  kind: "message",
  typeName: "etclitepb.DefragmentMemberResponse",
  rows: () => [],
};

export interface TransferLeadershipRequest {
  targetID: bigint;
}

/** @internal */ export const TransferLeadershipRequestSchema: MessageTable<typeof pb.TransferLeadershipRequestSchema, TransferLeadershipRequest> = {
  kind: "message",
  typeName: "etclitepb.TransferLeadershipRequest",
  rows: () => [
    [1, "targetID", "uint64"],
  ],
};

export interface TransferLeadershipResponse {
}

/** @internal */ export const TransferLeadershipResponseSchema: MessageTable<typeof pb.TransferLeadershipResponseSchema, TransferLeadershipResponse> = {
  kind: "message",
  typeName: "etclitepb.TransferLeadershipResponse",
  rows: () => [],
};

/** Kind, request and response of each method. */
export interface Explore {
  listLevel: ["unary", ListLevelRequest, ListLevelResponse];
  revisionAt: ["unary", RevisionAtRequest, RevisionAtResponse];
  timesOf: ["unary", TimesOfRequest, TimesOfResponse];
  auditLines: ["unary", AuditLinesRequest, AuditLinesResponse];
  clusterState: ["unary", ClusterStateRequest, ClusterStateResponse];
  findKeys: ["unary", FindKeysRequest, FindKeysResponse];
  backupState: ["unary", BackupStateRequest, BackupStateResponse];
  listRecoveryPoints: ["unary", ListRecoveryPointsRequest, ListRecoveryPointsResponse];
  defragmentMember: ["unary", DefragmentMemberRequest, DefragmentMemberResponse];
  transferLeadership: ["unary", TransferLeadershipRequest, TransferLeadershipResponse];
}

export const Explore: ServiceTable<Explore> = {
  typeName: "etclitepb.Explore",
  rows: () => [
    ["ListLevel", ListLevelRequestSchema, ListLevelResponseSchema, "unary"],
    ["RevisionAt", RevisionAtRequestSchema, RevisionAtResponseSchema, "unary"],
    ["TimesOf", TimesOfRequestSchema, TimesOfResponseSchema, "unary"],
    ["AuditLines", AuditLinesRequestSchema, AuditLinesResponseSchema, "unary"],
    ["ClusterState", ClusterStateRequestSchema, ClusterStateResponseSchema, "unary"],
    ["FindKeys", FindKeysRequestSchema, FindKeysResponseSchema, "unary"],
    ["BackupState", BackupStateRequestSchema, BackupStateResponseSchema, "unary"],
    ["ListRecoveryPoints", ListRecoveryPointsRequestSchema, ListRecoveryPointsResponseSchema, "unary"],
    ["DefragmentMember", DefragmentMemberRequestSchema, DefragmentMemberResponseSchema, "unary"],
    ["TransferLeadership", TransferLeadershipRequestSchema, TransferLeadershipResponseSchema, "unary"],
  ],
};
