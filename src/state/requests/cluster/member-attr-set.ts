/** Publishes a member's name and client URLs. */

import type { MemberId } from "../../../lib/ids.ts";
import { membershipKind } from "./membership-kind.ts";

export const clusterMemberAttrSet = membershipKind({
  field: 1301,
  name: "clusterMemberAttrSet",
  schema: "ClusterMemberAttrSetRequest",
  change({ cluster }, { memberID, memberAttributes }) {
    const { name = "", clientUrls = [] } = memberAttributes ?? {};
    return cluster.applyAttributes(memberID as MemberId, name, clientUrls);
  },
});
