import { deleteRole } from "../../auth/roles.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authRoleDelete = authChange({
  field: 1201,
  name: "authRoleDelete",
  schema: "AuthRoleDeleteRequest",
  authorize: rootOnly,
  change: (state, { role }) => deleteRole(state, role),
  logMessage: "deleted a role",
  fields: ({ role }) => ({ "role-name": role }),
});
