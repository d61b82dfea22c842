/** Explore.RevisionAt: maps a time to a revision. */
import { RevisionAtRequestSchema, RevisionAtResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { linearized, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";

export const revisionAtMethod: RpcMethod = {
  path: "/etclitepb.Explore/RevisionAt",
  access: "user",
  learnerServes: "none",
  handler: revisionAtHandler,
};

function revisionAtHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages(RevisionAtRequestSchema, RevisionAtResponseSchema, async ({ timeMs }) => {
    await linearized(server);
    const { revision, latestRevision, isUncertain } = server.revisionAt(Number(timeMs));
    return {
      header: responseHeader(server, server.store.revision),
      revision: BigInt(revision),
      latestRevision: BigInt(latestRevision),
      isUncertain,
    };
  });
}
