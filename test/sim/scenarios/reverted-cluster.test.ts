/** A cluster compares itself with its backup after a start of all members. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { backedUpKey, SimBackup } from "../world/sim-backup.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

const seeds = [1, 2, 3, 4, 5, 6];

/**
 * Returns three stopped members. Each has a disk image from before the value "late", which the backup has.
 */
async function stoppedCluster(seed: number) {
  const cluster = new SimCluster({ seed, size: 3 });
  const [backup, client] = [new SimBackup(cluster.random), new ClusterClient(cluster)];
  for (const member of cluster.members) member.backup = backup;

  for (const value of ["early", "late"]) {
    cluster.startAll();
    await cluster.until("a leader", () => cluster.leader !== undefined);
    for (let count = 0; count < 10; count++) await client.put(cluster.leader!, backedUpKey, value);
    await cluster.run(10_000);
    backup.upload(cluster.leader!);

    for (const member of cluster.members) member.crash("kill");
    if (value === "early") for (const member of cluster.members) member.keepImage();
  }
  return { cluster, backup, client, members: cluster.members as [SimMember, SimMember, SimMember] };
}

describe("a cluster whose backup has later writes", { timeout: 120_000 }, () => {
  it("elects no leader if all members were reverted, and calls for an operator", async () => {
    const { cluster, members } = await stoppedCluster(1);
    for (const member of members) member.rollBack();
    cluster.startAll();

    await cluster.run(60_000);
    assert.equal(cluster.leader, undefined);
    for (const { staleReason } of members) assert.match(staleReason ?? "", /the backup reaches entry/);
  });

  it("waits with a reverted majority until the member with those writes returns", async () => {
    for (const seed of seeds) {
      const { cluster, client, members } = await stoppedCluster(seed);
      const [intact, ...reverted] = members;
      for (const member of reverted) {
        member.rollBack();
        member.start();
      }
      await cluster.run(20_000);
      assert.equal(cluster.leader, undefined, `seed ${seed}`);

      intact.start();
      await cluster.until("no member to wait", () =>
        members.every(({ staleReason }) => staleReason === undefined),
      );
      for (const member of members)
        assert.equal(await client.get(member, backedUpKey), "late", `seed ${seed}`);

      // The reverted members can lead again.
      intact.crash("kill");
      await cluster.until("another leader", () => cluster.leader !== undefined);
    }
  });

  it("gives no vote to a reverted member that has no backup to compare with", async () => {
    const { cluster, members } = await stoppedCluster(1);
    for (const member of members) member.rollBack();
    members[0].backup = undefined;
    cluster.startAll();

    await cluster.run(60_000);
    assert.equal(cluster.leader, undefined);
  });

  it("loses no availability if a member only lags, and another is down", async () => {
    for (const seed of seeds) {
      const { cluster, client, members } = await stoppedCluster(seed);
      const [intact, lagging] = members;
      lagging.rollBack();
      lagging.start();
      intact.start();

      await cluster.until("a leader", () => cluster.leader !== undefined, 3_000);
      assert.equal(await client.get(lagging, backedUpKey), "late", `seed ${seed}`);
    }
  });

  it("keeps its quorum through a restart if a peer has kept running, and a copy has written to the backup", async () => {
    for (const seed of seeds) {
      const { cluster, backup, members } = await stoppedCluster(seed);
      const pair = members.slice(0, 2);
      backup.isReachable = false;
      for (const member of pair) {
        member.rollBack();
        member.start();
      }
      await cluster.until("a leader", () => cluster.leader !== undefined);
      await cluster.run(1_000);
      backup.isReachable = true;

      for (const member of pair) {
        member.crash("kill");
        await cluster.until("no leader", () => cluster.leader === undefined);
        member.start();
        await cluster.until("another leader", () => cluster.leader !== undefined, 10_000);
        await cluster.run(1_000);
      }
    }
  });

  it("starts within seconds if the target is unreachable", async () => {
    const { cluster, backup } = await stoppedCluster(1);
    backup.isReachable = false;
    cluster.startAll();
    await cluster.until("a leader", () => cluster.leader !== undefined, 6_000);
  });
});
