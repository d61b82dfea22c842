import assert from "node:assert/strict";
import { it } from "node:test";
import { noMember } from "../../../src/lib/ids.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { startedCluster } from "./cluster-client.ts";

/** From now on, `etcd` sends no marker. */
function imitateEtcd(cluster: SimCluster, etcd: SimMember): void {
  for (const member of cluster.members) {
    const receive = member.receive.bind(member);
    member.receive = (message, from) =>
      receive(from === etcd ? { ...message, vote: noMember } : message, from);
  }
}

it("does not replace an etcd leader before the election timeout, because it may still renew leases", async () => {
  const { cluster, client, leader, followers } = await startedCluster();
  imitateEtcd(cluster, leader);
  await cluster.run(400);
  await client.put(leader, "a", "1");

  leader.crash("kill");
  await cluster.run(20);
  for (const follower of followers) follower.reportUnreachable(leader.id!);
  await cluster.run(800);
  assert.equal(cluster.leader?.name, undefined);
  await cluster.until("a leader", () => cluster.leader !== undefined);
});
