/** Explore.TimesOf: maps revisions to times. */
import { TimesOfRequestSchema, TimesOfResponseSchema } from "../../gen/tables/etclitepb/explore.ts";
import type { Revision } from "../../lib/ids.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import { linearized, stepped, unaryMessages } from "../handler.ts";
import type { RpcMethod } from "../method.ts";
import { responseHeader } from "../response-header.ts";
import type { RpcServer } from "../rpc-server.ts";
import { invalid } from "./invalid.ts";

const revisionsMax = 1000;

export const timesOfMethod: RpcMethod = {
  path: "/etclitepb.Explore/TimesOf",
  access: "user",
  learnerServes: "none",
  handler: timesOfHandler,
};

function timesOfHandler(server: RpcServer): SingleRequestHandler {
  return unaryMessages(TimesOfRequestSchema, TimesOfResponseSchema, async (request, call) => {
    const { revisions, serializable } = request;
    if (revisions.length > revisionsMax) {
      throw invalid(`too many revisions: ${revisions.length}, at most ${revisionsMax} are allowed`);
    }
    if (!serializable) await linearized(server);
    const query = revisions.map((revision) => Number(revision) as Revision);
    const times = await stepped(server, call, server.timesOf(query));
    return {
      header: responseHeader(server, server.store.revision),
      times: times.map(({ revision, timeMs, isUncertain }) => ({
        revision: BigInt(revision),
        timeMs: BigInt(timeMs ?? 0),
        isUncertain,
      })),
    };
  });
}
