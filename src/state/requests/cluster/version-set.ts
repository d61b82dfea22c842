/** Sets the cluster version. The leader proposes the version that all members support. */

import { etcdVersion } from "../../../lib/versions.ts";
import type { MembershipState } from "../apply-state.ts";
import { detectDowngrade } from "./detect-downgrade.ts";
import { membershipKind } from "./membership-kind.ts";

export const clusterVersionSet = membershipKind({
  field: 1300,
  name: "clusterVersionSet",
  schema: "ClusterVersionSetRequest",
  change({ cluster, logger }: MembershipState, { ver }) {
    detectDowngrade(ver);
    logger.info(cluster.version === undefined ? "set initial cluster version" : "updated cluster version", {
      "cluster-version": ver,
    });
    const { enabled, targetVersion } = cluster.downgrade;
    if (enabled && ver === targetVersion) {
      logger.info("The server is ready to downgrade", {
        "target-version": targetVersion,
        "server-version": etcdVersion,
      });
    }
    return cluster.applyVersion(ver);
  },
});
