/** The unary methods of the Election service. */

import { createdAt, oldest, prefixOf } from "../../../client/concurrency/waiter-keys.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { SingleRequestHandler } from "../../../transport/grpc.ts";
import type { RpcMethod } from "../method.ts";
import { firstOf } from "../waiters/waiter.ts";
import { concurrencyHandler, type WaiterQueue, waiterBytes } from "../waiters/waiter-queue.ts";

/** Election.Campaign: responds once the caller is the leader. */
export const campaignMethod: RpcMethod = {
  path: "/v3electionpb.Election/Campaign",
  access: "in its own calls",
  keptBytes: waiterBytes,
  learnerServes: "none",
  handler: (_server, { waiters }) => campaignHandler(waiters),
};

function campaignHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("CampaignRequest", "CampaignResponse", async ({ name, lease, value }, call) => {
    const { waiter } = await waiters.acquire(call, { name, lease, value }, notLeader);
    const leader = { name, key: waiter.key, rev: waiter.createRevision, lease: waiter.lease };
    // As in etcd, the header is that of the transaction that created the key.
    return { header: waiter.header, leader };
  });
}

/** Election.Proclaim: updates the leader's value without a new election. */
export const proclaimMethod: RpcMethod = {
  path: "/v3electionpb.Election/Proclaim",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => proclaimHandler(waiters),
};

function proclaimHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("ProclaimRequest", "ProclaimResponse", async ({ leader, value }, call) => {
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
  });
}

/** Election.Leader: returns the current leader. */
export const leaderMethod: RpcMethod = {
  path: "/v3electionpb.Election/Leader",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => leaderHandler(waiters),
};

function leaderHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("LeaderRequest", "LeaderResponse", async ({ name }, call) => {
    const { responses, header } = await waiters
      .clientFor(call)
      .txn({ success: [{ request_range: oldest(prefixOf(name)) }] });
    const kv = firstOf(responses[0]);
    if (!kv) throw noLeader();
    return { header, kv };
  });
}

/** Election.Resign. As in etcd, it succeeds without effect if the caller is no longer the leader. */
export const resignMethod: RpcMethod = {
  path: "/v3electionpb.Election/Resign",
  access: "in its own calls",
  learnerServes: "none",
  handler: (_server, { waiters }) => resignHandler(waiters),
};

function resignHandler(waiters: WaiterQueue): SingleRequestHandler {
  return concurrencyHandler("ResignRequest", "ResignResponse", async ({ leader }, call) => {
    if (!leader) throw missingLeaderKey();
    const { key, rev } = leader;
    const { header } = await waiters.clientFor(call).txn({
      compare: [createdAt(key, rev)],
      success: [{ request_delete_range: { key } }],
    });
    return { header };
  });
}

/** etcd's election errors. */
const notLeader = () => new EtcdError(GrpcCode.unknown, "election: not leader");
const noLeader = () => new EtcdError(GrpcCode.unknown, "election: no leader");
const missingLeaderKey = () => new EtcdError(GrpcCode.unknown, '"leader" field must be provided');
