/** Election.Resign. As in etcd, it succeeds without effect if the caller is no longer the leader. */
import { createdAt } from "../../client/concurrency/waiter-keys.ts";
import { ResignRequestSchema, ResignResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";
import { missingLeaderKey } from "./errors.ts";

export const resignMethod: RpcMethod = {
  path: "/v3electionpb.Election/Resign",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => resignHandler(waiters),
};

function resignHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(ResignRequestSchema, ResignResponseSchema, async ({ leader }, call) => {
    if (!leader) throw missingLeaderKey();
    const { key, rev } = leader;
    const { header } = await waiters.clientFor(call).txn({
      compare: [createdAt(key, rev)],
      success: [{ request_delete_range: { key } }],
    });
    return { header };
  });
}
