/** Election.Campaign: responds once the caller is the leader. */
import { CampaignRequestSchema, CampaignResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { concurrencyHandler } from "../waiters/handler.ts";
import type { WaiterQueue } from "../waiters/waiter-queue.ts";
import { notLeader } from "./errors.ts";

export const campaignMethod: RpcMethod = {
  path: "/v3electionpb.Election/Campaign",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => campaignHandler(waiters),
};

function campaignHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler(
    CampaignRequestSchema,
    CampaignResponseSchema,
    async ({ name, lease, value }, call) => {
      const { waiter } = await waiters.acquire(call, { name, lease, value }, notLeader);
      const leader = { name, key: waiter.key, rev: waiter.createRevision, lease: waiter.lease };
      // As in etcd, the header is that of the transaction that created the key.
      return { header: waiter.header, leader };
    },
  );
}
