/** The methods of the Explore service. The client does not export those that serve only the console. */
import { clientMethods } from "../client/methods/method.ts";
import { Explore } from "../gen/tables/etclitepb/explore.ts";

export const explore = clientMethods(Explore, []);
