/**
 * Maps the results of user and role commands to their message types, for the formats that print raw
 * responses.
 */
import type { PlainTable } from "../../codec/message-table.ts";
import * as tables from "../../gen/tables/etcdserverpb/rpc.ts";
import type { Output, Printer } from "./results.ts";

export interface ResponseFormat {
  plain<T>(type: PlainTable<T>): (value: T) => Output;
  /** For results that wrap the response together with request details. */
  wrapped<T>(type: PlainTable<T>): (result: { readonly response: T }) => Output;
}

export function authResponses({ plain, wrapped }: ResponseFormat): Printer {
  return {
    roleAdd: wrapped(tables.AuthRoleAddResponseSchema),
    roleGet: wrapped(tables.AuthRoleGetResponseSchema),
    roleDelete: wrapped(tables.AuthRoleDeleteResponseSchema),
    roleList: plain(tables.AuthRoleListResponseSchema),
    roleGrant: wrapped(tables.AuthRoleGrantPermissionResponseSchema),
    roleRevoke: wrapped(tables.AuthRoleRevokePermissionResponseSchema),
    userAdd: wrapped(tables.AuthUserAddResponseSchema),
    userGet: wrapped(tables.AuthUserGetResponseSchema),
    userList: plain(tables.AuthUserListResponseSchema),
    userPassword: plain(tables.AuthUserChangePasswordResponseSchema),
    userGrant: wrapped(tables.AuthUserGrantRoleResponseSchema),
    userRevoke: wrapped(tables.AuthUserRevokeRoleResponseSchema),
    userDelete: wrapped(tables.AuthUserDeleteResponseSchema),
    authStatus: plain(tables.AuthStatusResponseSchema),
  };
}
