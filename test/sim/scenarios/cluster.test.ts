/** Scripted scenarios of basic cluster behavior, without random faults. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { errors } from "../../../src/codec/errors/table.ts";
import { MemberRemoveRequestSchema } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { bytesOf } from "../clients/workload.ts";
import { SimCluster, type SimClusterOptions, urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

async function started(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 1, size: 3, ...options });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  await cluster.until("its version", () => cluster.leader!.server!.cluster.version === "3.7.0");
  const followers = () => cluster.members.filter((member) => member !== cluster.leader && member.isUp);
  return { cluster, client, followers };
}

const fails = (work: Promise<unknown>, { text }: { text: string }) => assert.rejects(work, { message: text });

/** Partitions a member from all others. */
function cutOff(cluster: SimCluster, member: SimMember): void {
  for (const other of cluster.members) {
    if (other === member) continue;
    cluster.network.cut(member, other);
    cluster.network.cut(other, member);
  }
}

describe("a new cluster", () => {
  it("elects a leader promptly and publishes its members' names", async () => {
    const { cluster, client } = await started();
    assert.ok(cluster.events.nowMs < 5_000);
    const { members } = await client.call(cluster.members[0]!, "memberList", {});
    assert.deepEqual(
      members.map(({ name, peerURLs }) => [name, peerURLs[0]]).sort(),
      ["m1", "m2", "m3"].map((name) => [name, urlOf(name)]),
    );
    const [one] = cluster.members;
    for (const member of cluster.members) {
      await client.put(member, member.name, "1");
      assert.equal(await client.get(one!, member.name), "1");
    }
  });
});

describe("the last remaining member", () => {
  it("recovers if it is killed just after the other member was removed", async () => {
    const { cluster, client } = await started({ size: 2 });
    const survivor = cluster.leader!;
    const other = cluster.members.find((member) => member !== survivor)!;
    await cluster.run(6_000);
    await client.call(survivor, "memberRemove", { ID: other.id! });
    await cluster.run(20);
    survivor.crash("kill");
    await cluster.run(10_000);
    survivor.start();
    await cluster.until("a leader", () => cluster.leader === survivor);
    await client.put(survivor, "a", "1");
    await cluster.until("the other member to exit", () => !other.isUp);
  });

  it("recovers even if the removal was not yet durable on its disk", async () => {
    const { cluster, client, followers } = await started({ size: 2 });
    const [survivor] = followers() as [SimMember];
    const leader = cluster.leader!;
    await cluster.run(6_000);
    Object.assign(survivor.diskSpeed, { minMs: 100, maxMs: 200 });
    client.call(leader, "memberRemove", { ID: leader.id! }).catch(() => {});
    await cluster.until("it to be applied", () => survivor.server!.cluster.isRemoved(leader.id!));
    survivor.crash("kill");
    await cluster.run(10_000);
    survivor.start();
    await cluster.until("a leader", () => cluster.leader === survivor);
  });
});

describe("without a leader", () => {
  it("reads and writes wait for an election", async () => {
    const { cluster, client, followers } = await started();
    cluster.leader!.crash("kill");
    const [follower] = followers();
    const write = client.put(follower!, "a", "1");
    // The write was forwarded to the dead leader or is queued. Either way it completes soon after the
    // election.
    await write.catch((error: Error) =>
      assert.match(error.message, /possibly due to previous leader failure/),
    );
    await cluster.until("another leader", () => cluster.leader !== undefined);
    await client.put(follower!, "a", "2");
    assert.equal(await client.get(follower!, "a"), "2");
  });

  it("a partitioned member times out writes and linearizable reads, but serves serializable reads", async () => {
    const { cluster, client, followers } = await started();
    const [follower] = followers();
    await client.put(follower!, "a", "1");
    cutOff(cluster, follower!);
    await cluster.run(3_000);
    await client.put(cluster.leader!, "a", "2");
    const status = await client.call(follower!, "status", {});
    assert.deepEqual(status.errors, [errors.noLeader.text]);
    assert.equal(await client.get(follower!, "a", true), "1");
    client.network.timeoutMs = 20_000;
    await fails(client.get(follower!, "a"), errors.timeout);
    // etcd's clients retry on this error.
    await fails(client.put(follower!, "a", "3"), errors.contextDeadlineExceeded);
    cluster.network.heal();
    assert.equal(await client.get(follower!, "a"), "2");
  });
});

describe("leadership", () => {
  it("moves to the requested member, and only the leader accepts the request", async () => {
    const { cluster, client, followers } = await started();
    const [target, other] = followers();
    await fails(client.call(other!, "moveLeader", { targetID: target!.id! }), errors.notLeader);
    await fails(client.call(cluster.leader!, "moveLeader", { targetID: 1n }), errors.badLeaderTransferee);
    await client.call(cluster.leader!, "moveLeader", { targetID: target!.id! });
    assert.equal(cluster.leader, target);
  });

  it("is transferred by a stopping leader in well under a second", async () => {
    const { cluster, client } = await started();
    const leader = cluster.leader!;
    const startMs = cluster.events.nowMs;
    await client.wait(leader.stop());
    assert.ok(cluster.events.nowMs - startMs < 500, `took ${cluster.events.nowMs - startMs} ms`);
    assert.notEqual(cluster.leader, undefined);
    assert.notEqual(cluster.leader, leader);
    await client.put(cluster.leader!, "a", "1");
    assert.ok(cluster.events.nowMs - startMs < 1_000);
  });
});

describe("leases", () => {
  it("can be renewed and queried through any member", async () => {
    const { cluster, client } = await started();
    const { ID } = await client.call(cluster.members[0]!, "grant", { TTL: 60n });
    await cluster.run(5_000);
    for (const member of cluster.members) {
      const times = await client.call(member, "timeToLive", { ID, keys: true });
      assert.equal(times.grantedTTL, 60n);
      assert.ok(times.TTL >= 53n && times.TTL <= 55n, String(times.TTL));
    }
    for (const member of cluster.members) assert.equal(await client.keepAlive(member, ID), 60);
    assert.equal((await client.call(cluster.members[1]!, "timeToLive", { ID })).TTL, 59n);
    for (const member of cluster.members) {
      assert.equal(await client.keepAlive(member, 7n), 0);
      assert.equal((await client.call(member, "timeToLive", { ID: 7n })).TTL, -1n);
    }
  });

  it("are not renewed by a suspended leader after a new leader has expired them", async () => {
    const { cluster, client } = await started();
    const leader = cluster.leader!;
    const { ID } = await client.call(leader, "grant", { TTL: 5n });
    const clock = leader.clock!;
    const beforeMs = clock.monotonicMs();
    clock.freeze();
    cutOff(cluster, leader);
    const isGone = ({ server }: SimMember) => !server!.lessor.has(ID as LeaseId);
    await cluster.until("the lease to expire", () => cluster.members.some(isGone));
    // A monotonic clock does not advance during suspend.
    const awakeMs = cluster.events.nowMs;
    clock.monotonicMs = () => beforeMs + cluster.events.nowMs - awakeMs;
    cluster.events.after(100, () => cluster.network.heal());
    clock.thaw();
    assert.equal(await client.keepAlive(leader, ID), 0);
  });

  for (const ending of ["stops", "is killed", "transfers the leadership"]) {
    it(`have their full TTL again after the leader ${ending}`, async () => {
      const { cluster, client, followers } = await started();
      const leader = cluster.leader!;
      const { ID } = await client.call(leader, "grant", { TTL: 20n });
      await cluster.run(14_000);

      if (ending === "stops") await client.wait(leader.stop());
      else if (ending === "is killed") leader.crash("kill");
      else await client.call(leader, "moveLeader", { targetID: followers()[0]!.id! });
      const hasSuccessor = () =>
        cluster.leader !== leader && cluster.leader?.server?.lessor.isPrimary === true;
      await cluster.until("another leader", hasSuccessor);

      // The owner has missed a renewal, and its next one comes long after the original deadline.
      await cluster.run(16_000);
      assert.equal(await client.keepAlive(cluster.leader!, ID), 20);
    });
  }
});

describe("members", () => {
  it("join as learners that serve only serializable unary reads, and vote once promoted", async () => {
    const { cluster, client, followers } = await started();
    await cluster.run(6_000);
    const [voter] = followers();
    for (let i = 0; i < 50; i++) await client.put(voter!, `k${i}`, "v");
    const added = await client.call(voter!, "memberAdd", { peerURLs: [urlOf("m4")], isLearner: true });
    assert.equal(added.member!.isLearner, true);
    const id = added.member!.ID;
    await fails(client.call(voter!, "memberPromote", { ID: id }), errors.learnerNotReady);
    // Member IDs depend on the time: a second add within the same second would get the same ID and fail with
    // a different error.
    await cluster.run(2_000);
    await fails(
      client.call(voter!, "memberAdd", { peerURLs: [urlOf("m4")], isLearner: true }),
      errors.peerUrlExist,
    );
    const learner = cluster.join(
      "m4",
      new Map(["m1", "m2", "m3", "m4"].map((name) => [name, [urlOf(name)]])),
    );
    learner.start();
    await cluster.until("the learner to catch up", () => learner.server?.isLearner === true);
    await cluster.run(1_000);
    await fails(client.get(learner, "k1"), errors.notSupportedForLearner);
    await fails(client.put(learner, "k1", "w"), errors.notSupportedForLearner);
    assert.equal(await client.get(learner, "k1", true), "v");
    await client.put(voter!, "k3", "new");
    const { rangeResponse } = await client.call(learner, "rangeStream", { key: bytesOf("k3") });
    assert.deepEqual(rangeResponse?.kvs[0]?.value, bytesOf("new"));
    await client.call(voter!, "memberPromote", { ID: id });
    await cluster.run(500);
    await client.put(learner, "k1", "w");
    assert.equal(await client.get(learner, "k1"), "w");
    await fails(client.call(voter!, "memberPromote", { ID: id }), errors.memberNotLearner);
    await fails(client.call(voter!, "memberPromote", { ID: 99n }), errors.memberNotFound);
  });

  it("exit when they are removed, including the leader", async () => {
    const lines: string[] = [];
    const { cluster, client } = await started({ log: (line) => lines.push(line) });
    const leader = cluster.leader!;
    await cluster.run(6_000);
    const response = await client.call(leader, "memberRemove", { ID: leader.id! });
    assert.equal(response.members.length, 2);
    await cluster.until("the removed member to exit", () => leader.isGone, 3_000);
    assert.ok(
      lines.some((line) => line.includes("the member has been permanently removed from the cluster")),
    );
    await cluster.until(
      "another leader",
      () => cluster.leader !== undefined && cluster.leader !== leader,
      3_000,
    );
    await client.put(cluster.leader!, "a", "1");
    await fails(client.call(cluster.leader!, "memberRemove", { ID: leader.id! }), errors.memberNotFound);
  });

  it("are removed sequentially when two removals are concurrent", { timeout: 60_000 }, async () => {
    const { cluster, client, followers } = await started({ size: 5 });
    await cluster.run(6_000);
    const [first, second, one, other] = followers();
    const remove = (through: SimMember, { id }: SimMember) => {
      const request = toBinary(MemberRemoveRequestSchema, create(MemberRemoveRequestSchema, { ID: id! }));
      return client.network.call(through, "/etcdserverpb.Cluster/MemberRemove", request);
    };
    const results = await client.wait(Promise.all([remove(first!, one!), remove(second!, other!)]));
    for (const { kind } of results) assert.equal(kind, "response");
    await cluster.until("both to exit", () => one!.isGone && other!.isGone);
    for (const member of cluster.running) assert.equal(member.server!.cluster.members().length, 3);
  });

  it("are not removed when that would leave no quorum", async () => {
    const { cluster, client, followers } = await started();
    await cluster.run(6_000);
    const [one, two] = followers();
    one!.crash("kill");
    await cluster.run(1_000);
    await fails(client.call(cluster.leader!, "memberRemove", { ID: two!.id! }), errors.unhealthy);
    await client.call(cluster.leader!, "memberRemove", { ID: one!.id! });
  });
});
