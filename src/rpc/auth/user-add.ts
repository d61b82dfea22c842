/** Auth.UserAdd. Only the password hash is replicated, never the password. */

import { AuthUserAddRequestSchema, AuthUserAddResponseSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserAdd } from "../../requests/auth/user-add.ts";
import { proposalOf } from "../../requests/message-kind.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { proposedFor } from "../caller.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";
import { checkName } from "./check-name.ts";
import { hashPasswordAsAdmin } from "./hash-password.ts";

export const userAddMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserAdd",
  access: "at apply",
  learnerServes: "none",
  handler: userAddHandler,
};

function userAddHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages(AuthUserAddRequestSchema, AuthUserAddResponseSchema, async (request, call) => {
    const { name, password, options } = request;
    checkName("user", name);
    // As in etcd, a hash supplied by the client is ignored.
    const hashedPassword = options?.noPassword ? "" : await hashPasswordAsAdmin(server, call, password);
    await proposedFor(server, call, proposalOf(authUserAdd, { name, options, hashedPassword }));
    return { header: responseHeader(server) };
  });
}
