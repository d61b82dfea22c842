// Written by scripts/message-tables.ts from etcdserverpb/raft_internal.proto: `npm run gen`.

import type { MessageTable } from "../../../codec/message-table.ts";
import type * as pb from "../../etcdserverpb/raft_internal_pb.ts";
import { type RangeRequest, RangeRequestSchema, type PutRequest, PutRequestSchema, type DeleteRangeRequest, DeleteRangeRequestSchema, type TxnRequest, TxnRequestSchema, type CompactionRequest, CompactionRequestSchema, type LeaseGrantRequest, LeaseGrantRequestSchema, type LeaseRevokeRequest, LeaseRevokeRequestSchema, type AlarmRequest, AlarmRequestSchema, type LeaseCheckpointRequest, LeaseCheckpointRequestSchema, type AuthEnableRequest, AuthEnableRequestSchema, type AuthDisableRequest, AuthDisableRequestSchema, type AuthStatusRequest, AuthStatusRequestSchema, type AuthUserAddRequest, AuthUserAddRequestSchema, type AuthUserDeleteRequest, AuthUserDeleteRequestSchema, type AuthUserGetRequest, AuthUserGetRequestSchema, type AuthUserChangePasswordRequest, AuthUserChangePasswordRequestSchema, type AuthUserGrantRoleRequest, AuthUserGrantRoleRequestSchema, type AuthUserRevokeRoleRequest, AuthUserRevokeRoleRequestSchema, type AuthUserListRequest, AuthUserListRequestSchema, type AuthRoleListRequest, AuthRoleListRequestSchema, type AuthRoleAddRequest, AuthRoleAddRequestSchema, type AuthRoleDeleteRequest, AuthRoleDeleteRequestSchema, type AuthRoleGetRequest, AuthRoleGetRequestSchema, type AuthRoleGrantPermissionRequest, AuthRoleGrantPermissionRequestSchema, type AuthRoleRevokePermissionRequest, AuthRoleRevokePermissionRequestSchema, type DowngradeVersionTestRequest, DowngradeVersionTestRequestSchema } from "../etcdserverpb/rpc.ts";
import { type ClusterVersionSetRequest, ClusterVersionSetRequestSchema, type ClusterMemberAttrSetRequest, ClusterMemberAttrSetRequestSchema, type DowngradeInfoSetRequest, DowngradeInfoSetRequestSchema } from "../membershippb/membership.ts";

export interface RequestHeader {
  ID: bigint;
  username: string;
  auth_revision: bigint;
}

/** @internal */ export const RequestHeaderSchema: MessageTable<typeof pb.RequestHeaderSchema, RequestHeader> = {
  kind: "message",
  typeName: "etcdserverpb.RequestHeader",
  rows: () => [
    [1, "ID", "uint64"],
    [2, "username", "string"],
    [3, "auth_revision", "uint64"],
  ],
};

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

/** @internal */ export const InternalRaftRequestSchema: MessageTable<typeof pb.InternalRaftRequestSchema, InternalRaftRequest> = {
  kind: "message",
  typeName: "etcdserverpb.InternalRaftRequest",
  rows: () => [
    [1, "ID", "uint64"],
    [3, "range", RangeRequestSchema],
    [4, "put", PutRequestSchema],
    [5, "delete_range", DeleteRangeRequestSchema],
    [6, "txn", TxnRequestSchema],
    [7, "compaction", CompactionRequestSchema],
    [8, "lease_grant", LeaseGrantRequestSchema],
    [9, "lease_revoke", LeaseRevokeRequestSchema],
    [10, "alarm", AlarmRequestSchema],
    [11, "lease_checkpoint", LeaseCheckpointRequestSchema],
    [100, "header", RequestHeaderSchema],
    [1000, "auth_enable", AuthEnableRequestSchema],
    [1011, "auth_disable", AuthDisableRequestSchema],
    [1012, "authenticate", InternalAuthenticateRequestSchema],
    [1013, "auth_status", AuthStatusRequestSchema],
    [1100, "auth_user_add", AuthUserAddRequestSchema],
    [1101, "auth_user_delete", AuthUserDeleteRequestSchema],
    [1102, "auth_user_get", AuthUserGetRequestSchema],
    [1103, "auth_user_change_password", AuthUserChangePasswordRequestSchema],
    [1104, "auth_user_grant_role", AuthUserGrantRoleRequestSchema],
    [1105, "auth_user_revoke_role", AuthUserRevokeRoleRequestSchema],
    [1106, "auth_user_list", AuthUserListRequestSchema],
    [1107, "auth_role_list", AuthRoleListRequestSchema],
    [1200, "auth_role_add", AuthRoleAddRequestSchema],
    [1201, "auth_role_delete", AuthRoleDeleteRequestSchema],
    [1202, "auth_role_get", AuthRoleGetRequestSchema],
    [1203, "auth_role_grant_permission", AuthRoleGrantPermissionRequestSchema],
    [1204, "auth_role_revoke_permission", AuthRoleRevokePermissionRequestSchema],
    [1300, "cluster_version_set", ClusterVersionSetRequestSchema],
    [1301, "cluster_member_attr_set", ClusterMemberAttrSetRequestSchema],
    [1302, "downgrade_info_set", DowngradeInfoSetRequestSchema],
    [9900, "downgrade_version_test", DowngradeVersionTestRequestSchema],
  ],
};

export interface EmptyResponse {
}

/** @internal */ export const EmptyResponseSchema: MessageTable<typeof pb.EmptyResponseSchema, EmptyResponse> = {
  kind: "message",
  typeName: "etcdserverpb.EmptyResponse",
  rows: () => [],
};

export interface InternalAuthenticateRequest {
  name: string;
  password: string;
  simple_token: string;
}

/** @internal */ export const InternalAuthenticateRequestSchema: MessageTable<typeof pb.InternalAuthenticateRequestSchema, InternalAuthenticateRequest> = {
  kind: "message",
  typeName: "etcdserverpb.InternalAuthenticateRequest",
  rows: () => [
    [1, "name", "string"],
    [2, "password", "string"],
    [3, "simple_token", "string"],
  ],
};
