// Written by scripts/message-tables.ts from etclitepb/join.proto: `npm run gen`.

import type { Member } from "../etcdserverpb/rpc.ts";

export interface BootstrapStatus {
  unjoined: Unjoined | undefined;
  joined: Joined | undefined;
  decision: InitialMember[];
  token_digest: string;
}

export interface Unjoined {
  name: string;
  initial_cluster: string;
  nonce: string;
  has_data: boolean;
  claim: Claim | undefined;
}

export interface Claim {
  cluster_id: bigint;
  member_id: bigint;
  priority: number;
  last_index: bigint;
}

export interface InitialMember {
  name: string;
  nonce: string;
  peer_urls: string[];
}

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

export interface JoinRequest {
  name: string;
  peer_urls: string[];
  cluster_id: bigint;
  token_digest: string;
}

export interface JoinResponse {
  rejection: string;
  member_id: bigint;
  cluster_id: bigint;
  members: Member[];
}
