/** The methods of gRPC's health service. */
import { Health } from "../../gen/tables/grpc/health/v1/health.ts";
import { clientMethods } from "./method.ts";

export const { check } = clientMethods(Health, []);
