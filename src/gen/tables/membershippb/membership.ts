// Written by scripts/message-tables.ts from membershippb/membership.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../membershippb/membership_pb.ts";
import type * as plain from "../../plain/membershippb/membership.ts";

export type RaftAttributes = pb.RaftAttributes;
export type Attributes = pb.Attributes;
export type Member = pb.Member;
export type ClusterVersionSetRequest = pb.ClusterVersionSetRequest;
export type ClusterMemberAttrSetRequest = pb.ClusterMemberAttrSetRequest;
export type DowngradeInfoSetRequest = pb.DowngradeInfoSetRequest;

export const RaftAttributesSchema: MessageTable<typeof pb.RaftAttributesSchema, plain.RaftAttributes> = {
  kind: "message",
  typeName: "membershippb.RaftAttributes",
  rows: () => [
    [1, "peer_urls", "string", "repeated"],
    [2, "is_learner", "bool"],
  ],
};

export const AttributesSchema: MessageTable<typeof pb.AttributesSchema, plain.Attributes> = {
  kind: "message",
  typeName: "membershippb.Attributes",
  rows: () => [
    [1, "name", "string"],
    [2, "client_urls", "string", "repeated"],
  ],
};

export const MemberSchema: MessageTable<typeof pb.MemberSchema, plain.Member> = {
  kind: "message",
  typeName: "membershippb.Member",
  rows: () => [
    [1, "ID", "uint64"],
    [2, "raft_attributes", RaftAttributesSchema],
    [3, "member_attributes", AttributesSchema],
  ],
};

export const ClusterVersionSetRequestSchema: MessageTable<typeof pb.ClusterVersionSetRequestSchema, plain.ClusterVersionSetRequest> = {
  kind: "message",
  typeName: "membershippb.ClusterVersionSetRequest",
  rows: () => [
    [1, "ver", "string"],
  ],
};

export const ClusterMemberAttrSetRequestSchema: MessageTable<typeof pb.ClusterMemberAttrSetRequestSchema, plain.ClusterMemberAttrSetRequest> = {
  kind: "message",
  typeName: "membershippb.ClusterMemberAttrSetRequest",
  rows: () => [
    [1, "member_ID", "uint64"],
    [2, "member_attributes", AttributesSchema],
  ],
};

export const DowngradeInfoSetRequestSchema: MessageTable<typeof pb.DowngradeInfoSetRequestSchema, plain.DowngradeInfoSetRequest> = {
  kind: "message",
  typeName: "membershippb.DowngradeInfoSetRequest",
  rows: () => [
    [1, "enabled", "bool"],
    [2, "ver", "string"],
  ],
};
