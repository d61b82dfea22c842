/** Election.Proclaim: updates the leader's value without a new election. */
import { createdAt } from "../../client/concurrency/waiter-keys.ts";
import { ProclaimRequestSchema, ProclaimResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";
import { missingLeaderKey, notLeader } from "./errors.ts";

export const proclaimMethod: RpcMethod = {
  path: "/v3electionpb.Election/Proclaim",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => proclaimHandler(waiters),
};

function proclaimHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(
    ProclaimRequestSchema,
    ProclaimResponseSchema,
    async ({ leader, value }, call) => {
      if (!leader) throw missingLeaderKey();
      const { key, rev, lease } = leader;
      // Without a lease in the request, etcd attaches a new lease that it never renews. etclite keeps the key's
      // current lease.
      const put = { key, value, lease, ignore_lease: lease === 0n };
      const { succeeded, header } = await waiters.clientFor(call).txn({
        compare: [createdAt(key, rev)],
        success: [{ request_put: put }],
      });
      if (!succeeded) throw notLeader();
      return { header };
    },
  );
}
