/** Auth.UserRevokeRole. */

import { AuthUserRevokeRoleResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserRevokeRole } from "../../requests/auth/user-revoke-role.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const userRevokeRoleMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserRevokeRole",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authUserRevokeRole, AuthUserRevokeRoleResponseSchema),
};
