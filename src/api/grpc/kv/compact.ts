/** KV.Compact. */
import { decodeCompactionRequest } from "../../../codec/compaction.ts";
import { encodeHeader } from "../../../codec/header.ts";
import { compaction } from "../../../state/requests/kv/compaction.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import { statusOf, unary } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import type { ServerView } from "../server-view.ts";

export const compactMethod: RpcMethod = {
  path: "/etcdserverpb.KV/Compact",
  access: "root",
  learnerServes: "none",
  needsLatestTrust: true,
  handler: compactHandler,
};

function compactHandler(server: ServerView): SingleRequestHandler {
  return unary((call, message) => {
    const request = decodeCompactionRequest(message);
    const startMs = server.readTimes.now();
    server.propose({ kind: compaction, request, bytes: message, origin: call }, (error) => {
      const appliedMs = server.readTimes.now();
      const respond = (endMs: number) => {
        server.slowTraces.compaction(request.revision, { startMs, appliedMs, endMs });
        call.respond(encodeHeader(server.header()));
      };
      if (error) call.fail(error);
      else if (!request.physical) respond(appliedMs);
      else {
        server.machine.storage.compaction.done(request.revision).then(
          () => respond(server.readTimes.now()),
          (failure: unknown) => call.fail(statusOf(failure)),
        );
      }
    });
  });
}
