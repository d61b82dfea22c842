/** The methods of the Explore service, an etclite extension. */
import { Explore } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const {
  auditLines,
  backupState,
  checkCluster,
  clusterState,
  removeWitness,
  revisionAt,
  timesOf,
  witnessStatus,
} = clientMethods(Explore, ["auditLines", "backupState", "revisionAt", "timesOf", "witnessStatus"]);
