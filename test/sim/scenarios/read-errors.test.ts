/** Read errors that pass, and corruption on several members at once. Neither may cost the quorum. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { CorruptionError, GrpcCode } from "../../../src/codec/errors/etcd-error.ts";
import { RepairWantedError } from "../../../src/lib/lost-data-error.ts";
import { bytesOf } from "../clients/workload.ts";
import type { DurableStore } from "../world/durable-store.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

/**
 * Starts a cluster with the keys k0 to k2 in its stores and empty caches. `left` receives the members that
 * stop.
 */
async function started(size: number, isAuto: boolean, hasWitness = false) {
  const left: SimMember[] = [];
  const onFatal = (member: SimMember, error: Error) => {
    const isExpected = error instanceof CorruptionError || error instanceof RepairWantedError;
    if (!isExpected) cluster.fatal.push({ member, error });
    if (!member.isUp) return;

    if (cluster.servers.filter((server) => server.hasLeader && !server.isLearner).length < size)
      cluster.fatal.push({ member, error: new Error("left an incomplete cluster") });
    left.push(member);
  };
  const cluster = new SimCluster({ seed: 5, size, isAuto, hasWitness, hooks: { onFatal } });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  for (const key of ["k0", "k1", "k2"]) await client.put(cluster.leader!, key, "intact");
  await cluster.run(6_000);
  for (const { server } of cluster.members) server!.store.dropCaches();
  const corrupt = (member: SimMember, key: string) => (member.stores!.current as DurableStore).corrupt(key);
  const detect = async (member: SimMember, key: string) => {
    corrupt(member, key);
    await assert.rejects(client.get(member, key, true), { code: GrpcCode.dataLoss });
  };
  /** Proposes a write that every member can apply only by reading the value of `key`. */
  const touch = (member: SimMember, key: string) =>
    client.call(member, "put", { key: bytesOf(key), ignoreValue: true });
  const assertHealed = async () => {
    // A joining member learns that it is a learner only when it applies its own addition.
    const isWell = ({ server }: SimMember) =>
      server?.servesAll &&
      !server.isStopped &&
      server.cluster.member(server.cluster.localId) &&
      server.status.alarms().length === 0;
    await cluster.until("all members to be well", () => cluster.members.every(isWell), 120_000);
    await client.put(cluster.leader!, "after", "1");
    for (const member of cluster.members)
      for (const key of ["k0", "k1", "k2"]) assert.equal(await client.get(member, key), "intact");
  };
  return { cluster, client, left, corrupt, detect, touch, assertHealed };
}

describe("reads that fail on every member", () => {
  for (const [size, isAuto] of [
    [3, true],
    [3, false],
    [1, false],
  ] as const) {
    const failsMs = size === 1 ? 5_000 : 40_000;
    it(`for ${failsMs} ms stop none of ${size}${isAuto ? ", with auto" : ""}`, async () => {
      const { cluster, client, left, touch, assertHealed } = await started(size, isAuto);
      const [member] = cluster.members as [SimMember];
      for (const one of cluster.members) one.readsFailUntilMs = cluster.events.nowMs + failsMs;
      await assert.rejects(client.get(member, "k0"), { code: GrpcCode.unavailable });
      await touch(member, "k1").catch(() => {});
      await cluster.run(failsMs);
      await assertHealed();
      assert.deepEqual(left, []);
      assert.equal((await client.call(member, "range", { key: bytesOf("k1") })).kvs[0]!.version, 2n);
    });
  }
});

describe("with auto and a witness, corruption", () => {
  it("of the leader is healed", async () => {
    const { cluster, left, detect, assertHealed } = await started(2, true, true);
    const victim = cluster.leader!;
    await detect(victim, "k0");
    await assertHealed();
    assert.deepEqual(left, [victim]);
  });

  it("of a solo leader is healed only after its peer has every write", async () => {
    const { cluster, client, left, detect, assertHealed } = await started(2, true, true);
    const victim = cluster.leader!;
    const peer = cluster.members.find((member) => member !== victim)!;
    peer.crash("power");
    await client.put(victim, "solo", "1");
    await detect(victim, "k0");
    await cluster.run(30_000);
    assert.deepEqual(left, []);
    peer.start();
    await assertHealed();
    assert.equal(await client.get(victim, "solo"), "1");
  });
});

describe("with auto, corruption of different rows", () => {
  it("on the leader and a follower is healed on one after the other", async () => {
    const { cluster, left, detect, assertHealed } = await started(3, true);
    const victims = [cluster.leader!, cluster.members.find((member) => member !== cluster.leader)!];
    for (const [at, member] of victims.entries()) await detect(member, `k${at}`);
    await assertHealed();
    assert.deepEqual(new Set(left), new Set(victims));
  });

  it("is healed even if it stops two members from applying entries", async () => {
    const { cluster, client, left, corrupt, touch, assertHealed } = await started(3, true);
    const [intact, follower] = cluster.members.filter((member) => member !== cluster.leader) as SimMember[];
    for (const [at, member] of [cluster.leader!, follower!].entries()) corrupt(member, `k${at}`);
    for (const key of ["k0", "k1"]) await touch(intact!, key);
    await cluster.run(5_000);
    await client.put(intact!, "meanwhile", "1");
    await assertHealed();
    assert.equal(left.length, 2);
  });
});

describe("corruption of different rows on all members", () => {
  for (const isAuto of [false, true]) {
    it(`is healed in turn, even if only one has noticed it${isAuto ? ", with auto" : ""}`, async () => {
      const { cluster, left, corrupt, detect, assertHealed } = await started(3, isAuto);
      const ids = cluster.members.map(({ id }) => id);
      for (const [at, member] of cluster.members.entries()) corrupt(member, `k${at}`);
      const at = cluster.members.findIndex((member) => member !== cluster.leader);
      await detect(cluster.members[at]!, `k${at}`);

      await cluster.until(
        "three repairs",
        () => !cluster.members.some((one) => one.hasUnusableData),
        120_000,
      );
      await assertHealed();
      assert.equal(left.length, 3);
      assert.deepEqual(
        cluster.members.map(({ id }) => id),
        ids,
      );
    });
  }
});

describe("a corrupt member", () => {
  it("stays while a peer is down, and is healed afterwards", async () => {
    const { cluster, client, left, detect, assertHealed } = await started(3, true);
    const [victim, down] = cluster.members as [SimMember, SimMember];
    down.crash("kill");
    await detect(victim, "k0");
    await cluster.run(30_000);
    await client.put(victim, "meanwhile", "1");
    down.start();
    await assertHealed();
    assert.deepEqual(left, [victim]);
  });

  it("stays if the quorum would need a peer that has lost the end of its WAL", async () => {
    const { cluster, client, left, detect } = await started(5, true);
    const leader = cluster.leader!;
    const [victim, down, recovering] = cluster.members.filter((member) => member !== leader) as SimMember[];
    recovering!.keepImage();
    await client.put(leader, "lost", "1");
    await cluster.run(6_000);
    for (const member of [down!, recovering!]) member.crash("kill");
    recovering!.rollBackWal();
    recovering!.start();
    await cluster.run(10_000);
    await assert.rejects(client.get(recovering!, "k0"), /unhealthy cluster/);
    await detect(victim!, "k0");
    await cluster.run(30_000);
    assert.deepEqual(left, []);
    await client.put(cluster.leader!, "meanwhile", "1");
  });

  for (const size of [2, 3]) {
    it(`without auto that cannot apply entries ${size === 2 ? "keeps voting" : "takes a base"} in a cluster of ${size}`, async () => {
      const { cluster, client, left, corrupt, touch, assertHealed } = await started(size, false);
      const victim = cluster.leader!;
      const intact = cluster.members.find((member) => member !== victim)!;
      corrupt(victim, "k0");
      await touch(intact, "k0");
      await cluster.run(20_000);
      await client.put(intact, "after", "1");
      assert.deepEqual(left, size === 2 ? [] : [victim]);
      if (size === 2) await assert.rejects(client.get(victim, "k1"), /stops this member from applying/);
      else await assertHealed();
    });
  }

  it("with auto tries its data again if it cannot join", async () => {
    const { cluster, assertHealed } = await started(3, true);
    for (const member of cluster.members.slice(1)) {
      member.crash("kill");
      member.startError = new CorruptionError("unreadable at startup");
      member.start();
    }
    await cluster.run(1_000);
    for (const member of cluster.members) member.repairData();
    await assertHealed();
  });
});
