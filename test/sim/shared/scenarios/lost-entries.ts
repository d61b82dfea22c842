/** A store that fails over to a lagging replica. */
import assert from "node:assert/strict";
import { jumpRevisions } from "../../check/truth.ts";
import { bytesOf } from "../../clients/workload.ts";
import type { SimMember } from "../../world/sim-member.ts";
import { bugs } from "../bugs.ts";
import { type Scenario, type SimSharedLogCluster, smallLog } from "../sim-shared-log-cluster.ts";

async function countKeys({ client }: SimSharedLogCluster, member: SimMember): Promise<number> {
  return Number((await client.call(member, "range", { key: bytesOf("k"), rangeEnd: bytesOf("l") })).count);
}

/**
 * `ahead` acknowledges a write after `lostClaims` further terms, and is paused. The store loses that write,
 * and a new member continues the log without it. Returns that member, and the header of the lost write.
 */
async function fork(stage: SimSharedLogCluster, ahead: SimMember, lostClaims: number) {
  const { client, database } = stage;
  await client.put(ahead, "kept", "v");
  const { version } = database;
  for (let i = 0; i < lostClaims; i++) await stage.interruptTerm(ahead);
  const lost = (await client.put(ahead, "lost", "v")).header!;
  // The write reaches the member's disk.
  await stage.run(200);
  ahead.clock!.freeze();
  stage.rollBack(version);
  const other = await stage.serving(stage.add());
  await client.put(other, "new", "v");
  return { other, lost };
}

/** Waits until `member` has rebuilt its data, and checks that clients cannot overlook the loss of `lost`. */
async function assertRebuilt(
  stage: SimSharedLogCluster,
  member: SimMember,
  lost: { revision: bigint; raftTerm: bigint },
) {
  const { client, check } = stage;
  await stage.until("a rebuild", () => check.counts.rebuilds > 0);
  await stage.serving(member);
  const { header, kvs } = await client.call(member, "range", { key: bytesOf("lost") });
  assert.deepEqual([kvs, await client.get(member, "kept")], [[], "v"]);
  assert.ok(header!.revision >= lost.revision + BigInt(jumpRevisions) && header!.raftTerm > lost.raftTerm);
  const resumed = stage.watch(member, lost.revision + 1n);
  await stage.run(20);
  assert.equal(resumed.compactRevision, Number(header!.revision));
}

/**
 * Fails over to `version` just before the leader's next statement of that name. Then only the store is left.
 */
async function failOverBefore(
  stage: SimSharedLogCluster,
  leader: SimMember,
  name: "publish" | "trim",
  version: () => number,
) {
  let hasFailedOver = false;
  stage.database.beforeNext(leader, name, () => {
    stage.rollBack(version());
    hasFailedOver = true;
    return {};
  });
  await stage.fillLog(leader);
  await stage.until("the failover", () => hasFailedOver);
  await stage.run(10);
  stage.wipe(leader);
  assert.equal(await stage.client.get(await stage.serving(stage.add()), "kept"), "v");
}

export const lostEntries: readonly Scenario[] = [
  {
    name: "repairs a log that lacks 200 puts",
    size: 2,
    detects: [[bugs.noRepair, /found 0 keys/]],
    async run(stage, leader) {
      const { version } = stage.database;
      const puts: Promise<string>[] = [];
      for (; puts.length < 200; await stage.run(0.5)) puts.push(stage.startPut(leader, `k${puts.length}`));
      assert.deepEqual(new Set(await stage.client.wait(Promise.all(puts))), new Set(["ok"]));
      stage.rollBack(version);
      // A new member has nothing but the log.
      const count = await countKeys(stage, await stage.serving(stage.add()));
      assert.equal(count, 200, `found ${count} keys`);
      assert.equal(stage.check.counts.rebuilds, 0);
    },
  },
  {
    name: "keeps the data of a restarted member while a peer repairs the log",
    size: 2,
    async run(stage, leader, follower) {
      const { version } = stage.database;
      await stage.client.put(leader, "k", "v");
      await stage.run(200);
      follower.crash("kill");
      leader.clock!.freeze();
      stage.rollBack(version);
      follower.start();
      await stage.run(1_000);
      leader.clock!.thaw();
      assert.equal(await countKeys(stage, await stage.serving(follower)), 1);
      assert.equal(stage.check.counts.rebuilds, 0);
    },
  },
  {
    name: "raises the revision if no member can repair the log",
    size: 1,
    async run(stage, member) {
      await stage.client.put(member, "kept", "v");
      const { version } = stage.database;
      const { header } = await stage.client.put(member, "lost", "v");
      await stage.run(200);
      member.crash("kill");
      stage.rollBack(version);
      member.start();
      await assertRebuilt(stage, member, header!);
    },
  },
  {
    name: "cancels all watchers and raises the term if the replica has also taken a claim",
    size: 1,
    detects: [
      [bugs.noRebuild, /not within 10000 ms: a rebuild/],
      [bugs.noJump, /revision jump: m1 lost revision/],
      [bugs.noHigherTerm, /higher term: m1 lost term/],
    ],
    async run(stage, ahead) {
      const { other, lost } = await fork(stage, ahead, 6);
      assert.ok(other.server!.log.term < lost.raftTerm);
      const watched = stage.watch(other);
      ahead.clock!.thaw();
      await assertRebuilt(stage, ahead, lost);
      assert.ok(watched.compactRevision! > jumpRevisions);
      assert.equal(await stage.client.get(ahead, "new"), "v");
    },
  },
  {
    name: "does not mistake the replica's first claim for one that was lost",
    size: 1,
    detects: [[bugs.consecutiveTerms, /election safety: two leaders in term/]],
    async run(stage, ahead) {
      const { lost } = await fork(stage, ahead, 1);
      ahead.clock!.thaw();
      await assertRebuilt(stage, ahead, lost);
    },
  },
  {
    name: "raises the revision despite crashes between the detection of the loss and the jump",
    size: 1,
    detects: [[bugs.noMarker, /revision jump: m1 lost revision/]],
    async run(stage, ahead) {
      const { other, lost } = await fork(stage, ahead, 6);
      const crashWhen = async (what: string, isTrue: () => boolean) => {
        await stage.until(what, isTrue);
        assert.ok(other.server!.store.revision < jumpRevisions);
        ahead.crash("kill");
        ahead.start();
      };
      const { counts } = stage.check;
      ahead.clock!.thaw();
      await crashWhen("the detection", () => !ahead.isUp);
      assert.equal(counts.rebuilds, 0);
      await crashWhen("the quarantine", () => counts.rebuilds > 0);
      const { index } = stage.check.truth;
      await crashWhen("the join", () => ahead.isUp && stage.check.truth.index > index);
      await assertRebuilt(stage, ahead, lost);
    },
  },
  {
    name: "starts a new member after a failover during an upload",
    size: 1,
    options: smallLog,
    detects: [[bugs.noPublishGuard, /an incomplete snapshot/]],
    async run(stage, leader) {
      await stage.client.put(leader, "kept", "v");
      await failOverBefore(stage, leader, "publish", () => stage.database.version - 1);
      assert.ok(
        !stage.database.tables.snapshots.some(({ isSuspect }) => isSuspect),
        "an incomplete snapshot",
      );
    },
  },
  {
    name: "starts a new member after a failover during a trim",
    size: 1,
    options: smallLog,
    detects: [[bugs.noTrimGuard, /not within 20000 ms: m2 serves/]],
    async run(stage, leader) {
      await stage.client.put(leader, "kept", "v");
      const { version } = stage.database;
      await stage.snapshot(leader);
      await failOverBefore(stage, leader, "trim", () => version);
    },
  },
  {
    name: "passes a backup no entry of a log that has replaced the member's own",
    size: 1,
    options: { historyBytesMax: 0 },
    async run(stage, ahead) {
      const { client, database } = stage;
      const { log, store } = ahead.server!;
      const { version } = database;
      const reader = await client.wait(log.readCommitted(store.position.appliedIndex));
      for (let i = 0; i < 10; i++) await client.put(ahead, "k", "v");
      stage.rollBack(version);
      const other = stage.replace(ahead);
      stage.isolate(other);
      await stage.serving(other);
      const { appliedIndex: index, appliedTerm: term } = store.position;
      const reading = reader.read({ index, term }, () => assert.fail("the reader passed on foreign entries"));
      await assert.rejects(client.wait(reading), /no longer has entry/);
    },
  },
];
