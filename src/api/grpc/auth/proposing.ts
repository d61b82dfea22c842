/** The Auth methods that propose the client's request unchanged. */

import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import type { MessageInit, MessageName } from "../../../codec/messages.ts";
import { isAuthChange } from "../../../state/requests/auth/auth-kinds.ts";
import { authDisable } from "../../../state/requests/auth/disable.ts";
import { authEnable } from "../../../state/requests/auth/enable.ts";
import { authRoleDelete } from "../../../state/requests/auth/role-delete.ts";
import { authRoleGet } from "../../../state/requests/auth/role-get.ts";
import { authRoleGrantPermission } from "../../../state/requests/auth/role-grant-permission.ts";
import { authRoleList } from "../../../state/requests/auth/role-list.ts";
import { authRoleRevokePermission } from "../../../state/requests/auth/role-revoke-permission.ts";
import { authStatus } from "../../../state/requests/auth/status.ts";
import { authUserDelete } from "../../../state/requests/auth/user-delete.ts";
import { authUserGet } from "../../../state/requests/auth/user-get.ts";
import { authUserGrantRole } from "../../../state/requests/auth/user-grant-role.ts";
import { authUserList } from "../../../state/requests/auth/user-list.ts";
import { authUserRevokeRole } from "../../../state/requests/auth/user-revoke-role.ts";
import type { MessageKind } from "../../../state/requests/message-kind.ts";
import { asCaller, proposedFor } from "../caller.ts";
import { linearized, responseHeader, statusOf, unary, unaryMessages } from "../handler.ts";
import { unaryList } from "../lists.ts";
import type { RpcMethod } from "../method.ts";

const statusFields = ({ enabled, revision }: { enabled: boolean; revision: number }) => ({
  enabled,
  authRevision: BigInt(revision),
});
const statusMethod = proposingMethod("AuthStatus", authStatus, "AuthStatusResponse", statusFields);

/**
 * etcd proposes this request. While authentication is enabled it is a read here, so that no anonymous caller
 * writes to the log.
 */
const statusHandler: RpcMethod["handler"] = (server, dependencies) => {
  const proposing = statusMethod.handler(server, dependencies);
  const reading = unaryMessages(authStatus.schema, "AuthStatusResponse", async (_, call) => {
    await asCaller(server, call, () => linearized(server));
    return { header: responseHeader(server), ...statusFields(server.auth.state) };
  });

  return unary((call, message) => {
    const handler = server.auth.enabled ? reading : proposing;
    return handler.onRequest(call, message);
  });
};

const disableMethod = proposingMethod("AuthDisable", authDisable, "AuthDisableResponse");

const disableHandler: RpcMethod["handler"] = (server, dependencies) => {
  if (!server.auth.isMandatory) return disableMethod.handler(server, dependencies);
  const text =
    "etclite: authentication cannot be disabled with --cluster-secret-file; to act as root without its password, use `etclite ctl cert issue root`";
  return unary((call) => call.fail(new EtcdError(GrpcCode.failedPrecondition, text)));
};

export const proposingMethods: readonly RpcMethod[] = [
  proposingMethod("AuthEnable", authEnable, "AuthEnableResponse"),
  { ...disableMethod, handler: disableHandler },
  // Open to everyone, because a client must be able to find out whether it has to authenticate.
  { ...statusMethod, access: "anyone", handler: statusHandler },
  proposingMethod("UserGet", authUserGet, "AuthUserGetResponse", (roles) => ({ roles })),
  proposingMethod("UserList", authUserList, "AuthUserListResponse", (users) => ({ users })),
  proposingMethod("UserDelete", authUserDelete, "AuthUserDeleteResponse"),
  proposingMethod("UserGrantRole", authUserGrantRole, "AuthUserGrantRoleResponse"),
  proposingMethod("UserRevokeRole", authUserRevokeRole, "AuthUserRevokeRoleResponse"),
  proposingMethod("RoleGet", authRoleGet, "AuthRoleGetResponse", (permissions) => ({
    perm: permissions.map(({ type, key, rangeEnd }) => ({ permType: type, key, rangeEnd })),
  })),
  proposingMethod("RoleList", authRoleList, "AuthRoleListResponse", (roles) => ({ roles })),
  proposingMethod("RoleDelete", authRoleDelete, "AuthRoleDeleteResponse"),
  proposingMethod("RoleGrantPermission", authRoleGrantPermission, "AuthRoleGrantPermissionResponse"),
  proposingMethod("RoleRevokePermission", authRoleRevokePermission, "AuthRoleRevokePermissionResponse"),
];

/** `toFields` converts the apply result to the response fields other than the header. */
function proposingMethod<Input extends MessageName, Output extends MessageName, Result>(
  name: string,
  kind: MessageKind<Input, Result>,
  output: Output,
  toFields: (result: Result) => object = () => ({}),
): RpcMethod {
  return {
    path: `/etcdserverpb.Auth/${name}`,
    access: "at apply",
    learnerServes: "none",
    needsLatestTrust: isAuthChange(kind),
    handler: (server) =>
      unaryList(server, kind.schema, output, async (request, call, bytes) => {
        const result = await proposedFor(server, call, { kind, request, bytes }).catch((error: unknown) => {
          // In etcd, a caller without an identity may look itself up, as the user "".
          const isOwnName = name === "UserGet" && (request as { name?: string }).name === "";
          if (isOwnName && statusOf(error).reason === "userEmpty") throw errors.userNotFound();
          throw error;
        });

        // Every Auth response has the header as field 1, which the types cannot express.
        return { header: responseHeader(server), ...toFields(result) } as unknown as MessageInit<Output>;
      }),
  };
}
