/** Registry of the replicated request kinds, keyed by the field names of etcd's InternalRaftRequest. */
import { errors } from "../../codec/errors/table.ts";
import type { InternalRaftRequest } from "../../codec/gen/etcdserverpb/raft_internal_pb.ts";
import { alarm } from "./alarm/alarm.ts";
import { authenticate } from "./auth/authenticate.ts";
import { authDisable } from "./auth/disable.ts";
import { authEnable } from "./auth/enable.ts";
import { authRoleAdd } from "./auth/role-add.ts";
import { authRoleDelete } from "./auth/role-delete.ts";
import { authRoleGet } from "./auth/role-get.ts";
import { authRoleGrantPermission } from "./auth/role-grant-permission.ts";
import { authRoleList } from "./auth/role-list.ts";
import { authRoleRevokePermission } from "./auth/role-revoke-permission.ts";
import { authStatus } from "./auth/status.ts";
import { trustKinds } from "./auth/trust.ts";
import { authUserAdd } from "./auth/user-add.ts";
import { authUserChangePassword } from "./auth/user-change-password.ts";
import { authUserDelete } from "./auth/user-delete.ts";
import { authUserGet } from "./auth/user-get.ts";
import { authUserGrantRole } from "./auth/user-grant-role.ts";
import { authUserList } from "./auth/user-list.ts";
import { authUserRevokeRole } from "./auth/user-revoke-role.ts";
import { preauthorized } from "./authorize.ts";
import { downgradeInfoSet } from "./cluster/downgrade-info-set.ts";
import { downgradeVersionTest } from "./cluster/downgrade-version-test.ts";
import { clusterMemberAttrSet } from "./cluster/member-attr-set.ts";
import { clusterVersionSet } from "./cluster/version-set.ts";
import { describesNothing } from "./describe.ts";
import { compaction } from "./kv/compaction.ts";
import { deleteRange } from "./kv/delete-range.ts";
import { put } from "./kv/put.ts";
import { range } from "./kv/range.ts";
import { jumpKinds } from "./kv/revision-jump.ts";
import { txn } from "./kv/txn.ts";
import { leaseCheckpoint } from "./lease/lease-checkpoint.ts";
import { leaseGrant } from "./lease/lease-grant.ts";
import { leaseRevoke } from "./lease/lease-revoke.ts";
import { addsNothing, type RequestKind, untraced } from "./request-kind.ts";

type RequestName = Exclude<keyof InternalRaftRequest, "ID" | "header" | `$${string}`>;

/** The mapped type makes it a compile error to omit a request that the .proto file defines. */
export const requestKinds: { readonly [Name in RequestName]: RequestKind<unknown, unknown> } = {
  range,
  put,
  deleteRange,
  txn,
  compaction,
  leaseGrant,
  leaseRevoke,
  alarm,
  leaseCheckpoint,
  authEnable,
  authDisable,
  authenticate,
  authStatus,
  authUserAdd,
  authUserDelete,
  authUserGet,
  authUserChangePassword,
  authUserGrantRole,
  authUserRevokeRole,
  authUserList,
  authRoleList,
  authRoleAdd,
  authRoleDelete,
  authRoleGet,
  authRoleGrantPermission,
  authRoleRevokePermission,
  clusterVersionSet,
  clusterMemberAttrSet,
  downgradeInfoSet,
  downgradeVersionTest,
};

/**
 * Requests that etcd does not have. They occur only in a shared log or with a cluster secret, where no member
 * is etcd.
 */
const extensionKinds: readonly RequestKind<unknown, unknown>[] = [...jumpKinds, ...trustKinds];

const byField: ReadonlyMap<number, RequestKind<unknown, unknown>> = new Map(
  [...Object.values(requestKinds), ...extensionKinds].map((kind) => [kind.field, kind]),
);

/**
 * Returns the kind for an InternalRaftRequest field number. A field from a newer version gets a kind that
 * rejects the request.
 */
export const kindOf = (field: number): RequestKind<unknown, unknown> =>
  byField.get(field) ?? unknownKind(field);

const unknownKind = (field: number): RequestKind<undefined, never> => ({
  field,
  name: "unknown",
  decode: () => undefined,
  touchesData: false,
  audit: undefined,
  addedBytes: addsNothing,
  authorize: preauthorized,
  apply({ logger }, _request, { index }) {
    logger.warn("ignored a request that this version does not know", { field, index });
    throw errors.notCapable();
  },
  describe: describesNothing,
  ...untraced,
});
