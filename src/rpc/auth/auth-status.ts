/**
 * Auth.AuthStatus. Open to everyone, because a client must be able to find out whether it has to
 * authenticate.
 */

import { AuthStatusResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authStatus } from "../../requests/auth/status.ts";
import type { RpcMethod } from "../method.ts";
import { throughLog } from "./through-log.ts";

export const authStatusMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/AuthStatus",
  access: "anyone",
  learnerServes: "none",
  handler: throughLog(authStatus, AuthStatusResponseSchema, ({ enabled, revision }) => ({
    enabled,
    authRevision: BigInt(revision),
  })),
};
