/** A bit flips in one member's store. The cluster must detect it and block writes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../../src/codec/errors/table.ts";
import { AlarmType } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { toBinaryKey } from "../../../src/lib/binary-key.ts";
import { isLostData } from "../../../src/replication/raft/auto/validate-local-state.ts";
import type { CorruptionSettings } from "../../../src/server/corruption/corruption-checks.ts";
import { bytesOf } from "../clients/workload.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

async function started(corruption: CorruptionSettings, isAuto = false) {
  const cluster = new SimCluster({
    seed: 3,
    size: 3,
    isAuto,
    settings: { corruption },
    ...(isAuto ? { hooks: { onFatal: restartWithLostData } } : {}),
  });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("a leader", () => cluster.leader !== undefined);
  for (let i = 0; i < 20; i++) await client.put(cluster.leader!, `key${i % 7}`, `value${i}`);
  await cluster.run(500);
  const follower = cluster.members.find((member) => member !== cluster.leader)!;
  return { cluster, client, follower };
}

/** Emulates the server's restart under `--initial-cluster-state auto`. */
function restartWithLostData(member: SimMember, error: Error): void {
  assert.ok(isLostData(error), error.stack);
  member.loseData(error);
  member.crash("kill");
  member.start();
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
    for (const member of cluster.members) assert.equal(await client.get(member, "key2"), "value16");
  });
});
