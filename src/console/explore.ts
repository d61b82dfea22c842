/** The methods of the Explore service. The client does not export those that serve only the console. */
import { clientMethods } from "../client/methods/method.ts";
import { Explore } from "../codec/gen/services.ts";

export const explore = clientMethods(Explore, []);
