// Written by scripts/message-tables.ts from etclitepb/join.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etclitepb/join_pb.ts";
import type * as plain from "../../plain/etclitepb/join.ts";
import { MemberSchema } from "../etcdserverpb/rpc.ts";

export type BootstrapStatus = pb.BootstrapStatus;
export type Unjoined = pb.Unjoined;
export type Claim = pb.Claim;
export type InitialMember = pb.InitialMember;
export type Joined = pb.Joined;
export type JoinRequest = pb.JoinRequest;
export type JoinResponse = pb.JoinResponse;

export const BootstrapStatusSchema: MessageTable<typeof pb.BootstrapStatusSchema, plain.BootstrapStatus> = {
  kind: "message",
  typeName: "etclitepb.BootstrapStatus",
  rows: () => [
    [1, "unjoined", UnjoinedSchema],
    [2, "joined", JoinedSchema],
    [3, "decision", InitialMemberSchema, "repeated"],
    [4, "token_digest", "string"],
  ],
};

export const UnjoinedSchema: MessageTable<typeof pb.UnjoinedSchema, plain.Unjoined> = {
  kind: "message",
  typeName: "etclitepb.Unjoined",
  rows: () => [
    [1, "name", "string"],
    [2, "initial_cluster", "string"],
    [3, "nonce", "string"],
    [4, "has_data", "bool"],
    [5, "claim", ClaimSchema],
  ],
};

export const ClaimSchema: MessageTable<typeof pb.ClaimSchema, plain.Claim> = {
  kind: "message",
  typeName: "etclitepb.Claim",
  rows: () => [
    [1, "cluster_id", "uint64"],
    [2, "member_id", "uint64"],
    [3, "priority", "uint32"],
    [4, "last_index", "uint64"],
  ],
};

export const InitialMemberSchema: MessageTable<typeof pb.InitialMemberSchema, plain.InitialMember> = {
  kind: "message",
  typeName: "etclitepb.InitialMember",
  rows: () => [
    [1, "name", "string"],
    [2, "nonce", "string"],
    [3, "peer_urls", "string", "repeated"],
  ],
};

export const JoinedSchema: MessageTable<typeof pb.JoinedSchema, plain.Joined> = {
  kind: "message",
  typeName: "etclitepb.Joined",
  rows: () => [
    [1, "cluster_id", "uint64"],
    [2, "members", MemberSchema, "repeated"],
    [3, "has_leader", "bool"],
    [4, "is_removed", "bool"],
    [5, "is_connected", "bool"],
    [6, "match_index", "uint64"],
    [7, "last_term", "uint64"],
    [8, "last_index", "uint64"],
    [9, "name", "string"],
    [10, "initial_cluster", "string"],
    [11, "member_id", "uint64"],
    [12, "leader_id", "uint64"],
  ],
};

export const JoinRequestSchema: MessageTable<typeof pb.JoinRequestSchema, plain.JoinRequest> = {
  kind: "message",
  typeName: "etclitepb.JoinRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "peer_urls", "string", "repeated"],
    [3, "cluster_id", "uint64"],
    [4, "token_digest", "string"],
  ],
};

export const JoinResponseSchema: MessageTable<typeof pb.JoinResponseSchema, plain.JoinResponse> = {
  kind: "message",
  typeName: "etclitepb.JoinResponse",
  rows: () => [
    [1, "rejection", "string"],
    [2, "member_id", "uint64"],
    [3, "cluster_id", "uint64"],
    [4, "members", MemberSchema, "repeated"],
  ],
};
