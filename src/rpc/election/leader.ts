/** Election.Leader: returns the current leader. */
import { oldest, prefixOf } from "../../client/concurrency/place.ts";
import { LeaderRequestSchema, LeaderResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { placeMethod } from "../places/handler.ts";
import { firstOf } from "../places/place.ts";
import type { Places } from "../places/places.ts";
import { noLeader } from "./errors.ts";

export const leaderMethod: RpcMethod = {
  path: "/v3electionpb.Election/Leader",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { places }) => leaderHandler(places),
};

function leaderHandler(places: Places): SingleRequestHandler {
  return placeMethod(LeaderRequestSchema, LeaderResponseSchema, async ({ name }, call) => {
    const { responses, header } = await places
      .clientFor(call)
      .txn({ success: [{ request_range: oldest(prefixOf(name)) }] });
    const kv = firstOf(responses[0]);
    if (!kv) throw noLeader();
    return { header, kv };
  });
}
