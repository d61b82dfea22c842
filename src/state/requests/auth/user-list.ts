import { rootOnly } from "../authorize.ts";
import { authRead } from "./auth-kinds.ts";

export const authUserList = authRead({
  field: 1106,
  name: "authUserList",
  schema: "AuthUserListRequest",
  authorize: rootOnly,
  read: (state) => state.userNames(),
});
