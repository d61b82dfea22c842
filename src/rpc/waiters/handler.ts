/** Creates the handler of a unary Lock or Election method. */
import type { PlainTable } from "../../codec/message-table.ts";
import { decode, encode } from "../../codec/messages.ts";
import type { PlainInit } from "../../codec/plain-init.ts";
import type { GrpcCall, SingleRequestHandler } from "../../transport/grpc.ts";
import { unary } from "../handler.ts";
import { asUnknown } from "./waiter-queue.ts";

export function concurrencyHandler<Request, Response>(
  input: PlainTable<Request>,
  output: PlainTable<Response>,
  handle: (request: Request, call: GrpcCall) => Promise<PlainInit<Response>>,
): SingleRequestHandler {
  return unary((call, bytes) => {
    handle(decode(input, bytes), call).then(
      (response) => call.respond(encode(output, response)),
      (error: unknown) => call.fail(asUnknown(error)),
    );
  });
}
