import { deleteUser } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserDelete = authChange({
  field: 1101,
  name: "authUserDelete",
  schema: "AuthUserDeleteRequest",
  authorize: rootOnly,
  change: (state, { name }) => deleteUser(state, name),
  onChanged: ({ tokens }, { name }) => tokens.invalidateUser(name),
  logMessage: "deleted a user",
  fields: ({ name }) => ({ "user-name": name }),
});
