import { permissionFootprint } from "../../auth/footprint.ts";
import { grantPermission, replacesPermission } from "../../auth/roles.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authRoleGrantPermission = authChange({
  field: 1203,
  name: "authRoleGrantPermission",
  schema: "AuthRoleGrantPermissionRequest",
  authorize: rootOnly,
  addedMemory: ({ name, perm }, auth) =>
    perm && !replacesPermission(auth, name, perm) ? permissionFootprint(perm) : 0,
  change: (state, { name, perm }) =>
    grantPermission(state, name, perm && { type: perm.permType, key: perm.key, rangeEnd: perm.rangeEnd }),
  logMessage: "granted/updated a permission to a user",
  fields: ({ name }) => ({ "role-name": name }),
});
