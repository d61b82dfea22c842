/** Auth.RoleRevokePermission. */

import { AuthRoleRevokePermissionResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authRoleRevokePermission } from "../../requests/auth/role-revoke-permission.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const roleRevokePermissionMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleRevokePermission",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authRoleRevokePermission, AuthRoleRevokePermissionResponseSchema),
};
