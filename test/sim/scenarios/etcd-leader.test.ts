import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { noMember } from "../../../src/lib/ids.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { startedCluster } from "./cluster-client.ts";
import { logOf, started } from "./sim-witnessed-cluster.ts";

/** From now on, `etcd` sends no marker, and neither checkpoints nor revokes leases. */
function imitateEtcd(cluster: SimCluster, etcd: SimMember): void {
  for (const member of cluster.members) {
    const receive = member.receive.bind(member);
    member.receive = (message, from) =>
      receive(from === etcd ? { ...message, vote: noMember } : message, from);
  }
  etcd.server!.leases.tick = () => {};
}

describe("a lease that has used 40 of its 60 s", () => {
  async function aged({ isMixed = false, etcdUsesCheckpoints = false } = {}) {
    const world = await startedCluster({ settings: { etcdUsesCheckpoints } });
    const { cluster, client, leader, followers } = world;
    if (isMixed) imitateEtcd(cluster, followers[0]);
    await client.call(leader, "grant", { ID: 5n, TTL: 60n });
    const grantIndex = logOf(leader).commitIndex;
    await cluster.run(40_000);

    const secondsUnder = async (next: SimMember) => {
      await client.wait(logOf(cluster.leader!).transferLeadership(next.id!));
      return (await client.call(next, "timeToLive", { ID: 5n })).TTL;
    };
    return { ...world, grantIndex, secondsUnder };
  }

  it("is not checkpointed while a member runs etcd, even for a transfer", async () => {
    const { client, leader, followers, grantIndex } = await aged({ isMixed: true });
    assert.equal(logOf(leader).commitIndex, grantIndex);
    await client.call(leader, "moveLeader", { targetID: followers[0].id! });
    assert.equal((await client.call(leader, "timeToLive", { ID: 5n })).TTL, 60n);
  });

  it("is checkpointed if etcd has the feature gate", async () => {
    const { followers, secondsUnder } = await aged({ isMixed: true, etcdUsesCheckpoints: true });
    assert.equal(await secondsUnder(followers[0]), 30n);
  });

  it("is still checkpointed after an etclite leader has failed", async () => {
    const { cluster, leader, followers, secondsUnder } = await aged();
    leader.crash("kill");
    await cluster.run(20_000);
    assert.equal(await secondsUnder(followers.find((member) => member !== cluster.leader)!), 15n);
  });

  it("loses its checkpoint when a follower returns to etcd", async () => {
    const { cluster, followers, secondsUnder } = await aged();
    imitateEtcd(cluster, followers[0]);
    await cluster.run(400);
    assert.equal(await secondsUnder(followers[0]), 60n);
  });

  it("loses its checkpoint when etcd returns as the leader", async () => {
    const { cluster, leader, followers, secondsUnder } = await aged();
    imitateEtcd(cluster, leader);
    await cluster.run(400);
    assert.equal(await secondsUnder(followers[0]), 60n);
  });
});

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

it("deducts no time from a lease for the term of an etcd leader, whose renewals are not in the log", async () => {
  const { cluster, client, leader, follower: etcd } = await started();
  // etcd's heartbeats have no marker.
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
