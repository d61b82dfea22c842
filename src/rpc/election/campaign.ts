/** Election.Campaign: responds once the caller is the leader. */
import { CampaignRequestSchema, CampaignResponseSchema } from "../../gen/tables/v3electionpb/v3election.ts";
import type { SingleRequestHandler } from "../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { placeMethod } from "../places/handler.ts";
import type { Places } from "../places/places.ts";
import { notLeader } from "./errors.ts";

export const campaignMethod: RpcMethod = {
  path: "/v3electionpb.Election/Campaign",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { places }) => campaignHandler(places),
};

function campaignHandler(places: Places): SingleRequestHandler {
  return placeMethod(CampaignRequestSchema, CampaignResponseSchema, async ({ name, lease, value }, call) => {
    const { place } = await places.turn(call, { name, lease, value }, notLeader);
    const leader = { name, key: place.key, rev: place.createRevision, lease: place.lease };
    // As in etcd, the header is that of the transaction that created the key.
    return { header: place.header, leader };
  });
}
