/** Auth.AuthEnable. */

import { AuthEnableResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authEnable } from "../../requests/auth/enable.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const authEnableMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/AuthEnable",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authEnable, AuthEnableResponseSchema),
};
