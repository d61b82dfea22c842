// Written by scripts/message-tables.ts from etcdserverpb/rpc.proto: `npm run gen`.

import type { Event, KeyValue } from "../mvccpb/kv.ts";
import type { Permission, UserAddOptions } from "../authpb/auth.ts";

export interface ResponseHeader {
  cluster_id: bigint;
  member_id: bigint;
  revision: bigint;
  raft_term: bigint;
}

export interface RangeRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  limit: bigint;
  revision: bigint;
  sort_order: number;
  sort_target: number;
  serializable: boolean;
  keys_only: boolean;
  count_only: boolean;
  min_mod_revision: bigint;
  max_mod_revision: bigint;
  min_create_revision: bigint;
  max_create_revision: bigint;
}

export interface RangeResponse {
  header: ResponseHeader | undefined;
  kvs: KeyValue[];
  more: boolean;
  count: bigint;
}

export interface PutRequest {
  key: Uint8Array;
  value: Uint8Array;
  lease: bigint;
  prev_kv: boolean;
  ignore_value: boolean;
  ignore_lease: boolean;
}

export interface PutResponse {
  header: ResponseHeader | undefined;
  prev_kv: KeyValue | undefined;
}

export interface DeleteRangeRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  prev_kv: boolean;
}

export interface DeleteRangeResponse {
  header: ResponseHeader | undefined;
  deleted: bigint;
  prev_kvs: KeyValue[];
}

export interface RequestOp {
  request_range: RangeRequest | undefined;
  request_put: PutRequest | undefined;
  request_delete_range: DeleteRangeRequest | undefined;
  request_txn: TxnRequest | undefined;
}

export interface ResponseOp {
  response_range: RangeResponse | undefined;
  response_put: PutResponse | undefined;
  response_delete_range: DeleteRangeResponse | undefined;
  response_txn: TxnResponse | undefined;
}

export interface Compare {
  result: number;
  target: number;
  key: Uint8Array;
  version: bigint | undefined;
  create_revision: bigint | undefined;
  mod_revision: bigint | undefined;
  value: Uint8Array | undefined;
  lease: bigint | undefined;
  range_end: Uint8Array;
}

export interface TxnRequest {
  compare: Compare[];
  success: RequestOp[];
  failure: RequestOp[];
}

export interface TxnResponse {
  header: ResponseHeader | undefined;
  succeeded: boolean;
  responses: ResponseOp[];
}

export interface CompactionRequest {
  revision: bigint;
  physical: boolean;
}

export interface CompactionResponse {
  header: ResponseHeader | undefined;
}

export interface HashRequest {
}

export interface HashKVRequest {
  revision: bigint;
}

export interface HashKVResponse {
  header: ResponseHeader | undefined;
  hash: number;
  compact_revision: bigint;
  hash_revision: bigint;
}

export interface HashResponse {
  header: ResponseHeader | undefined;
  hash: number;
}

export interface SnapshotRequest {
}

export interface SnapshotResponse {
  header: ResponseHeader | undefined;
  remaining_bytes: bigint;
  blob: Uint8Array;
  version: string;
}

export interface WatchRequest {
  create_request: WatchCreateRequest | undefined;
  cancel_request: WatchCancelRequest | undefined;
  progress_request: WatchProgressRequest | undefined;
}

export interface WatchCreateRequest {
  key: Uint8Array;
  range_end: Uint8Array;
  start_revision: bigint;
  progress_notify: boolean;
  filters: number[];
  prev_kv: boolean;
  watch_id: bigint;
  fragment: boolean;
}

export interface WatchCancelRequest {
  watch_id: bigint;
}

export interface WatchProgressRequest {
}

export interface WatchResponse {
  header: ResponseHeader | undefined;
  watch_id: bigint;
  created: boolean;
  canceled: boolean;
  compact_revision: bigint;
  cancel_reason: string;
  fragment: boolean;
  events: Event[];
}

export interface LeaseGrantRequest {
  TTL: bigint;
  ID: bigint;
}

export interface LeaseGrantResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
  error: string;
}

export interface LeaseRevokeRequest {
  ID: bigint;
}

export interface LeaseRevokeResponse {
  header: ResponseHeader | undefined;
}

export interface LeaseCheckpoint {
  ID: bigint;
  remaining_TTL: bigint;
}

export interface LeaseCheckpointRequest {
  checkpoints: LeaseCheckpoint[];
}

export interface LeaseCheckpointResponse {
  header: ResponseHeader | undefined;
}

export interface LeaseKeepAliveRequest {
  ID: bigint;
}

export interface LeaseKeepAliveResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
}

export interface LeaseTimeToLiveRequest {
  ID: bigint;
  keys: boolean;
}

export interface LeaseTimeToLiveResponse {
  header: ResponseHeader | undefined;
  ID: bigint;
  TTL: bigint;
  grantedTTL: bigint;
  keys: Uint8Array[];
}

export interface LeaseLeasesRequest {
}

export interface LeaseStatus {
  ID: bigint;
}

export interface LeaseLeasesResponse {
  header: ResponseHeader | undefined;
  leases: LeaseStatus[];
}

export interface Member {
  ID: bigint;
  name: string;
  peerURLs: string[];
  clientURLs: string[];
  isLearner: boolean;
}

export interface MemberAddRequest {
  peerURLs: string[];
  isLearner: boolean;
}

export interface MemberAddResponse {
  header: ResponseHeader | undefined;
  member: Member | undefined;
  members: Member[];
}

export interface MemberRemoveRequest {
  ID: bigint;
}

export interface MemberRemoveResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export interface MemberUpdateRequest {
  ID: bigint;
  peerURLs: string[];
}

export interface MemberUpdateResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export interface MemberListRequest {
  linearizable: boolean;
}

export interface MemberListResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export interface MemberPromoteRequest {
  ID: bigint;
}

export interface MemberPromoteResponse {
  header: ResponseHeader | undefined;
  members: Member[];
}

export interface DefragmentRequest {
}

export interface DefragmentResponse {
  header: ResponseHeader | undefined;
}

export interface MoveLeaderRequest {
  targetID: bigint;
}

export interface MoveLeaderResponse {
  header: ResponseHeader | undefined;
}

export interface AlarmRequest {
  action: number;
  memberID: bigint;
  alarm: number;
}

export interface AlarmMember {
  memberID: bigint;
  alarm: number;
}

export interface AlarmResponse {
  header: ResponseHeader | undefined;
  alarms: AlarmMember[];
}

export interface DowngradeRequest {
  action: number;
  version: string;
}

export interface DowngradeResponse {
  header: ResponseHeader | undefined;
  version: string;
}

export interface DowngradeVersionTestRequest {
  ver: string;
}

export interface StatusRequest {
}

export interface StatusResponse {
  header: ResponseHeader | undefined;
  version: string;
  dbSize: bigint;
  leader: bigint;
  raftIndex: bigint;
  raftTerm: bigint;
  raftAppliedIndex: bigint;
  errors: string[];
  dbSizeInUse: bigint;
  isLearner: boolean;
  storageVersion: string;
  dbSizeQuota: bigint;
  downgradeInfo: DowngradeInfo | undefined;
}

export interface DowngradeInfo {
  enabled: boolean;
  targetVersion: string;
}

export interface AuthEnableRequest {
}

export interface AuthDisableRequest {
}

export interface AuthStatusRequest {
}

export interface AuthenticateRequest {
  name: string;
  password: string;
}

export interface AuthUserAddRequest {
  name: string;
  password: string;
  options: UserAddOptions | undefined;
  hashedPassword: string;
}

export interface AuthUserGetRequest {
  name: string;
}

export interface AuthUserDeleteRequest {
  name: string;
}

export interface AuthUserChangePasswordRequest {
  name: string;
  password: string;
  hashedPassword: string;
}

export interface AuthUserGrantRoleRequest {
  user: string;
  role: string;
}

export interface AuthUserRevokeRoleRequest {
  name: string;
  role: string;
}

export interface AuthRoleAddRequest {
  name: string;
}

export interface AuthRoleGetRequest {
  role: string;
}

export interface AuthUserListRequest {
}

export interface AuthRoleListRequest {
}

export interface AuthRoleDeleteRequest {
  role: string;
}

export interface AuthRoleGrantPermissionRequest {
  name: string;
  perm: Permission | undefined;
}

export interface AuthRoleRevokePermissionRequest {
  role: string;
  key: Uint8Array;
  range_end: Uint8Array;
}

export interface AuthEnableResponse {
  header: ResponseHeader | undefined;
}

export interface AuthDisableResponse {
  header: ResponseHeader | undefined;
}

export interface AuthStatusResponse {
  header: ResponseHeader | undefined;
  enabled: boolean;
  authRevision: bigint;
}

export interface AuthenticateResponse {
  header: ResponseHeader | undefined;
  token: string;
}

export interface AuthUserAddResponse {
  header: ResponseHeader | undefined;
}

export interface AuthUserGetResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

export interface AuthUserDeleteResponse {
  header: ResponseHeader | undefined;
}

export interface AuthUserChangePasswordResponse {
  header: ResponseHeader | undefined;
}

export interface AuthUserGrantRoleResponse {
  header: ResponseHeader | undefined;
}

export interface AuthUserRevokeRoleResponse {
  header: ResponseHeader | undefined;
}

export interface AuthRoleAddResponse {
  header: ResponseHeader | undefined;
}

export interface AuthRoleGetResponse {
  header: ResponseHeader | undefined;
  perm: Permission[];
}

export interface AuthRoleListResponse {
  header: ResponseHeader | undefined;
  roles: string[];
}

export interface AuthUserListResponse {
  header: ResponseHeader | undefined;
  users: string[];
}

export interface AuthRoleDeleteResponse {
  header: ResponseHeader | undefined;
}

export interface AuthRoleGrantPermissionResponse {
  header: ResponseHeader | undefined;
}

export interface AuthRoleRevokePermissionResponse {
  header: ResponseHeader | undefined;
}

export interface RangeStreamResponse {
  range_response: RangeResponse | undefined;
}

/** Kind, request and response of each method. */
export interface KV {
  range: ["unary", RangeRequest, RangeResponse];
  rangeStream: ["server_streaming", RangeRequest, RangeStreamResponse];
  put: ["unary", PutRequest, PutResponse];
  deleteRange: ["unary", DeleteRangeRequest, DeleteRangeResponse];
  txn: ["unary", TxnRequest, TxnResponse];
  compact: ["unary", CompactionRequest, CompactionResponse];
}

/** Kind, request and response of each method. */
export interface Watch {
  watch: ["bidi_streaming", WatchRequest, WatchResponse];
}

/** Kind, request and response of each method. */
export interface Lease {
  leaseGrant: ["unary", LeaseGrantRequest, LeaseGrantResponse];
  leaseRevoke: ["unary", LeaseRevokeRequest, LeaseRevokeResponse];
  leaseKeepAlive: ["bidi_streaming", LeaseKeepAliveRequest, LeaseKeepAliveResponse];
  leaseTimeToLive: ["unary", LeaseTimeToLiveRequest, LeaseTimeToLiveResponse];
  leaseLeases: ["unary", LeaseLeasesRequest, LeaseLeasesResponse];
}

/** Kind, request and response of each method. */
export interface Cluster {
  memberAdd: ["unary", MemberAddRequest, MemberAddResponse];
  memberRemove: ["unary", MemberRemoveRequest, MemberRemoveResponse];
  memberUpdate: ["unary", MemberUpdateRequest, MemberUpdateResponse];
  memberList: ["unary", MemberListRequest, MemberListResponse];
  memberPromote: ["unary", MemberPromoteRequest, MemberPromoteResponse];
}

/** Kind, request and response of each method. */
export interface Maintenance {
  alarm: ["unary", AlarmRequest, AlarmResponse];
  status: ["unary", StatusRequest, StatusResponse];
  defragment: ["unary", DefragmentRequest, DefragmentResponse];
  hash: ["unary", HashRequest, HashResponse];
  hashKV: ["unary", HashKVRequest, HashKVResponse];
  snapshot: ["server_streaming", SnapshotRequest, SnapshotResponse];
  moveLeader: ["unary", MoveLeaderRequest, MoveLeaderResponse];
  downgrade: ["unary", DowngradeRequest, DowngradeResponse];
}

/** Kind, request and response of each method. */
export interface Auth {
  authEnable: ["unary", AuthEnableRequest, AuthEnableResponse];
  authDisable: ["unary", AuthDisableRequest, AuthDisableResponse];
  authStatus: ["unary", AuthStatusRequest, AuthStatusResponse];
  authenticate: ["unary", AuthenticateRequest, AuthenticateResponse];
  userAdd: ["unary", AuthUserAddRequest, AuthUserAddResponse];
  userGet: ["unary", AuthUserGetRequest, AuthUserGetResponse];
  userList: ["unary", AuthUserListRequest, AuthUserListResponse];
  userDelete: ["unary", AuthUserDeleteRequest, AuthUserDeleteResponse];
  userChangePassword: ["unary", AuthUserChangePasswordRequest, AuthUserChangePasswordResponse];
  userGrantRole: ["unary", AuthUserGrantRoleRequest, AuthUserGrantRoleResponse];
  userRevokeRole: ["unary", AuthUserRevokeRoleRequest, AuthUserRevokeRoleResponse];
  roleAdd: ["unary", AuthRoleAddRequest, AuthRoleAddResponse];
  roleGet: ["unary", AuthRoleGetRequest, AuthRoleGetResponse];
  roleList: ["unary", AuthRoleListRequest, AuthRoleListResponse];
  roleDelete: ["unary", AuthRoleDeleteRequest, AuthRoleDeleteResponse];
  roleGrantPermission: ["unary", AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionResponse];
  roleRevokePermission: ["unary", AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionResponse];
}
