import { nameFootprint } from "../../auth/footprint.ts";
import { addRole } from "../../auth/roles.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authRoleAdd = authChange({
  field: 1200,
  name: "authRoleAdd",
  schema: "AuthRoleAddRequest",
  authorize: rootOnly,
  addedMemory: ({ name }, auth) => (auth.role(name) ? 0 : nameFootprint(name)),
  change: (state, { name }) => addRole(state, name),
  logMessage: "created a role",
  fields: ({ name }) => ({ "role-name": name }),
});
