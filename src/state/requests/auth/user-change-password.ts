import { changePassword } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

/** The length of a bcrypt hash in base64. A client can send a "hash" of any length. */
const hashLengthMax = 80;

export const authUserChangePassword = authChange({
  field: 1103,
  name: "authUserChangePassword",
  schema: "AuthUserChangePasswordRequest",
  secretFields: ["password"],
  authorize: rootOnly,
  addedMemory: ({ hashedPassword }) => (hashedPassword.length > hashLengthMax ? hashedPassword.length : 0),
  change: (state, { name, hashedPassword }) => changePassword(state, name, hashedPassword),
  onChanged: ({ tokens }, { name }) => tokens.invalidateUser(name),
  logMessage: "changed a password of a user",
  fields: ({ name }) => ({ "user-name": name }),
});
