// Written by scripts/message-tables.ts from membershippb/membership.proto: `npm run gen`.


export interface RaftAttributes {
  peer_urls: string[];
  is_learner: boolean;
}

export interface Attributes {
  name: string;
  client_urls: string[];
}

export interface Member {
  ID: bigint;
  raft_attributes: RaftAttributes | undefined;
  member_attributes: Attributes | undefined;
}

export interface ClusterVersionSetRequest {
  ver: string;
}

export interface ClusterMemberAttrSetRequest {
  member_ID: bigint;
  member_attributes: Attributes | undefined;
}

export interface DowngradeInfoSetRequest {
  enabled: boolean;
  ver: string;
}
