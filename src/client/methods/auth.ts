/** The methods of the Auth service. */
import { Auth } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const {
  authEnable,
  authDisable,
  authStatus,
  authenticate,
  userAdd,
  userGet,
  userList,
  userDelete,
  userChangePassword,
  userGrantRole,
  userRevokeRole,
  roleAdd,
  roleGet,
  roleList,
  roleDelete,
  roleGrantPermission,
  roleRevokePermission,
} = clientMethods(Auth, ["authenticate", "userGet", "userList", "roleGet", "roleList"]);
