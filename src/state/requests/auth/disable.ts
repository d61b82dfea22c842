import { disableAuth } from "../../auth/switch.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authDisable = authChange({
  field: 1011,
  name: "authDisable",
  schema: "AuthDisableRequest",
  authorize: rootOnly,
  change: disableAuth,
  onChanged: ({ tokens }) => tokens.disable(),
  logMessage: "disabled authentication",
  fields: () => ({}),
});
