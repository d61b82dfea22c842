import { nameFootprint } from "../../auth/footprint.ts";
import { addUser } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserAdd = authChange({
  field: 1100,
  name: "authUserAdd",
  schema: "AuthUserAddRequest",
  secretFields: ["password"],
  authorize: rootOnly,
  addedMemory: ({ name, hashedPassword }, auth) =>
    auth.user(name) ? 0 : nameFootprint(name) + hashedPassword.length,
  change: (state, { name, hashedPassword, options }) =>
    addUser(state, { name, hashedPassword, noPassword: options?.noPassword ?? false }),
  logMessage: "added a user",
  fields: ({ name }) => ({ "user-name": name }),
});
