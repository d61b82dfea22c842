// Written by scripts/message-tables.ts from etcdserverpb/raft_internal.proto: `npm run gen`.

import type { AlarmRequest, AuthDisableRequest, AuthEnableRequest, AuthRoleAddRequest, AuthRoleDeleteRequest, AuthRoleGetRequest, AuthRoleGrantPermissionRequest, AuthRoleListRequest, AuthRoleRevokePermissionRequest, AuthStatusRequest, AuthUserAddRequest, AuthUserChangePasswordRequest, AuthUserDeleteRequest, AuthUserGetRequest, AuthUserGrantRoleRequest, AuthUserListRequest, AuthUserRevokeRoleRequest, CompactionRequest, DeleteRangeRequest, DowngradeVersionTestRequest, LeaseCheckpointRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, TxnRequest } from "../etcdserverpb/rpc.ts";
import type { ClusterMemberAttrSetRequest, ClusterVersionSetRequest, DowngradeInfoSetRequest } from "../membershippb/membership.ts";

export interface RequestHeader {
  ID: bigint;
  username: string;
  auth_revision: bigint;
}

export interface InternalRaftRequest {
  header: RequestHeader | undefined;
  ID: bigint;
  range: RangeRequest | undefined;
  put: PutRequest | undefined;
  delete_range: DeleteRangeRequest | undefined;
  txn: TxnRequest | undefined;
  compaction: CompactionRequest | undefined;
  lease_grant: LeaseGrantRequest | undefined;
  lease_revoke: LeaseRevokeRequest | undefined;
  alarm: AlarmRequest | undefined;
  lease_checkpoint: LeaseCheckpointRequest | undefined;
  auth_enable: AuthEnableRequest | undefined;
  auth_disable: AuthDisableRequest | undefined;
  auth_status: AuthStatusRequest | undefined;
  authenticate: InternalAuthenticateRequest | undefined;
  auth_user_add: AuthUserAddRequest | undefined;
  auth_user_delete: AuthUserDeleteRequest | undefined;
  auth_user_get: AuthUserGetRequest | undefined;
  auth_user_change_password: AuthUserChangePasswordRequest | undefined;
  auth_user_grant_role: AuthUserGrantRoleRequest | undefined;
  auth_user_revoke_role: AuthUserRevokeRoleRequest | undefined;
  auth_user_list: AuthUserListRequest | undefined;
  auth_role_list: AuthRoleListRequest | undefined;
  auth_role_add: AuthRoleAddRequest | undefined;
  auth_role_delete: AuthRoleDeleteRequest | undefined;
  auth_role_get: AuthRoleGetRequest | undefined;
  auth_role_grant_permission: AuthRoleGrantPermissionRequest | undefined;
  auth_role_revoke_permission: AuthRoleRevokePermissionRequest | undefined;
  cluster_version_set: ClusterVersionSetRequest | undefined;
  cluster_member_attr_set: ClusterMemberAttrSetRequest | undefined;
  downgrade_info_set: DowngradeInfoSetRequest | undefined;
  downgrade_version_test: DowngradeVersionTestRequest | undefined;
}

export interface EmptyResponse {
}

export interface InternalAuthenticateRequest {
  name: string;
  password: string;
  simple_token: string;
}
