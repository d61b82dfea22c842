import { rootOnly } from "../authorize.ts";
import { authRead } from "./auth-kinds.ts";

export const authRoleList = authRead({
  field: 1107,
  name: "authRoleList",
  schema: "AuthRoleListRequest",
  authorize: rootOnly,
  read: (state) => state.roleNames(),
});
