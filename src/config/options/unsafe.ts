/** Options that can break the cluster's consistency or durability guarantees. */
import { bool, type OptionTable } from "../option.ts";

export const unsafeOptions = {
  forceNewCluster: bool("force-new-cluster", {
    default: false,
    help: "Create a new single-member cluster from this member's data.",
  }),
  unsafeNoFsync: bool("unsafe-no-fsync", {
    default: false,
    help: "Disable fsync. Acknowledged writes can be lost if the host crashes or loses power.",
  }),
} satisfies OptionTable;
