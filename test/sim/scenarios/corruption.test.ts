/** A bit flips in one member's store. The cluster must detect it and block writes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../src/codec/errors/table.ts";
import { AlarmType } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import type { RaftConfig } from "../../../src/raft/config.ts";
import { RawNode } from "../../../src/raft/raw-node.ts";
import { isLostData } from "../../../src/recovery/failure.ts";
import type { CorruptionSettings } from "../../../src/server/corruption/corruption-checks.ts";
import { bytesOf } from "../clients/workload.ts";
import { SimCluster, urlOf } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

async function started(corruption: CorruptionSettings, isAuto = false) {
  const cluster = new SimCluster({
    seed: 3,
    size: 3,
    isAuto,
    settings: { corruption },
    ...(isAuto ? { hooks: { onFatal: expectLostData } } : {}),
  });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  for (let i = 0; i < 20; i++) await client.put(cluster.leader!, `key${i % 7}`, `value${i}`);
  await cluster.run(500);
  const follower = cluster.members.find((member) => member !== cluster.leader)!;
  return { cluster, client, follower };
}

/** The member then rejoins. */
function expectLostData(_member: SimMember, error: Error): void {
  assert.ok(isLostData(error), error.stack);
}

/** The store returns its own buffer, so mutating the value corrupts the store. */
function flipBit(member: SimMember, key: string): void {
  const { server } = member;
  const kv = server!.store.keyValueAt(toBinaryKey(bytesOf(key)), server!.store.revision);
  assert.ok(kv, "the key exists");
  kv.value[0]! ^= 1;
}

const corrupted = ({ server }: SimMember) =>
  server!.status
    .alarms()
    .filter(({ alarm }) => alarm === AlarmType.CORRUPT)
    .map(({ memberID }) => memberID);

describe("a member with silently corrupted data", () => {
  it("is detected by the periodic check", async () => {
    const { cluster, client, follower } = await started({ checkMs: 1_000, compactHashCheckMs: 0 });
    await cluster.run(5_000);
    for (const member of cluster.members) assert.deepEqual(corrupted(member), []);
    flipBit(follower, "key2");
    await cluster.until("an alarm", () => cluster.members.every((member) => corrupted(member).length > 0));
    assert.deepEqual(corrupted(follower), [follower.id]);
    await assert.rejects(client.put(cluster.leader!, "key1", "x"), { message: errors.corrupt.text });
  });

  it("is detected after a compaction", async () => {
    const { cluster, client, follower } = await started({ checkMs: 0, compactHashCheckMs: 1_000 });
    await client.wait(cluster.leader!.server!.maintenance.compact(10));
    await cluster.run(3_000);
    for (const member of cluster.members) assert.deepEqual(corrupted(member), []);
    flipBit(follower, "key2");
    await client.wait(cluster.leader!.server!.maintenance.compact(cluster.leader!.server!.store.revision));
    await cluster.until("an alarm", () => cluster.members.every((member) => corrupted(member).length > 0));
    assert.deepEqual(corrupted(cluster.leader!), [follower.id]);
  });

  it("gets a copy of its peers' data with --initial-cluster-state auto", async () => {
    const { cluster, client, follower } = await started({ checkMs: 1_000, compactHashCheckMs: 0 }, true);
    const { id } = follower;
    flipBit(follower, "key2");
    await cluster.until("an alarm", () => corrupted(cluster.leader!).length > 0);
    await cluster.until("a new identity", () => follower.id !== undefined && follower.id !== id);
    await cluster.until(
      "the alarm to be disarmed",
      () => cluster.leader !== undefined && corrupted(cluster.leader).length === 0,
    );
    await client.put(cluster.leader!, "key1", "x");
    assert.equal(await client.get(follower, "key2"), "value16");
  });

  it("is replaced even if it is the leader", async () => {
    const { cluster, client } = await started({ checkMs: 1_000, compactHashCheckMs: 0 }, true);
    const wrong = cluster.leader!;
    const ids = cluster.members.map(({ id }) => id);
    flipBit(wrong, "key2");
    await cluster.until("a new identity", () => wrong.id !== undefined && !ids.includes(wrong.id));
    await cluster.until(
      "the alarm to be disarmed",
      () => cluster.leader !== undefined && corrupted(cluster.leader).length === 0,
    );
    for (const [i, member] of cluster.members.entries())
      if (member !== wrong) assert.equal(member.id, ids[i]);
    await client.put(cluster.leader!, "key1", "x");
    await cluster.until(
      "the new member's promotion",
      () => wrong.server?.cluster.voters().some(({ id }) => id === wrong.id) === true,
    );
    for (const member of cluster.members) assert.equal(await client.get(member, "key2"), "value16");
  });
});

describe("a learner whose data differs", { timeout: 120_000 }, () => {
  const noChecks = { checkMs: 0, compactHashCheckMs: 0 };

  async function withLearner(size: number, log?: (line: string) => void) {
    // A snapshot from the leader would replace the learner's data.
    const makeNode = (config: RaftConfig, start: ConstructorParameters<typeof RawNode>[1]) =>
      new RawNode({ ...config, keepEntries: 100 }, start);
    const cluster = new SimCluster({ seed: 3, size, hooks: { makeNode }, ...(log && { log }) });
    const client = new ClusterClient(cluster);
    cluster.startAll();
    await cluster.until("a leader", () => cluster.leader !== undefined);
    await cluster.run(6_000);
    await client.put(cluster.leader!, "key", "value");

    // A follower, if there is one, so that promotions are forwarded.
    const voter = cluster.members.find((member) => member !== cluster.leader) ?? cluster.leader!;
    const { member } = await client.call(voter, "memberAdd", { peerURLs: [urlOf("new")], isLearner: true });
    const names = [...cluster.members.map(({ name }) => name), "new"];
    const learner = cluster.join("new", new Map(names.map((name) => [name, [urlOf(name)]])));
    learner.start();
    await cluster.run(3_000);
    const promote = () => client.call(voter, "memberPromote", { ID: member!.ID });
    return { cluster, client, voter, learner, promote };
  }

  const notReady = { message: errors.learnerNotReady.text };

  it("is not promoted after the only voter was reverted, and the log names the way out", async () => {
    const lines: string[] = [];
    const { cluster, client, voter, learner, promote } = await withLearner(1, (line) => lines.push(line));
    const restartAndWrite = async (value: string, whileDown: () => void) => {
      voter.crash("kill");
      whileDown();
      voter.start();
      await cluster.until("a leader", () => cluster.leader !== undefined);
      for (let count = 0; count < 5; count++) await client.put(voter, "key", value);
      await cluster.run(6_000);
    };
    await restartAndWrite("lost", () => voter.keepImage());
    learner.crash("kill");
    await restartAndWrite("kept", () => voter.rollBack());
    learner.start();
    await cluster.run(3_000);
    assert.equal(await client.get(learner, "key", true), "lost");

    await assert.rejects(promote(), notReady);
    assert.ok(lines.some((line) => /learner's data differs.*etclite ctl member remove/.test(line)));
    await client.put(voter, "key", "writes continue");
  });

  it("is not promoted through a follower", async () => {
    const { learner, promote } = await withLearner(3);
    flipBit(learner, "key");
    await assert.rejects(promote(), notReady);
  });

  it("is distinguished from one that is only unreachable, even after a compaction of all history", async () => {
    const { cluster, client, voter, learner, promote } = await withLearner(1);
    await client.wait(voter.server!.maintenance.compact(voter.server!.store.revision));
    await cluster.run(6_000);
    learner.crash("kill");
    await cluster.run(3_000);
    await assert.rejects(promote(), notReady);

    learner.start();
    await cluster.run(3_000);
    await promote();
  });

  /** Returns a learner that tries to promote itself, and whose data has been changed before it could. */
  async function withAutoLearner(restarts: boolean) {
    const { cluster, client } = await started(noChecks, true);
    await cluster.run(6_000);
    const { learners } = cluster.leader!.server!.corruptionChecks;
    const { matches } = learners;
    learners.matches = async () => false;
    const learner = cluster.grow("m4");
    learner.start();
    await cluster.run(6_000);
    if (restarts) {
      learner.crash("kill");
      learner.start();
      await cluster.run(5_000);
    }
    flipBit(learner, "key2");
    learners.matches = matches;
    return { cluster, client, learner, id: learner.id };
  }

  it("replaces its data with --initial-cluster-state auto, while writes continue", async () => {
    const { cluster, client, learner, id } = await withAutoLearner(true);
    await cluster.run(2_000);
    await client.put(cluster.leader!, "key1", "x");
    await cluster.run(60_000);
    assert.notEqual(learner.id, id);
    assert.equal(await client.get(learner, "key2"), "value16");
  });

  it("does not download one copy after another", async () => {
    const { cluster, client, learner, id } = await withAutoLearner(false);
    await cluster.run(60_000);
    assert.equal(learner.id, id);
    await assert.rejects(client.get(learner, "key2"), { message: errors.notSupportedForLearner.text });
  });
});
