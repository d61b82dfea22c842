import { disableAuth } from "../../auth/switch.ts";
import { AuthDisableRequestSchema } from "../../gen/tables/etcdserverpb/rpc.ts";
import { rootOnly } from "../authorize.ts";
import { authChange } from "./auth-kinds.ts";

export const authDisable = authChange({
  field: 1011,
  name: "authDisable",
  schema: AuthDisableRequestSchema,
  authorize: rootOnly,
  change: disableAuth,
  onChanged: ({ tokens }) => tokens.disable(),
  logMessage: "disabled authentication",
  fields: () => ({}),
});
