// Written by scripts/message-tables.ts from membershippb/membership.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../membershippb/membership_pb.ts";

export interface RaftAttributes {
  peer_urls: string[];
  is_learner: boolean;
}

/** @internal */ export const RaftAttributesSchema: MessageTable<typeof pb.RaftAttributesSchema, RaftAttributes> = {
  kind: "message",
  typeName: "membershippb.RaftAttributes",
  rows: () => [
    [1, "peer_urls", "string", "repeated"],
    [2, "is_learner", "bool"],
  ],
};

export interface Attributes {
  name: string;
  client_urls: string[];
}

/** @internal */ export const AttributesSchema: MessageTable<typeof pb.AttributesSchema, Attributes> = {
  kind: "message",
  typeName: "membershippb.Attributes",
  rows: () => [
    [1, "name", "string"],
    [2, "client_urls", "string", "repeated"],
  ],
};

export interface Member {
  ID: bigint;
  raft_attributes: RaftAttributes | undefined;
  member_attributes: Attributes | undefined;
}

/** @internal */ export const MemberSchema: MessageTable<typeof pb.MemberSchema, Member> = {
  kind: "message",
  typeName: "membershippb.Member",
  rows: () => [
    [1, "ID", "uint64"],
    [2, "raft_attributes", RaftAttributesSchema],
    [3, "member_attributes", AttributesSchema],
  ],
};

export interface ClusterVersionSetRequest {
  ver: string;
}

/** @internal */ export const ClusterVersionSetRequestSchema: MessageTable<typeof pb.ClusterVersionSetRequestSchema, ClusterVersionSetRequest> = {
  kind: "message",
  typeName: "membershippb.ClusterVersionSetRequest",
  rows: () => [
    [1, "ver", "string"],
  ],
};

export interface ClusterMemberAttrSetRequest {
  member_ID: bigint;
  member_attributes: Attributes | undefined;
}

/** @internal */ export const ClusterMemberAttrSetRequestSchema: MessageTable<typeof pb.ClusterMemberAttrSetRequestSchema, ClusterMemberAttrSetRequest> = {
  kind: "message",
  typeName: "membershippb.ClusterMemberAttrSetRequest",
  rows: () => [
    [1, "member_ID", "uint64"],
    [2, "member_attributes", AttributesSchema],
  ],
};

export interface DowngradeInfoSetRequest {
  enabled: boolean;
  ver: string;
}

/** @internal */ export const DowngradeInfoSetRequestSchema: MessageTable<typeof pb.DowngradeInfoSetRequestSchema, DowngradeInfoSetRequest> = {
  kind: "message",
  typeName: "membershippb.DowngradeInfoSetRequest",
  rows: () => [
    [1, "enabled", "bool"],
    [2, "ver", "string"],
  ],
};
