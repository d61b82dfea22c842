import { deleteUser } from "../../auth/users.ts";
import { AuthUserDeleteRequestSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authUserDelete = authChange({
  field: 1101,
  name: "authUserDelete",
  schema: AuthUserDeleteRequestSchema,
  authorize: rootOnly,
  change: (state, { name }) => deleteUser(state, name),
  onChanged: ({ tokens }, { name }) => tokens.invalidateUser(name),
  logMessage: "deleted a user",
  fields: ({ name }) => ({ "user-name": name }),
});
