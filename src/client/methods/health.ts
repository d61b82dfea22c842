/** The methods of gRPC's health service. */
import { Health } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { check } = clientMethods(Health, []);
