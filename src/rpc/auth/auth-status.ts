/**
 * Auth.AuthStatus. Open to everyone, because a client must be able to find out whether it has to
 * authenticate.
 */

import { AuthStatusResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authStatus } from "../../requests/auth/status.ts";
import type { RpcMethod } from "../method.ts";
import { proposingHandler } from "./proposing-handler.ts";

export const authStatusMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/AuthStatus",
  access: "anyone",
  learnerServes: "none",
  handler: proposingHandler(authStatus, AuthStatusResponseSchema, ({ enabled, revision }) => ({
    enabled,
    authRevision: BigInt(revision),
  })),
};
