/** The methods of the Watch service. */
import { Watch } from "../../gen/services.ts";
import { clientMethods } from "./method.ts";

export const { watch } = clientMethods(Watch, []);
