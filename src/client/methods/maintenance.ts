/** The methods of the Maintenance service. */
import { Maintenance } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { alarm, status, defragment, hashKV, snapshot, moveLeader, downgrade } = clientMethods(
  Maintenance,
  ["alarm", "status", "hashKV", "moveLeader"],
);
