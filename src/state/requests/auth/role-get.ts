import { checkAdmin, hasRole } from "../../auth/permission.ts";
import { permissionsOf } from "../../auth/roles.ts";
import { authRead } from "./auth-kinds.ts";

export const authRoleGet = authRead({
  field: 1202,
  name: "authRoleGet",
  schema: "AuthRoleGetRequest",
  authorize({ auth }, { role }, caller) {
    if (!hasRole(auth.state, caller?.username ?? "", role)) checkAdmin(auth.state, caller);
    return undefined;
  },
  read: (state, { role }) => permissionsOf(state, role),
});
