/** Auth.UserDelete. */

import { AuthUserDeleteResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserDelete } from "../../requests/auth/user-delete.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const userDeleteMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserDelete",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authUserDelete, AuthUserDeleteResponseSchema),
};
