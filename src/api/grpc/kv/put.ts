/** KV.Put. */
import { decodePutRequest, encodePutResponse } from "../../../codec/put.ts";
import { checkPutRequest } from "../../../state/mvcc/check/check-request.ts";
import { put } from "../../../state/requests/kv/put.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposeFor } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { putWithGrant } from "./put-with-grant.ts";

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

    const proposed = { kind: put, request, bytes: message, origin: call };
    if (call.grantTtlSeconds !== undefined) return putWithGrant(server, call, proposed, call.grantTtlSeconds);

    proposeFor(server, call, proposed, (error, response) => {
      if (error) call.fail(error);
      else call.respond(encodePutResponse(server.header(), response!));
    });
  });
}
