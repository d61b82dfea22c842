/** Auth.RoleDelete. */

import { AuthRoleDeleteResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authRoleDelete } from "../../requests/auth/role-delete.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const roleDeleteMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleDelete",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authRoleDelete, AuthRoleDeleteResponseSchema),
};
