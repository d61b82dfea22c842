/** Members that join, leave and replace each other. */
import assert from "node:assert/strict";
import { bugs } from "../bugs.ts";
import { type Scenario, smallLog } from "../sim-shared-log-cluster.ts";

export const members: readonly Scenario[] = [
  {
    name: "stops a paused process whose ID was taken over, before it serves a read",
    size: 1,
    detects: [[bugs.shortcut, /a stale read/]],
    async run(stage, old) {
      const { client, cluster } = stage;
      await client.put(old, "k", "old");
      old.clock!.freeze();
      const successor = await stage.serving(stage.replace(old));
      await client.put(successor, "k", "new");
      cluster.events.after(50, () => old.clock!.thaw());
      await assert.rejects(client.get(old, "k"), Error, "a stale read");
      assert.deepEqual([stage.takenOver, old.isRunning, successor.id], [[old], false, old.id]);
      assert.deepEqual(await stage.listed(successor), ["m1"]);
    },
  },
  {
    name: "stops a running leader whose data directory was copied to a host that has taken over its address",
    async run(stage, old, follower) {
      const successor = stage.replace(old);
      await stage.until("the old process stops", () => !old.isRunning);
      await stage.until("a new leader", () => stage.cluster.leader !== undefined);
      await stage.client.put(await stage.serving(successor), "k", "v");
      assert.deepEqual(stage.takenOver, [old]);
      assert.deepEqual(await stage.listed(follower), ["m1", "m2", "m3"]);
    },
  },
  {
    name: "admits a second member with the same name",
    size: 1,
    async run(stage, first) {
      await stage.serving(stage.add({ name: "m1" }));
      assert.deepEqual(await stage.listed(first), ["m1", "m1"]);
    },
  },
  ...["only member", "leader", "follower"].map(
    (role): Scenario => ({
      name: `admits a new member with the peer URL of the ${role} only once that has stopped`,
      size: role === "only member" ? 1 : 2,
      async run(stage, leader, follower) {
        const holder = role === "follower" ? follower : leader;
        const { incarnation } = holder;
        const newcomer = stage.add({ name: "new", peerUrl: holder.peerUrl });
        await stage.run(25_000);
        assert.deepEqual([newcomer.isServing, holder.incarnation], [false, incarnation]);
        await stage.client.put(holder, "k", "v");
        holder.crash("kill");
        assert.equal(await stage.client.get(await stage.serving(newcomer), "k"), "v");
        assert.ok(!(await stage.listed(newcomer)).includes(holder.name));
      },
    }),
  ),
  {
    name: "resumes at once, with its ID, after the only member is killed",
    size: 1,
    async run(stage, member) {
      const { id } = member;
      member.crash("kill");
      member.start();
      await stage.until("the member serves", () => member.isServing, 500);
      assert.equal(member.id, id);
    },
  },
  {
    name: "ignores the join of a member's earlier process, which a paused follower forwards late",
    async run(stage, leader, paused, restarted) {
      paused.clock!.freeze();
      for (let i = 0; i < 2; i++) {
        restarted.crash("kill");
        restarted.start();
        await stage.serving(restarted);
      }
      paused.clock!.thaw();
      await stage.run(500);
      await stage.client.put(restarted, "k", "v");
      assert.equal(stage.cluster.leader, leader);
    },
  },
  {
    name: "removes a member that is silent for five minutes, which joins again when it returns",
    size: 2,
    options: { settings: { tickMs: 1_000 } },
    async run(stage, leader, silent) {
      const { id } = silent;
      silent.clock!.freeze();
      await stage.run(290_000);
      assert.deepEqual(await stage.listed(leader), ["m1", "m2"]);
      await stage.run(20_000);
      assert.deepEqual(await stage.listed(leader), ["m1"]);
      silent.clock!.thaw();
      await stage.until("a new ID", () => silent.id !== id);
      assert.deepEqual(await stage.listed(await stage.serving(silent)), ["m1", "m2"]);
      await stage.client.put(silent, "k", "v");
    },
  },
  {
    name: "removes a silent member after five minutes although the term and the leader keep changing",
    options: { settings: { tickMs: 1_000 } },
    async run(stage, first, second, silent) {
      const startMs = stage.nowMs;
      silent.crash("kill");
      for (const [from, to] of [
        [first, second],
        [second, first],
        [first, second],
      ] as const) {
        await stage.run(90_000);
        await stage.interruptTerm(from);
        await stage.run(2_000);
        await stage.client.call(from, "moveLeader", { targetID: to.id! });
      }
      assert.deepEqual(await stage.listed(second), ["m1", "m2", "m3"]);
      await stage.run(startMs + 320_000 - stage.nowMs);
      assert.deepEqual(await stage.listed(second), ["m1", "m2"]);
    },
  },
  {
    name: "removes a follower, the leader and the last member from the list as each stops",
    async run(stage, leader, follower, last) {
      await stage.client.wait(follower.stop());
      assert.deepEqual(await stage.listed(last), ["m1", "m3"]);
      await stage.client.wait(leader.stop());
      assert.deepEqual(await stage.listed(last), ["m3"]);
      await stage.client.wait(last.stop());
      const startMs = stage.nowMs;
      follower.start();
      assert.deepEqual(await stage.listed(await stage.serving(follower)), ["m2"]);
      assert.ok(stage.nowMs - startMs < 500);
    },
  },
  ...[0, 1, 3].map(
    (gapMs): Scenario => ({
      name: `lists none of three members that stop at intervals of ${gapMs} ms`,
      async run(stage, ...members) {
        const startMs = stage.nowMs;
        const stops: Promise<void>[] = [];
        for (const member of members) {
          stops.push(member.stop());
          await stage.run(gapMs);
        }
        await stage.client.wait(Promise.all(stops));
        assert.ok(stage.nowMs - startMs < 500);
        assert.deepEqual(await stage.listed(await stage.serving(stage.add())), ["m4"]);
      },
    }),
  ),
  {
    name: "stops a follower that MemberRemove removes",
    async run(stage, leader, follower) {
      await stage.client.call(follower, "memberRemove", { ID: follower.id! });
      await stage.until("the follower stops", () => follower.isGone && !follower.isRunning);
      assert.deepEqual(await stage.listed(leader), ["m1", "m3"]);
    },
  },
  {
    name: "transfers leadership without an election when MemberRemove removes the leader",
    async run(stage, leader, follower) {
      await stage.client.call(follower, "memberRemove", { ID: leader.id! });
      await stage.newLeader(follower, leader, 500);
      await stage.client.put(follower, "k", "v");
      await stage.until("the old leader stops", () => leader.isGone && !leader.isRunning);
      assert.deepEqual(await stage.listed(follower), ["m2", "m3"]);
    },
  },
  {
    name: "loads a snapshot on a member that lost its data, and on one that the trimmed log has left behind",
    options: smallLog,
    async run(stage, leader, wiped, paused) {
      const { id, incarnation } = paused;
      paused.clock!.freeze();
      await stage.client.put(leader, "k", "v");
      await stage.snapshot(leader);
      await stage.snapshot(leader);
      stage.wipe(wiped);
      wiped.start();
      paused.clock!.thaw();
      await stage.until("a restart", () => paused.incarnation !== incarnation);
      for (const member of [wiped, paused])
        assert.equal(await stage.client.get(await stage.serving(member), "k"), "v");
      assert.deepEqual([paused.id, await stage.listed(leader)], [id, ["m1", "m2", "m3"]]);
    },
  },
];
