/** Auth.UserGrantRole. */

import { AuthUserGrantRoleResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserGrantRole } from "../../requests/auth/user-grant-role.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const userGrantRoleMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserGrantRole",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authUserGrantRole, AuthUserGrantRoleResponseSchema),
};
