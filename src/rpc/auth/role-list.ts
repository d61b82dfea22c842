/** Auth.RoleList. */

import { AuthRoleListResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authRoleList } from "../../requests/auth/role-list.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const roleListMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleList",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authRoleList, AuthRoleListResponseSchema, (roles) => ({ roles })),
};
