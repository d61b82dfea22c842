/** Auth.RoleGet. */

import type { KeyPermission } from "../../codec/auth-row.ts";
import { AuthRoleGetResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authRoleGet } from "../../requests/auth/role-get.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const roleGetMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleGet",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authRoleGet, AuthRoleGetResponseSchema, (permissions) => ({
    perm: permissions.map(toPermission),
  })),
};

const toPermission = ({ type, key, rangeEnd }: KeyPermission) => ({ permType: type, key, rangeEnd });
