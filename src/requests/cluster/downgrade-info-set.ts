/** Starts or ends a cluster downgrade. */
import { DowngradeInfoSetRequestSchema } from "../../gen/tables/membershippb/membership.ts";
import { membershipKind } from "./membership-kind.ts";

export const downgradeInfoSet = membershipKind({
  field: 1302,
  name: "downgradeInfoSet",
  schema: DowngradeInfoSetRequestSchema,
  change: ({ cluster }, { enabled, ver }) =>
    cluster.applyDowngrade({ enabled, targetVersion: enabled ? ver : "" }),
});
