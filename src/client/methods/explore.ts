/** The methods of the Explore service, an etclite extension. */
import { Explore } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { auditLines, listSizes, revisionAt, timesOf } = clientMethods(Explore, [
  "auditLines",
  "listSizes",
  "revisionAt",
  "timesOf",
]);
