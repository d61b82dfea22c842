import { checkAdmin } from "../../auth/permission.ts";
import { userOf } from "../../auth/users.ts";
import { authRead } from "./auth-kinds.ts";

export const authUserGet = authRead({
  field: 1102,
  name: "authUserGet",
  schema: "AuthUserGetRequest",
  authorize({ auth }, { name }, caller) {
    if (name !== (caller?.username ?? "")) checkAdmin(auth.state, caller);
    return undefined;
  },
  read: (state, { name }) => userOf(state, name).roles,
});
