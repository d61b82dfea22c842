/**
 * Maps the results of user and role commands to their message types, for the formats that print raw
 * responses.
 */

import type { PlainMessages } from "../../../codec/gen/plain.ts";
import type { PlainName } from "../../../codec/services.ts";
import type { Output, Printer } from "./results.ts";

export interface ResponseFormat {
  plain<Name extends PlainName>(type: Name): (value: PlainMessages[Name]) => Output;
  /** For results that wrap the response together with request details. */
  wrapped<Name extends PlainName>(type: Name): (result: { readonly response: PlainMessages[Name] }) => Output;
}

export function authResponses({ plain, wrapped }: ResponseFormat): Printer {
  return {
    roleAdd: wrapped("AuthRoleAddResponse"),
    roleGet: wrapped("AuthRoleGetResponse"),
    roleDelete: wrapped("AuthRoleDeleteResponse"),
    roleList: plain("AuthRoleListResponse"),
    roleGrant: wrapped("AuthRoleGrantPermissionResponse"),
    roleRevoke: wrapped("AuthRoleRevokePermissionResponse"),
    userAdd: wrapped("AuthUserAddResponse"),
    userGet: wrapped("AuthUserGetResponse"),
    userList: plain("AuthUserListResponse"),
    userPassword: plain("AuthUserChangePasswordResponse"),
    userGrant: wrapped("AuthUserGrantRoleResponse"),
    userRevoke: wrapped("AuthUserRevokeRoleResponse"),
    userDelete: wrapped("AuthUserDeleteResponse"),
    authStatus: plain("AuthStatusResponse"),
  };
}
