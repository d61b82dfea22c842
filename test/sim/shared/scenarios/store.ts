/** Failures of the store that lose no acknowledged entry. */
import assert from "node:assert/strict";
import { bytesOf } from "../../clients/workload.ts";
import type { SimMember } from "../../world/sim-member.ts";
import { bugs } from "../bugs.ts";
import { type Scenario, type SimSharedLogCluster, smallLog } from "../sim-shared-log-cluster.ts";

const notDurable = /durable: m\d applies entry \d+, which the log does not have/;

/** `interrupt` ends the wait for the standby, and leaves the row visible on the primary. */
async function loseUnreplicatedRow(
  stage: SimSharedLogCluster,
  leader: SimMember,
  interrupt: () => void,
): Promise<void> {
  const { client, cluster, database } = stage;
  database.setStandbyAway(true);
  const outcome = stage.startPut(leader, "k");
  await stage.run(50);
  interrupt();
  await stage.run(500);
  for (const member of cluster.members) assert.equal(await client.get(member, "k", true), undefined);
  database.failOver();
  assert.equal(await client.wait(outcome), "ok");
  for (const member of cluster.members) assert.equal(await client.get(member, "k"), "v");
}

export const store: readonly Scenario[] = [
  {
    name: "does not let a stalled append win a position that was used and trimmed meanwhile",
    size: 2,
    options: { ...smallLog, storeTimeoutMs: 20_000 },
    detects: [[bugs.noTailLock, notDurable]],
    async run(stage, leader, follower) {
      const resumesMs = stage.nowMs + 5_000;
      stage.database.beforeNext(leader, "append", () => ({ stall: { at: "locked", ms: 5_000 } }));
      const outcome = stage.startPut(leader, "k");
      await stage.newLeader(follower, leader);
      await stage.snapshot(follower);
      await stage.snapshot(follower);
      assert.ok(stage.nowMs < resumesMs);
      assert.notEqual(await stage.client.wait(outcome), "ok");
      await stage.run(resumesMs - stage.nowMs);
      assert.equal(await stage.client.get(await stage.serving(leader), "k"), undefined);
    },
  },
  {
    name: "applies no entry whose wait for the standby was cancelled",
    detects: [
      [bugs.noWarning, notDurable],
      [bugs.noLockingRead, notDurable],
    ],
    run: (stage, leader) => loseUnreplicatedRow(stage, leader, () => stage.database.cancelWaits()),
  },
  {
    name: "applies no entry that a restarted primary has not replicated",
    detects: [[bugs.noLockingRead, notDurable]],
    run: (stage, leader) =>
      loseUnreplicatedRow(stage, leader, () => {
        stage.database.setDown(true);
        stage.database.setDown(false);
      }),
  },
  {
    name: "reads nothing from an old primary that still responds",
    size: 1,
    detects: [[bugs.noLockingRead, /a stale read/]],
    async run(stage, old) {
      const { client, database } = stage;
      await client.put(old, "k", "old");
      database.failOver(true);
      // Otherwise the new member would assume a restore.
      await database.operate((store) => store.settle(() => undefined));
      const newcomer = stage.add();
      stage.isolate(newcomer);
      await client.put(await stage.serving(newcomer), "k", "new");
      assert.equal(await client.get(old, "k"), "new", "a stale read");
    },
  },
  {
    name: "claims the log although a dead link has left an append uncommitted",
    detects: [[bugs.noTerminate, /not within 10000 ms: a new leader/]],
    async run(stage, leader, follower) {
      stage.database.beforeNext(leader, "append", () => ({
        stall: { at: "inserted", ms: Number.POSITIVE_INFINITY },
      }));
      void stage.startPut(leader, "k");
      await stage.run(10);
      leader.crash("power");
      await stage.newLeader(follower, leader, 10_000);
      await stage.client.put(follower, "other", "v");
      assert.equal(await stage.client.get(follower, "k"), undefined);
    },
  },
  {
    name: "does not use up connection slots while the standby is away",
    detects: [[bugs.noTerminate, /\d+ statements wait/]],
    async run(stage, leader, follower) {
      const { database } = stage;
      database.setStandbyAway(true);
      void stage.startPut(leader, "k");
      await stage.run(12_000);
      assert.ok(database.backendCount <= 3, `${database.backendCount} statements wait`);
      database.setStandbyAway(false);
      await stage.client.put(await stage.serving(follower), "other", "v");
    },
  },
  {
    name: "keeps a lease of 3 s through an outage of 13 s",
    size: 2,
    detects: [[bugs.keepsLeading, /the lease expired/]],
    async run(stage, leader, follower) {
      const { client, database } = stage;
      const { ID } = await client.call(leader, "grant", { TTL: 3n });
      await client.call(leader, "put", { key: bytesOf("k"), value: bytesOf("v"), lease: ID });
      assert.equal(await client.keepAlive(follower, ID), 3);
      database.setDown(true);
      await stage.run(13_000);
      database.setDown(false);
      assert.equal(await client.keepAlive(follower, ID), 3, "the lease expired");
      assert.equal(await client.get(follower, "k"), "v");
      await stage.run(5_000);
      assert.equal(await client.get(follower, "k"), undefined);
    },
  },
];
