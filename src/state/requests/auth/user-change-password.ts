import { changePassword } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserChangePassword = authChange({
  field: 1103,
  name: "authUserChangePassword",
  schema: "AuthUserChangePasswordRequest",
  secretFields: ["password"],
  authorize: rootOnly,
  change: (state, { name, hashedPassword }) => changePassword(state, name, hashedPassword),
  onChanged: ({ tokens }, { name }) => tokens.invalidateUser(name),
  logMessage: "changed a password of a user",
  fields: ({ name }) => ({ "user-name": name }),
});
