/** The methods of etclite's own services. The client does not export those that serve only the console. */
import { clientMethods } from "../client/methods/method.ts";
import { Admin, Explore } from "../codec/gen/services.ts";

export const admin = clientMethods(Admin, []);
export const explore = clientMethods(Explore, []);

/** Behind a load balancer, an older member may respond to the page of a newer one. */
export const unavailableError = (feature: string): Error =>
  new Error(`${feature} is unavailable on this member, because it runs an older version. Upgrade it first.`);
