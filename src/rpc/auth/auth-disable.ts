/** Auth.AuthDisable. */

import { AuthDisableResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authDisable } from "../../requests/auth/disable.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const authDisableMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/AuthDisable",
  access: "at apply",
  learnerServes: "none",
  handler: proposingHandler(authDisable, AuthDisableResponseSchema),
};
