import { revokeRole } from "../../auth/users.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserRevokeRole = authChange({
  field: 1105,
  name: "authUserRevokeRole",
  schema: "AuthUserRevokeRoleRequest",
  authorize: rootOnly,
  change: (state, { name, role }) => revokeRole(state, name, role),
  logMessage: "revoked a role from a user",
  fields: ({ name, role }) => ({ "user-name": name, "role-name": role }),
});
