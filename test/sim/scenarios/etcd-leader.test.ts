import assert from "node:assert/strict";
import { it } from "node:test";
import { noMember } from "../../../src/lib/ids.ts";
import type { SimMember } from "../world/sim-member.ts";
import { logOf, started } from "./pair.ts";

it("deducts no time from a lease for the term of an etcd leader, whose renewals are not in the log", async () => {
  const { cluster, client, leader, follower: etcd } = await started();
  // etcd's heartbeats offer no fence.
  const receive = leader.receive.bind(leader);
  leader.receive = (message, from) => receive({ ...message, vote: noMember }, from);
  const lead = async (member: SimMember, ms: number) => {
    await client.wait(logOf(cluster.leader!).transferLeadership(member.id!));
    await cluster.run(ms);
  };
  for (const member of [etcd, leader, etcd]) await lead(member, 500);
  await client.call(etcd, "grant", { ID: 5n, TTL: 15n });
  await lead(leader, 2_000);
  // It neither checkpoints the lease nor, as its owner renews it, revokes it.
  etcd.server!.leases.tick = () => {};
  await lead(etcd, 20_000);
  await lead(leader, 5_000);
  assert.equal(await client.keepAlive(leader, 5n), 15);
});
