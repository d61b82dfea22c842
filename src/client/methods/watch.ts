/** The methods of the Watch service. */
import { Watch } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { watch } = clientMethods(Watch, []);
