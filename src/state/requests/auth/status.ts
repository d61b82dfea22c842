import { allowAnyone } from "../authorize.ts";
import { authRead } from "./auth-kinds.ts";

export const authStatus = authRead({
  field: 1013,
  name: "authStatus",
  schema: "AuthStatusRequest",
  // Open to everyone, because a client must be able to find out whether it has to authenticate.
  authorize: allowAnyone,
  read: ({ enabled, revision }) => ({ enabled, revision }),
});
