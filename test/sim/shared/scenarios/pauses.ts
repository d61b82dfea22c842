/** What clients observe while the store is away, for all members or for one. */
import assert from "node:assert/strict";
import { errors } from "../../../../src/codec/errors/table.ts";
import { bytesOf } from "../../clients/workload.ts";
import type { SimMember } from "../../world/sim-member.ts";
import type { Scenario, SimSharedLogCluster } from "../sim-shared-log-cluster.ts";

type Interruption = (stage: SimSharedLogCluster, ms: number) => void;

const interruptions: Record<string, Interruption> = {
  pauses: ({ database }, ms) => database.pause(ms),
  restarts({ database, cluster }, ms) {
    database.setDown(true);
    cluster.events.after(ms, () => database.setDown(false));
  },
  "waits for its standby"({ database, cluster }, ms) {
    database.setStandbyAway(true);
    cluster.events.after(ms, () => database.setStandbyAway(false));
  },
};

/**
 * Sends five puts a second to each member, as a client that requires a leader. Each must be applied exactly
 * once.
 */
async function writeThrough(stage: SimSharedLogCluster, ms: number): Promise<void> {
  const { client, cluster } = stage;
  client.network.timeoutMs = 10_000;
  const { header } = await client.call(cluster.running[0]!, "status", {});
  const outcomes: Promise<string>[] = [];
  for (const endMs = stage.nowMs + ms; stage.nowMs < endMs; await stage.run(200))
    for (const member of cluster.running) outcomes.push(stage.startPut(member, "k", "v", true));
  assert.deepEqual([...new Set(await client.wait(Promise.all(outcomes)))], ["ok"]);
  const last = await client.put(cluster.running[0]!, "k", "v");
  assert.equal(Number(last.header!.revision - header!.revision), outcomes.length + 1);
}

const ridesOut = (size: number, [what, interrupt]: [string, Interruption]): Scenario => ({
  name: `fails no write and ends no watch on ${size} members while the store ${what} for up to 6 s`,
  size,
  async run(stage) {
    const watches = stage.cluster.members.map((member) => stage.watch(member));
    for (const ms of [1_300, 2_100, 4_000, 6_000]) {
      stage.cluster.events.after(100, () => interrupt(stage, ms));
      await writeThrough(stage, ms + 1_500);
    }
    for (const watched of watches) assert.deepEqual(watched, {});
  },
});

/** `member` cannot reach the store. Within `limitMs` its pending calls must fail, and later ones at once. */
async function failsFast(stage: SimSharedLogCluster, member: SimMember, limitMs: number): Promise<void> {
  const { client } = stage;
  client.network.timeoutMs = 10_000;
  const watched = stage.watch(member);
  const startMs = stage.nowMs;
  stage.database.unreachable.add(member);
  assert.notEqual(await client.wait(stage.startPut(member, "k")), "ok");
  await stage.until("the watch ends", () => watched.error !== undefined, 5_000);
  assert.ok(stage.nowMs - startMs < limitMs, `the calls ended after ${stage.nowMs - startMs} ms`);
  const laterMs = stage.nowMs;
  assert.equal(await client.wait(stage.startPut(member, "unsent")), errors.noLeader.text);
  await assert.rejects(client.get(member, "k"), { reason: "noLeader" });
  assert.ok(stage.nowMs - laterMs < 200);
  stage.database.unreachable.delete(member);
  stage.cluster.network.heal();
  assert.equal(await client.get(await stage.serving(member), "unsent"), undefined);
}

export const pauses: readonly Scenario[] = [
  ...[1, 3].flatMap((size) => Object.entries(interruptions).map((one) => ridesOut(size, one))),
  {
    name: "keeps its watches and backs off through an outage of a minute",
    async run(stage, leader) {
      const { database, cluster } = stage;
      const watches = cluster.members.map((member) => stage.watch(member));
      const before = database.statementCount;
      database.setDown(true);
      void stage.startPut(leader, "k");
      await stage.run(60_000);
      const count = database.statementCount - before;
      assert.ok(count < 3 * 40, `${count} statements`);
      database.setDown(false);
      await writeThrough(stage, 1_000);
      for (const watched of watches) assert.deepEqual(watched, {});
    },
  },
  {
    name: "keeps its term, and a lease of 2 s, through a pause of 2.8 s",
    async run(stage, leader) {
      const { client } = stage;
      const { ID, header } = await client.call(leader, "grant", { TTL: 2n });
      await client.call(leader, "put", { key: bytesOf("k"), value: bytesOf("v"), lease: ID });
      stage.database.pause(2_800);
      assert.equal(await client.keepAlive(leader, ID), 2);
      assert.equal((await client.put(leader, "other", "v")).header!.raftTerm, header!.raftTerm);
    },
  },
  {
    name: "fails the calls of a follower that is cut off from the store",
    run: (stage, _leader, follower) => failsFast(stage, follower, 4_500),
  },
  {
    name: "fails the calls of a leader that is cut off from the store",
    run: (stage, leader) => failsFast(stage, leader, 6_000),
  },
  {
    name: "fails the calls of a member that is cut off from the store and its peers",
    run(stage, leader) {
      stage.isolate(leader);
      return failsFast(stage, leader, 9_500);
    },
  },
];
