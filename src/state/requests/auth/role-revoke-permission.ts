import { revokePermission } from "../../auth/roles.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authRoleRevokePermission = authChange({
  field: 1204,
  name: "authRoleRevokePermission",
  schema: "AuthRoleRevokePermissionRequest",
  authorize: rootOnly,
  change: (state, { role, key, rangeEnd }) => revokePermission(state, role, { key, rangeEnd }),
  logMessage: "revoked a permission on range",
  fields: ({ role }) => ({ "role-name": role }),
});
