/** KV.DeleteRange. */

import { decodeDeleteRangeRequest, encodeDeleteRangeResponseChunks } from "../../../codec/delete-range.ts";
import { checkDeleteRange } from "../../../state/mvcc/check/check-request.ts";
import { deleteRange } from "../../../state/requests/kv/delete-range.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { proposeFor } from "../caller.ts";
import { respondInSteps, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";
import { respondWithOmittedRows, withoutOmittedRows } from "./omitted-rows.ts";

export const deleteRangeMethod: RpcMethod = {
  path: "/etcdserverpb.KV/DeleteRange",
  access: "at apply",
  learnerServes: "none",
  handler: deleteRangeHandler,
};

function deleteRangeHandler(server: ServerView): SingleRequestHandler {
  return unary((call, message) => {
    const request = decodeDeleteRangeRequest(message);
    checkDeleteRange(request);
    proposeFor(
      server,
      call,
      { kind: deleteRange, request, bytes: message, origin: call },
      (error, response) => {
        if (error) return call.fail(error);

        const steps = encodeDeleteRangeResponseChunks(server.header(), response!);
        if (response!.omittedPrevKvs === undefined) respondInSteps(server, call, withoutOmittedRows(steps));
        else respondWithOmittedRows(server, call, steps);
      },
    );
  });
}
