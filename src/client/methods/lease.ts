/** The methods of the Lease service. */
import { Lease } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { leaseGrant, leaseRevoke, leaseKeepAlive, leaseTimeToLive, leaseLeases } = clientMethods(
  Lease,
  ["leaseGrant", "leaseRevoke", "leaseTimeToLive", "leaseLeases"],
);
