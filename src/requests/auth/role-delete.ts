import { deleteRole } from "../../auth/roles.ts";
import { AuthRoleDeleteRequestSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authRoleDelete = authChange({
  field: 1201,
  name: "authRoleDelete",
  schema: AuthRoleDeleteRequestSchema,
  authorize: rootOnly,
  change: (state, { role }) => deleteRole(state, role),
  logMessage: "deleted a role",
  fields: ({ role }) => ({ "role-name": role }),
});
