/** Starts or ends a cluster downgrade. */
import { membershipKind } from "./membership-kind.ts";

export const downgradeInfoSet = membershipKind({
  field: 1302,
  name: "downgradeInfoSet",
  schema: "DowngradeInfoSetRequest",
  change: ({ cluster }, { enabled, ver }) =>
    cluster.applyDowngrade({ enabled, targetVersion: enabled ? ver : "" }),
});
