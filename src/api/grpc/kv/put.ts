/** KV.Put. */

import type { PutRequest, PutResponse } from "../../../codec/kv.ts";
import { decodePutRequest, encodePutResponse } from "../../../codec/put.ts";
import { checkPutRequest } from "../../../state/mvcc/check/check-request.ts";
import { put } from "../../../state/requests/kv/put.ts";
import type { ProposedRequest } from "../../../state/requests/request-kind.ts";
import type { ReadReservation } from "../../../transport/admission/read-reservation.ts";
import type { GrpcCall, SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposeFor } from "../caller.ts";
import { unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { putWithGrant } from "./put-with-grant.ts";
import { estimatePrevious, reservePrevious } from "./response-size.ts";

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
    if (!request.prevKv) return proposePut(server, call, proposed);

    const applyBytes = estimatePrevious(server, call, request.key);
    if (applyBytes !== undefined) return proposePut(server, call, { ...proposed, applyBytes });

    reservePrevious(server, call, request.key, (reservation) =>
      proposePut(server, call, { ...proposed, applyBytes: reservation.bytes }, reservation),
    );
  });
}

function proposePut(
  server: ServerView,
  call: GrpcCall,
  proposed: ProposedRequest<PutRequest, PutResponse>,
  reservation?: ReadReservation,
): void {
  proposeFor(server, call, proposed, (error, response) => {
    if (error) call.fail(error);
    else call.respond(encodePutResponse(server.header(), response!));
    reservation?.end();
  });
}
