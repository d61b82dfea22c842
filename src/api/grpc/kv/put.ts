/** KV.Put. */
import { decodePutRequest, encodePutResponse } from "../../../codec/put.ts";
import { checkPutRequest } from "../../../state/mvcc/check/check-request.ts";
import { put } from "../../../state/requests/kv/put.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposeFor } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

export const putMethod: RpcMethod = {
  path: "/etcdserverpb.KV/Put",
  access: "at apply",
  learnerServes: "none",
  handler: putHandler,
};

function putHandler(server: ServerView): SingleRequestHandler {
  return unary((call, message) => {
    const request = decodePutRequest(message);
    checkPutRequest(request);
    proposeFor(server, call, { kind: put, request, bytes: message, origin: call }, (error, response) => {
      if (error) call.fail(error);
      else call.respond(encodePutResponse(server.header(), response!));
    });
  });
}
