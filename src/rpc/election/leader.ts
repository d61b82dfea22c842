/** Election.Leader: returns the current leader. */
import { oldest, prefixOf } from "../../client/concurrency/waiter-keys.ts";
import { LeaderRequestSchema, LeaderResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import { firstOf } from "../waiters/waiter.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";
import { noLeader } from "./errors.ts";

export const leaderMethod: RpcMethod = {
  path: "/v3electionpb.Election/Leader",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => leaderHandler(waiters),
};

function leaderHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(LeaderRequestSchema, LeaderResponseSchema, async ({ name }, call) => {
    const { responses, header } = await waiters
      .clientFor(call)
      .txn({ success: [{ request_range: oldest(prefixOf(name)) }] });
    const kv = firstOf(responses[0]);
    if (!kv) throw noLeader();
    return { header, kv };
  });
}
