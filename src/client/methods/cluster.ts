/** The methods of the Cluster service. */
import { Cluster } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { memberAdd, memberRemove, memberUpdate, memberList, memberPromote } = clientMethods(Cluster, [
  "memberList",
]);
