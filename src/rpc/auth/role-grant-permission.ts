/** Auth.RoleGrantPermission. */

import { AuthRoleGrantPermissionResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authRoleGrantPermission } from "../../requests/auth/role-grant-permission.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const roleGrantPermissionMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleGrantPermission",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authRoleGrantPermission, AuthRoleGrantPermissionResponseSchema),
};
