// Written by scripts/message-tables.ts from etclitepb/explore.proto: `npm run gen`.

import type { MessageTable, ServiceTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etclitepb/explore_pb.ts";
import type * as plain from "../../plain/etclitepb/explore.ts";
import { AlarmMemberSchema, MemberSchema, ResponseHeaderSchema, StatusResponseSchema } from "../etcdserverpb/rpc.ts";

export type ListLevelRequest = pb.ListLevelRequest;
export type LevelEntry = pb.LevelEntry;
export type ListLevelResponse = pb.ListLevelResponse;
export type RevisionAtRequest = pb.RevisionAtRequest;
export type RevisionAtResponse = pb.RevisionAtResponse;
export type TimesOfRequest = pb.TimesOfRequest;
export type RevisionTime = pb.RevisionTime;
export type TimesOfResponse = pb.TimesOfResponse;
export type AuditLinesRequest = pb.AuditLinesRequest;
export type AuditLinesResponse = pb.AuditLinesResponse;
export type ClusterStateRequest = pb.ClusterStateRequest;
export type ClusterStateResponse = pb.ClusterStateResponse;
export type MemberState = pb.MemberState;
export type FindKeysRequest = pb.FindKeysRequest;
export type FindKeysResponse = pb.FindKeysResponse;
export type BackupStateRequest = pb.BackupStateRequest;
export type BackupStateResponse = pb.BackupStateResponse;

export const ListLevelRequestSchema: MessageTable<typeof pb.ListLevelRequestSchema, plain.ListLevelRequest> = {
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

export const LevelEntrySchema: MessageTable<typeof pb.LevelEntrySchema, plain.LevelEntry> = {
  kind: "message",
  typeName: "etclitepb.LevelEntry",
  rows: () => [
    [1, "key", "bytes"],
    [2, "is_branch", "bool"],
    [3, "count", "int64"],
  ],
};

export const ListLevelResponseSchema: MessageTable<typeof pb.ListLevelResponseSchema, plain.ListLevelResponse> = {
  kind: "message",
  typeName: "etclitepb.ListLevelResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "entries", LevelEntrySchema, "repeated"],
    [3, "next", "bytes"],
  ],
};

export const RevisionAtRequestSchema: MessageTable<typeof pb.RevisionAtRequestSchema, plain.RevisionAtRequest> = {
  kind: "message",
  typeName: "etclitepb.RevisionAtRequest",
  rows: () => [
    [1, "time_ms", "int64"],
  ],
};

export const RevisionAtResponseSchema: MessageTable<typeof pb.RevisionAtResponseSchema, plain.RevisionAtResponse> = {
  kind: "message",
  typeName: "etclitepb.RevisionAtResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "revision", "int64"],
    [3, "latest_revision", "int64"],
    [4, "is_uncertain", "bool"],
  ],
};

export const TimesOfRequestSchema: MessageTable<typeof pb.TimesOfRequestSchema, plain.TimesOfRequest> = {
  kind: "message",
  typeName: "etclitepb.TimesOfRequest",
  rows: () => [
    [1, "revisions", "int64", "repeated"],
    [2, "serializable", "bool"],
  ],
};

export const RevisionTimeSchema: MessageTable<typeof pb.RevisionTimeSchema, plain.RevisionTime> = {
  kind: "message",
  typeName: "etclitepb.RevisionTime",
  rows: () => [
    [1, "revision", "int64"],
    [2, "time_ms", "int64"],
    [3, "is_uncertain", "bool"],
  ],
};

export const TimesOfResponseSchema: MessageTable<typeof pb.TimesOfResponseSchema, plain.TimesOfResponse> = {
  kind: "message",
  typeName: "etclitepb.TimesOfResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "times", RevisionTimeSchema, "repeated"],
  ],
};

export const AuditLinesRequestSchema: MessageTable<typeof pb.AuditLinesRequestSchema, plain.AuditLinesRequest> = {
  kind: "message",
  typeName: "etclitepb.AuditLinesRequest",
  rows: () => [
    [1, "revisions", "int64", "repeated"],
  ],
};

export const AuditLinesResponseSchema: MessageTable<typeof pb.AuditLinesResponseSchema, plain.AuditLinesResponse> = {
  kind: "message",
  typeName: "etclitepb.AuditLinesResponse",
  rows: () => [
    [1, "lines", "string", "repeated"],
  ],
};

export const ClusterStateRequestSchema: MessageTable<typeof pb.ClusterStateRequestSchema, plain.ClusterStateRequest> = {
  kind: "message",
  typeName: "etclitepb.ClusterStateRequest",
  rows: () => [
    [1, "alone", "bool"],
  ],
};

export const ClusterStateResponseSchema: MessageTable<typeof pb.ClusterStateResponseSchema, plain.ClusterStateResponse> = {
  kind: "message",
  typeName: "etclitepb.ClusterStateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "auth_enabled", "bool"],
    [3, "leader", "uint64"],
    [4, "leader_ms", "int64"],
    [5, "members", MemberStateSchema, "repeated"],
    [6, "alarms", AlarmMemberSchema, "repeated"],
  ],
};

export const MemberStateSchema: MessageTable<typeof pb.MemberStateSchema, plain.MemberState> = {
  kind: "message",
  typeName: "etclitepb.MemberState",
  rows: () => [
    [1, "member", MemberSchema],
    [2, "status", StatusResponseSchema],
    [3, "problem", "string"],
    [4, "metrics", "string"],
  ],
};

export const FindKeysRequestSchema: MessageTable<typeof pb.FindKeysRequestSchema, plain.FindKeysRequest> = {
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

export const FindKeysResponseSchema: MessageTable<typeof pb.FindKeysResponseSchema, plain.FindKeysResponse> = {
  kind: "message",
  typeName: "etclitepb.FindKeysResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "keys", "bytes", "repeated"],
    [3, "next", "bytes"],
    [4, "looked_at", "int64"],
  ],
};

export const BackupStateRequestSchema: MessageTable<typeof pb.BackupStateRequestSchema, plain.BackupStateRequest> = {
  kind: "message",
  typeName: "etclitepb.BackupStateRequest",
  rows: () => [],
};

export const BackupStateResponseSchema: MessageTable<typeof pb.BackupStateResponseSchema, plain.BackupStateResponse> = {
  kind: "message",
  typeName: "etclitepb.BackupStateResponse",
  rows: () => [
    [1, "header", ResponseHeaderSchema],
    [2, "is_writing", "bool"],
    [3, "newest_ms", "int64"],
    [4, "waiting_entries", "int64"],
  ],
};

export const Explore: ServiceTable<plain.Explore> = {
  typeName: "etclitepb.Explore",
  rows: () => [
    ["ListLevel", ListLevelRequestSchema, ListLevelResponseSchema, "unary"],
    ["RevisionAt", RevisionAtRequestSchema, RevisionAtResponseSchema, "unary"],
    ["TimesOf", TimesOfRequestSchema, TimesOfResponseSchema, "unary"],
    ["AuditLines", AuditLinesRequestSchema, AuditLinesResponseSchema, "unary"],
    ["ClusterState", ClusterStateRequestSchema, ClusterStateResponseSchema, "unary"],
    ["FindKeys", FindKeysRequestSchema, FindKeysResponseSchema, "unary"],
    ["BackupState", BackupStateRequestSchema, BackupStateResponseSchema, "unary"],
  ],
};
