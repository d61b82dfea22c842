/** Auth.UserChangePassword. Only the password hash is replicated, never the password. */

import {
  AuthUserChangePasswordRequestSchema,
  AuthUserChangePasswordResponseSchema,
} from "../../gen/tables/etcdserverpb/rpc.ts";
import { authUserChangePassword } from "../../requests/auth/user-change-password.ts";
import { proposalOf } from "../../requests/message-kind.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { proposedFor } from "../caller.ts";
import { unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";
import { hashPasswordAsAdmin } from "./hash-password.ts";

export const userChangePasswordMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserChangePassword",
  access: "at apply",
  learnerServes: "none",
  handler: userChangePasswordHandler,
};

function userChangePasswordHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages(
    AuthUserChangePasswordRequestSchema,
    AuthUserChangePasswordResponseSchema,
    async ({ name, password, hashedPassword: given }, call) => {
      const hashedPassword = password === "" ? given : await hashPasswordAsAdmin(server, call, password);
      await proposedFor(server, call, proposalOf(authUserChangePassword, { name, hashedPassword }));
      return { header: responseHeader(server) };
    },
  );
}
