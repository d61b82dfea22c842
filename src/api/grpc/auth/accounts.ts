/**
 * The Auth methods that validate a name or hash a password before proposing. Passwords are never replicated.
 */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { checkAdmin } from "../../../state/auth/permission.ts";
import { authRoleAdd } from "../../../state/requests/auth/role-add.ts";
import { authUserAdd } from "../../../state/requests/auth/user-add.ts";
import { authUserChangePassword } from "../../../state/requests/auth/user-change-password.ts";
import { proposalOf } from "../../../state/requests/message-kind.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { asCaller, passwordJobContext, proposedFor } from "../caller.ts";
import { linearized, responseHeader, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

/** etcd uses the name as a bbolt key, and this is bbolt's maximum key size. */
const nameBytesMax = 32_768;

/** @throws EtcdError if the user or role name is too long for an etcd member of the same cluster to store. */
export function checkName(what: "user" | "role", name: string, bytesMax = nameBytesMax): void {
  const { length } = encodeUtf8(name);
  if (length <= bytesMax) return;
  const message = `etcdserver: ${what} name is too long: ${length} bytes, the maximum is ${bytesMax}`;
  throw new EtcdError(GrpcCode.invalidArgument, message);
}

/**
 * Returns the base64-encoded password hash. Hashing is expensive, so the caller's permission is checked
 * first.
 */
async function hashPasswordAsAdmin(server: ServerView, call: GrpcCall, password: string): Promise<string> {
  if (server.auth.enabled) {
    await linearized(server);
    await asCaller(server, call, async (caller) => checkAdmin(server.auth.state, caller));
  }
  return btoa(await server.auth.hasher.hash(password, passwordJobContext(call)));
}

/** Auth.UserAdd. Only the password hash is replicated, never the password. */
export const userAddMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserAdd",
  access: "at apply",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: userAddHandler,
};

function userAddHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages("AuthUserAddRequest", "AuthUserAddResponse", async (request, call) => {
    const { name, password, options } = request;
    checkName("user", name);
    // As in etcd, a hash supplied by the client is ignored.
    const hashedPassword = options?.noPassword ? "" : await hashPasswordAsAdmin(server, call, password);
    await proposedFor(server, call, proposalOf(authUserAdd, { name, options, hashedPassword }));
    return { header: responseHeader(server) };
  });
}

/** Auth.UserChangePassword. Only the password hash is replicated, never the password. */
export const userChangePasswordMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/UserChangePassword",
  access: "at apply",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: userChangePasswordHandler,
};

function userChangePasswordHandler(server: ServerView): SingleRequestHandler {
  return unaryMessages(
    "AuthUserChangePasswordRequest",
    "AuthUserChangePasswordResponse",
    async ({ name, password, hashedPassword: given }, call) => {
      const hashedPassword = password === "" ? given : await hashPasswordAsAdmin(server, call, password);
      await proposedFor(server, call, proposalOf(authUserChangePassword, { name, hashedPassword }));
      return { header: responseHeader(server) };
    },
  );
}

/** Auth.RoleAdd. */
export const roleAddMethod: RpcMethod = {
  path: "/etcdserverpb.Auth/RoleAdd",
  access: "at apply",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: (server) =>
    unaryMessages(authRoleAdd.schema, "AuthRoleAddResponse", async (request, call, bytes) => {
      checkName("role", request.name);
      await proposedFor(server, call, { kind: authRoleAdd, request, bytes });
      return { header: responseHeader(server) };
    }),
};
