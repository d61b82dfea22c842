/** Auth.UserGet. */

import { AuthUserGetResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserGet } from "../../requests/auth/user-get.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const userGetMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserGet",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authUserGet, AuthUserGetResponseSchema, (roles) => ({ roles })),
};
