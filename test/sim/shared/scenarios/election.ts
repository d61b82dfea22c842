/** Failures of members and of the links between them. */
import assert from "node:assert/strict";
import { errors } from "../../../../src/codec/errors/table.ts";
import type { RaftIndex, Term } from "../../../../src/lib/ids.ts";
import { firstRecord } from "../../../../src/replication/shared-log/record.ts";
import { healthyNetwork } from "../../world/network.ts";
import { bugs } from "../bugs.ts";
import type { Scenario } from "../sim-shared-log-cluster.ts";

/** A constant latency keeps the messages in order, as a TCP connection does. */
const withLatency = (ms: number) => ({ ...healthyNetwork, minMs: ms, maxMs: ms });

export const election: readonly Scenario[] = [
  {
    name: "accepts a write within 3 s after the leader is killed",
    detects: [[bugs.noClaim, /not within 3000 ms: a new leader/]],
    async run(stage, leader, follower) {
      const startMs = stage.nowMs;
      leader.crash("kill");
      await stage.newLeader(follower, leader, 3_000);
      await stage.client.put(follower, "k", "v");
      assert.ok(stage.nowMs - startMs < 3_000);
    },
  },
  {
    name: "reads the new value on a lone member that was paused while another one took over the log",
    size: 1,
    detects: [[bugs.shortcut, /a stale read/]],
    async run(stage, old) {
      const { client, cluster } = stage;
      await client.put(old, "k", "old");
      old.clock!.freeze();
      await client.put(await stage.serving(stage.add()), "k", "new");
      cluster.events.after(50, () => old.clock!.thaw());
      assert.equal(await client.get(old, "k"), "new", "a stale read");
    },
  },
  {
    name: "does not confirm a read with a call that started before it",
    detects: [[bugs.earlierCall, /a stale read/]],
    async run({ client, database }, leader, follower) {
      database.beforeNext(follower, "read", () => ({ responseMs: 500 }));
      await client.put(leader, "k", "old");
      await client.put(leader, "k", "new");
      assert.equal(await client.get(follower, "k"), "new", "a stale read");
    },
  },
  {
    name: "shuts out an append that arrives after a read has missed it, and proposes its write again",
    detects: [[bugs.keepsLeading, /the late append took effect/]],
    async run(stage, leader) {
      const { term } = leader.server!.log;
      stage.database.beforeNext(leader, "append", () => ({ isReset: true, requestMs: 500 }));
      const outcome = stage.startPut(leader, "k");
      await stage.run(1_000);
      assert.ok(stage.database.tables.records.at(-1)!.term > term, "the late append took effect");
      assert.equal(await stage.client.wait(outcome), "ok");
      assert.equal((await stage.client.put(leader, "k", "v")).header!.revision, 3n);
    },
  },
  {
    name: "acknowledges a write whose append lost its response, and applies it once",
    async run({ client, database }, leader) {
      const before = await client.put(leader, "k", "1");
      database.beforeNext(leader, "append", () => ({ isReset: true }));
      await client.put(leader, "k", "2");
      assert.equal((await client.put(leader, "k", "3")).header!.revision, before.header!.revision + 2n);
    },
  },
  {
    name: "drops a forwarded proposal that arrives in a later term",
    detects: [[bugs.oldProposals, /is applied twice/]],
    async run(stage, leader, follower) {
      const { network } = stage.cluster;
      network.settings = withLatency(800);
      const outcome = stage.startPut(follower, "k");
      await stage.run(5);
      network.settings = healthyNetwork;
      await stage.interruptTerm(leader);
      assert.equal(await stage.client.wait(outcome), "ok");
      await stage.client.put(leader, "k", "later");
      await stage.run(1_000);
      assert.equal(await stage.client.get(follower, "k"), "later", "a write took effect twice");
    },
  },
  {
    name: "ignores the heartbeats of a leader that has not noticed the end of its term",
    size: 2,
    detects: [[bugs.anyHeartbeat, /follows the old leader/]],
    async run(stage, leader, follower) {
      // The claim of a process that has died since.
      const { term, commitIndex } = leader.server!.log;
      const claim = firstRecord({ index: (commitIndex + 1) as RaftIndex, term: (term + 1) as Term });
      await stage.database.operate(async (store) => assert.ok(await store.append(claim, term)));
      await stage.client.get(follower, "k");
      assert.ok(leader.server!.isLeader);
      assert.notEqual(follower.server!.log.leader, leader.id, "follows the old leader");
      await stage.client.put(follower, "k", "v");
    },
  },
  {
    name: "keeps an idle leader that a new member cannot reach, and admits that member once it can",
    size: 1,
    detects: [[bugs.hastyNewcomer, /the new member took over/]],
    async run(stage, leader) {
      const { term } = leader.server!.log;
      const { index } = stage.check.truth;
      const newcomer = stage.add();
      stage.isolate(newcomer);
      await stage.run(45_000);
      assert.deepEqual(
        [newcomer.isServing, stage.check.truth.index],
        [false, index],
        "the new member took over",
      );
      await stage.client.put(leader, "k", "v");
      stage.cluster.network.heal();
      assert.equal(await stage.client.get(await stage.serving(newcomer), "k"), "v");
      assert.equal(leader.server!.log.term, term);
    },
  },
  {
    name: "keeps its leader and serves reads while the members are cut off from each other",
    detects: [[bugs.idleLeader, /a follower claimed the log/]],
    async run(stage, leader, second, third) {
      const { header } = await stage.client.put(leader, "k", "old");
      for (const member of [second, third]) stage.isolate(member);
      await stage.run(4_000);
      const status = await stage.client.call(second, "status", {});
      assert.equal(status.raftTerm, header!.raftTerm, "a follower claimed the log");
      assert.equal(status.leader, 0n);
      await stage.client.put(leader, "k", "new");
      assert.equal(await stage.client.get(second, "k"), "new");
    },
  },
  {
    name: "replaces a leader that is cut off from the store, and ends its watches",
    detects: [[bugs.overdueHeartbeats, /not within 3500 ms: a new leader/]],
    async run(stage, leader, follower) {
      const watched = stage.watch(leader);
      stage.database.unreachable.add(leader);
      void stage.startPut(leader, "k");
      await stage.newLeader(follower, leader, 3_500);
      await stage.client.put(follower, "k", "v");
      await stage.until("the watch ends", () => watched.error !== undefined, 5_000);
      assert.equal(watched.error, errors.noLeader.text);
    },
  },
  {
    name: "ends the watches of a follower that is cut off from the store",
    detects: [[bugs.anyLeader, /not within 5000 ms: the watch ends/]],
    async run(stage, leader, follower) {
      const watched = stage.watch(follower);
      stage.database.unreachable.add(follower);
      await stage.client.put(leader, "k", "v");
      await stage.until("the watch ends", () => watched.error !== undefined, 5_000);
      assert.equal(watched.error, errors.noLeader.text);
    },
  },
  {
    name: "fails no write when leadership is transferred under load",
    async run(stage, ...members) {
      const { cluster, client } = stage;
      cluster.network.settings = withLatency(1);
      const outcomes: Promise<string>[] = [];
      const putSoon = () => {
        outcomes.push(stage.startPut(members[outcomes.length % 3]!, "k"));
        timer = cluster.events.after(0.5, putSoon);
      };
      let timer = cluster.events.after(0, putSoon);
      for (const target of [members[1], members[2], members[0]]) {
        await client.call(cluster.leader!, "moveLeader", { targetID: target.id! });
        assert.equal(cluster.leader, target);
      }
      timer.cancel();
      const failed = (await client.wait(Promise.all(outcomes))).filter((outcome) => outcome !== "ok");
      assert.equal(failed.join(), "");
      assert.ok(outcomes.length > 50);
    },
  },
];
