// Written by scripts/message-tables.ts from etclitepb/join.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etclitepb/join_pb.ts";
import { type Member, MemberSchema } from "../etcdserverpb/rpc.ts";

export interface BootstrapStatus {
  unjoined: Unjoined | undefined;
  joined: Joined | undefined;
  decision: InitialMember[];
  token_digest: string;
}

/** @internal */ export const BootstrapStatusSchema: MessageTable<typeof pb.BootstrapStatusSchema, BootstrapStatus> = {
  kind: "message",
  typeName: "etclitepb.BootstrapStatus",
  rows: () => [
    [1, "unjoined", UnjoinedSchema],
    [2, "joined", JoinedSchema],
    [3, "decision", InitialMemberSchema, "repeated"],
    [4, "token_digest", "string"],
  ],
};

export interface Unjoined {
  name: string;
  initial_cluster: string;
  nonce: string;
  has_data: boolean;
  claim: Claim | undefined;
}

/** @internal */ export const UnjoinedSchema: MessageTable<typeof pb.UnjoinedSchema, Unjoined> = {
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

export interface Claim {
  cluster_id: bigint;
  member_id: bigint;
  priority: number;
  last_index: bigint;
}

/** @internal */ export const ClaimSchema: MessageTable<typeof pb.ClaimSchema, Claim> = {
  kind: "message",
  typeName: "etclitepb.Claim",
  rows: () => [
    [1, "cluster_id", "uint64"],
    [2, "member_id", "uint64"],
    [3, "priority", "uint32"],
    [4, "last_index", "uint64"],
  ],
};

export interface InitialMember {
  name: string;
  nonce: string;
  peer_urls: string[];
}

/** @internal */ export const InitialMemberSchema: MessageTable<typeof pb.InitialMemberSchema, InitialMember> = {
  kind: "message",
  typeName: "etclitepb.InitialMember",
  rows: () => [
    [1, "name", "string"],
    [2, "nonce", "string"],
    [3, "peer_urls", "string", "repeated"],
  ],
};

export interface Joined {
  cluster_id: bigint;
  members: Member[];
  has_leader: boolean;
  is_removed: boolean;
  is_connected: boolean;
  match_index: bigint;
  last_term: bigint;
  last_index: bigint;
  name: string;
  initial_cluster: string;
  member_id: bigint;
  leader_id: bigint;
}

/** @internal */ export const JoinedSchema: MessageTable<typeof pb.JoinedSchema, Joined> = {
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

export interface JoinRequest {
  name: string;
  peer_urls: string[];
  cluster_id: bigint;
  token_digest: string;
}

/** @internal */ export const JoinRequestSchema: MessageTable<typeof pb.JoinRequestSchema, JoinRequest> = {
  kind: "message",
  typeName: "etclitepb.JoinRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "peer_urls", "string", "repeated"],
    [3, "cluster_id", "uint64"],
    [4, "token_digest", "string"],
  ],
};

export interface JoinResponse {
  rejection: string;
  member_id: bigint;
  cluster_id: bigint;
  members: Member[];
}

/** @internal */ export const JoinResponseSchema: MessageTable<typeof pb.JoinResponseSchema, JoinResponse> = {
  kind: "message",
  typeName: "etclitepb.JoinResponse",
  rows: () => [
    [1, "rejection", "string"],
    [2, "member_id", "uint64"],
    [3, "cluster_id", "uint64"],
    [4, "members", MemberSchema, "repeated"],
  ],
};
