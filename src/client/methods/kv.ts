/** The methods of the KV service. */
import { KV } from "../../codec/gen/services.ts";
import { clientMethods } from "./method.ts";

export const { range, rangeStream, put, deleteRange, txn, compact } = clientMethods(KV, ["range"]);
