/** Lease calls on a member that has not applied what another member has acknowledged. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startedCluster } from "./cluster-client.ts";
import { stall } from "./sim-witnessed-cluster.ts";

describe("a leader with a slower disk than its followers", () => {
  for (const route of ["directly", "through a follower"]) {
    it(`does not renew a revoked lease, and renews others without delay (${route})`, async () => {
      const { cluster, client, leader, followers } = await startedCluster();
      const member = route === "directly" ? leader : followers[1];
      for (const ID of [1n, 2n]) await client.call(leader, "grant", { ID, TTL: 60n });
      stall(leader, 300);
      await client.call(followers[0], "revoke", { ID: 1n });

      const startMs = cluster.events.nowMs;
      assert.equal(await client.keepAlive(member, 2n), 60);
      assert.ok(cluster.events.nowMs - startMs < 100);
      assert.equal(await client.keepAlive(member, 1n), 0);
    });
  }
});

describe("a follower's lease list", () => {
  it("reflects every acknowledged grant and revocation", async () => {
    const { client, leader, followers } = await startedCluster();
    stall(followers[0], 300);

    await client.call(leader, "grant", { ID: 1n, TTL: 60n });
    assert.equal((await client.call(followers[0], "leases", {})).leases.length, 1);
    await client.call(leader, "revoke", { ID: 1n });
    assert.equal((await client.call(followers[0], "leases", {})).leases.length, 0);
  });

  it("is available without a quorum, as in etcd", async () => {
    const { cluster, client, leader, followers } = await startedCluster();
    await client.call(followers[0], "grant", { ID: 1n, TTL: 60n });
    for (const member of [leader, followers[1]]) member.crash("kill");

    for (const timeoutMs of [3_000, 100]) {
      client.network.timeoutMs = timeoutMs;
      assert.equal((await client.call(followers[0], "leases", {})).leases.length, 1);
      await cluster.run(3_000);
    }
  });
});
