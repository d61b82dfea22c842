/**
 * Maps the results of user and role commands to their message types, for the formats that print raw
 * responses.
 */
import type { PlainTable } from "../../codec/message-table.ts";
import * as tables from "../../gen/tables/etcdserverpb/rpc.ts";
import type { Output, Printer } from "./results.ts";

export interface AnswerFormat {
  plain<T>(type: PlainTable<T>): (value: T) => Output;
  /** For results that wrap the response together with request details. */
  answer<T>(type: PlainTable<T>): (result: { readonly response: T }) => Output;
}

export function authAnswers({ plain, answer }: AnswerFormat): Printer {
  return {
    roleAdd: answer(tables.AuthRoleAddResponseSchema),
    roleGet: answer(tables.AuthRoleGetResponseSchema),
    roleDelete: answer(tables.AuthRoleDeleteResponseSchema),
    roleList: plain(tables.AuthRoleListResponseSchema),
    roleGrant: answer(tables.AuthRoleGrantPermissionResponseSchema),
    roleRevoke: answer(tables.AuthRoleRevokePermissionResponseSchema),
    userAdd: answer(tables.AuthUserAddResponseSchema),
    userGet: answer(tables.AuthUserGetResponseSchema),
    userList: plain(tables.AuthUserListResponseSchema),
    userPassword: plain(tables.AuthUserChangePasswordResponseSchema),
    userGrant: answer(tables.AuthUserGrantRoleResponseSchema),
    userRevoke: answer(tables.AuthUserRevokeRoleResponseSchema),
    userDelete: answer(tables.AuthUserDeleteResponseSchema),
    authStatus: plain(tables.AuthStatusResponseSchema),
  };
}
