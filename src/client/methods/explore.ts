/** The methods of the Explore service, an etclite extension. */
import { Explore } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { auditLines, revisionAt, timesOf } = clientMethods(Explore, [
  "auditLines",
  "revisionAt",
  "timesOf",
]);
