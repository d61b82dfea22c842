import { enableAuth } from "../../auth/switch.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authEnable = authChange({
  field: 1000,
  name: "authEnable",
  schema: "AuthEnableRequest",
  authorize: rootOnly,
  change: enableAuth,
  onChanged: (auth) => auth.onEnabled(),
  logMessage: "enabled authentication",
  fields: () => ({}),
});
