import { grantedRoleFootprint } from "../../auth/footprint.ts";
import { grantRole } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserGrantRole = authChange({
  field: 1104,
  name: "authUserGrantRole",
  schema: "AuthUserGrantRoleRequest",
  authorize: rootOnly,
  addedMemory: ({ user, role }, auth) =>
    auth.user(user)?.roles.includes(role) ? 0 : grantedRoleFootprint(role),
  change: (state, { user, role }) => grantRole(state, user, role),
  logMessage: "granted a role to a user",
  fields: ({ user, role }) => ({ "user-name": user, "role-name": role }),
});
