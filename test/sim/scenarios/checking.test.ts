/** Members beside a peer that checks its database after a reboot, with default timeouts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { sleep } from "../../../src/lib/sleep.ts";
import { bytesOf } from "../clients/workload.ts";
import type { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { startedCluster } from "./cluster-client.ts";
import { logOf, solo, started } from "./sim-witnessed-cluster.ts";

const checkMs = 60_000;

function reboot(member: SimMember, durationMs = 0): void {
  member.crash("power");
  member.check.durationMs = durationMs;
  member.start();
}

function slowDownBase(member: SimMember, delayMs: number): void {
  const receive = member.auto.receiveBase.bind(member.auto);
  member.auto.receiveBase = (...upload) => sleep(member.clock!, delayMs).then(() => receive(...upload));
}

const untilLeader = (cluster: SimCluster, limitMs: number) =>
  cluster.until("a leader", () => cluster.leader !== undefined, limitMs);

describe("a pair whose checks take different times", () => {
  for (const isAuto of [false, true]) {
    it(`keeps the writes that the faster member has lost${isAuto ? ", with auto" : ""}`, async () => {
      const { pair, cluster, client, leader, follower } = await started(1, isAuto);
      follower.keepImage();
      await client.put(leader, "a", "2");
      follower.crash("power");
      assert.ok(follower.rollBack());

      leader.check.silentMs = 6_000;
      reboot(leader, checkMs);
      reboot(follower, 2_000);
      await cluster.run(checkMs - 1_000);
      const { problem } = logOf(follower);

      await pair.redundant();
      assert.equal(await client.get(follower, "a"), "2");

      const reason = new RegExp(`waits for ${leader.name}, which is checking or repairing its database`);
      assert.match(problem ?? "", reason);
      pair.assertLogged(reason);
      assert.equal(logOf(follower).problem, undefined);
    });
  }

  for (const hasLostWrites of [true, false]) {
    const outcome = hasLostWrites ? "waits" : "does not wait";
    it(`${outcome} for the repair of a peer with ${hasLostWrites ? "a longer" : "the same"} WAL`, async () => {
      const { pair, cluster, client, leader, follower } = await started(1, true);
      follower.keepImage();
      await client.put(leader, "a", "2");
      await cluster.run(6_000);
      for (const member of [leader, follower]) member.crash("power");
      if (hasLostWrites) assert.ok(follower.rollBack());

      leader.images.stores[0]!.staleKey = toBinaryKey(bytesOf("a"));
      slowDownBase(leader, checkMs);
      reboot(leader, 2_000);
      reboot(follower, 2_000);
      await cluster.run(checkMs - 1_000);
      assert.equal(cluster.leader, hasLostWrites ? undefined : follower);

      await pair.redundant();
      assert.equal(await client.get(follower, "a"), "2");
    });
  }

  it("does not advise forcing a stale member", async () => {
    const { pair, cluster, client, leader, follower } = await solo();
    reboot(leader, checkMs);
    follower.start();
    await cluster.run(checkMs / 2);
    assert.doesNotMatch(logOf(follower).problem!, /force-new-cluster/);

    await pair.redundant();
    assert.equal(await client.get(follower, "a"), "2");
  });

  it("lets a member go solo once its peer's check hangs", async () => {
    const { cluster, client, leader, follower } = await started();
    leader.check.hangsAfterMs = 30_000;
    reboot(leader, checkMs);
    reboot(follower);
    await cluster.run(30_000);
    assert.equal(cluster.leader, undefined);

    await untilLeader(cluster, 22_000);
    assert.equal(await client.get(follower, "a"), "1");
  });

  it("lets a member go solo once its peer has died in the check", async () => {
    const { cluster, leader, follower } = await started();
    reboot(leader, checkMs);
    reboot(follower);
    await cluster.run(30_000);
    leader.crash("power");
    await untilLeader(cluster, 13_000);
  });

  it("does not delay the takeover by a member that was serving", async () => {
    const { pair, leader, follower } = await started();
    reboot(leader, checkMs);
    assert.ok((await pair.pauseMs(follower)) < 2_000);
    assert.equal(logOf(follower).problem, undefined);
  });
});

describe("three members", () => {
  for (const isAuto of [false, true]) {
    it(`serve while one checks, which keeps its ID${isAuto ? ", with auto" : ""}`, async () => {
      const { cluster, client, leader, followers } = await startedCluster({ isAuto });
      const { id } = leader;
      reboot(leader, checkMs);
      for (const follower of followers) reboot(follower, 1_000);

      await untilLeader(cluster, 6_000);
      await client.put(followers[0], "a", "1");
      assert.equal(leader.isUp, false);

      await cluster.run(checkMs + 5_000);
      assert.equal(await client.get(leader, "a"), "1");
      assert.equal(leader.id, id);
    });
  }

  it("do not replace a checking member with another host of its name", async () => {
    const { cluster, followers } = await startedCluster({ isAuto: true });
    const [member] = followers;
    const { id } = member;
    reboot(member, checkMs);
    cluster.twin(member, "http://twin:2380").start();

    await cluster.run(checkMs + 5_000);
    assert.equal(cluster.leader!.server!.cluster.isRemoved(id!), false);
  });

  it("readmit a member that rejoins after its check without waiting longer", async () => {
    const { cluster, leader, followers } = await startedCluster({ isAuto: true });
    const [member] = followers;
    const { id } = member;
    member.crash("power");
    member.loseDisk();
    reboot(member, 10_000);

    await cluster.until("its removal", () => leader.server!.cluster.isRemoved(id!), 14_000);
  });

  it("do not advise a member without data to force the cluster", async () => {
    const logs: string[] = [];
    const { cluster, leader, followers } = await startedCluster({
      isAuto: true,
      log: (line) => logs.push(line),
    });
    const [empty] = followers;
    empty.crash("power");
    empty.loseDisk();
    reboot(leader, checkMs);
    await cluster.run(5_000);
    empty.start();

    await cluster.run(checkMs / 2);
    const waits = logs.filter((line) => line.includes("waiting to join a cluster"));
    assert.match(waits.at(-1)!, new RegExp(`"why":"${leader.name} is checking or repairing its database`));
    assert.doesNotMatch(waits.join(), /force-new-cluster/);
  });
});

describe("the advice about a peer that does not respond", () => {
  it("is withheld by a member that has lost the end of its WAL", async () => {
    const logs: string[] = [];
    const { cluster, client, leader, followers } = await startedCluster({ log: (line) => logs.push(line) });
    const [member] = followers;
    member.keepImage();
    await client.put(leader, "a", "1");
    await cluster.run(1_000);
    member.crash("kill");
    member.rollBackWal();
    reboot(leader, checkMs);
    member.start();

    await cluster.run(checkMs / 2);
    assert.match(logOf(member).problem!, /waits for .*which is checking or repairing its database/);
    assert.doesNotMatch(logs.join(), /force-new-cluster/);
  });

  it("is withheld by a member without data, while no peer runs", async () => {
    const logs: string[] = [];
    const { cluster, leader, followers } = await startedCluster({
      isAuto: true,
      log: (line) => logs.push(line),
    });
    for (const follower of followers) reboot(follower, checkMs);
    leader.crash("power");
    leader.loseDisk();
    leader.start();

    await cluster.run(checkMs / 2);
    const waits = logs.filter((line) => line.includes("waiting to join a cluster"));
    assert.match(waits.at(-1)!, /"why":"m\d is checking or repairing its database/);
  });

  it("is withheld by a leader that cannot admit a member yet", async () => {
    const logs: string[] = [];
    const { cluster, followers } = await startedCluster({
      isAuto: true,
      log: (line) => logs.push(line),
    });
    reboot(followers[0], checkMs);
    await cluster.run(2_000);
    cluster.grow("m4").start();

    await cluster.run(checkMs / 2);
    const waits = logs.filter((line) => line.includes("waiting to join a cluster"));
    assert.match(waits.at(-1)!, /unhealthy cluster/);
    assert.doesNotMatch(waits.at(-1)!, /member remove/);
  });
});

describe("--force-new-cluster beside checking peers", () => {
  it("does not end a member on which it was left over", async () => {
    const { cluster, client, leader, followers } = await startedCluster();
    leader.forcesNewCluster = true;
    leader.hasForceMarker = true;
    reboot(leader);
    for (const follower of followers) reboot(follower, checkMs);

    await cluster.run(checkMs);
    assert.equal(leader.forceRefusals, 0);

    await untilLeader(cluster, 10_000);
    await client.put(leader, "a", "1");
    assert.equal(leader.server!.cluster.voters().length, 3);
  });

  /** The forced member lacks a write. Only the former leader runs beside it. */
  async function forcedBesideCheck() {
    const { cluster, client, leader, followers } = await startedCluster({ isAuto: true });
    const [forced, gone] = followers;
    forced.crash("power");
    await client.put(leader, "a", "1");
    gone.crash("power");

    leader.check.silentMs = 6_000;
    reboot(leader, checkMs);
    forced.forcesNewCluster = true;
    forced.start();
    await cluster.run(checkMs / 2);
    return { cluster, leader, forced };
  }

  it("does not discard their newer data, with auto", async () => {
    const { cluster, leader } = await forcedBesideCheck();
    await cluster.run(checkMs);
    assert.match(cluster.fatal[0]?.error.message ?? "", new RegExp(`^${leader.name} has newer data`));
  });

  it("acts once they are stopped", async () => {
    const { cluster, leader, forced } = await forcedBesideCheck();
    await leader.stop();
    await untilLeader(cluster, 15_000);
    assert.equal(cluster.leader, forced);
  });
});
