/** The methods of the Admin service, an etclite extension. */
import { Admin } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const {
  addCertificate,
  backupState,
  checkCluster,
  clusterState,
  removeWitness,
  retireSecrets,
  renewConnections,
  revokeCertificate,
  trustStatus,
  witnessStatus,
} = clientMethods(Admin, ["addCertificate", "backupState", "retireSecrets", "trustStatus", "witnessStatus"]);
