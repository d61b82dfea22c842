/** Tests for catching up a follower with entries that the leader has evicted from memory. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MessageType } from "../codec/raftpb/message.ts";
import type { RaftIndex, Term } from "../lib/ids.ts";
import type { LogRead } from "./log/raft-log.ts";
import { Cluster } from "./testing/cluster.ts";

/** Creates three members with small limits. `serve` performs the log reads of member 1, the leader. */
function setUp(keepEntries = 1000, maxInflightMessages = 512) {
  const reads: LogRead[] = [];
  const seen = { reads: 0, snapshots: 0 };
  const cluster = new Cluster({
    size: 3,
    config: {
      readsDurableLog: true,
      keepEntries,
      maxInflightMessages,
      maxLogBytes: 500,
      maxMessageBytes: 200,
      checkQuorum: false,
    },
    hooks: {
      onReady: (_member, { logReads, messages }) => {
        reads.push(...logReads);
        seen.snapshots += messages.filter(({ type }) => type === MessageType.snap).length;
      },
    },
  });
  const leader = cluster.member(1);
  const write = (count: number) => {
    for (let i = 0; i < count; i++) leader.propose(`entry ${i}`);
    cluster.settle();
    leader.node.createSnapshot(leader.machine.index as RaftIndex, cluster.confState);
  };
  const serve = (succeeds = (_read: LogRead) => true) => {
    leader.node.tick();
    for (cluster.settle(); reads.length > 0; cluster.settle()) {
      const read = reads.shift()!;
      seen.reads++;
      const entries = leader.disk.entries.slice(read.after, Math.min(read.after + 5, read.last.index));
      const prevTerm = (leader.disk.term(read.after) ?? 0) as Term;
      leader.node.logRead(read, succeeds(read) ? { prevTerm, entries } : undefined);
    }
  };
  const assertCaughtUp = () => assert.deepEqual(cluster.member(3).machine.texts, leader.machine.texts);
  const lagBy = (count: number) => {
    cluster.elect(1);
    cluster.isolate(3);
    write(count);
    leader.node.reportUnreachable(cluster.member(3).id);
    cluster.heal();
  };
  return { cluster, seen, write, serve, lagBy, assertCaughtUp };
}

describe("a follower whose next entry was evicted from the leader's memory", () => {
  it("receives it from the durable log", () => {
    const { seen, serve, lagBy, assertCaughtUp } = setUp();
    lagBy(200);
    serve();
    assertCaughtUp();
    assert.equal(seen.snapshots, 0);
  });

  it("receives it from the durable log if it lacks keepEntries before the latest snapshot, and any number after it", () => {
    const { cluster, seen, serve, lagBy, assertCaughtUp } = setUp(100);
    lagBy(90);
    cluster.isolate(3);
    for (let i = 0; i < 50; i++) cluster.member(1).propose("after the snapshot");
    cluster.settle();
    cluster.heal();
    serve();
    assertCaughtUp();
    assert.equal(seen.snapshots, 0);
  });

  it("receives a snapshot if the read fails", () => {
    const { seen, serve, lagBy, assertCaughtUp } = setUp();
    lagBy(200);
    serve(() => false);
    assertCaughtUp();
    assert.deepEqual(seen, { reads: 1, snapshots: 1 });
  });

  it("receives a snapshot if it lacks more than keepEntries", () => {
    const { seen, serve, lagBy, assertCaughtUp } = setUp(100);
    lagBy(200);
    serve();
    assertCaughtUp();
    assert.deepEqual(seen, { reads: 0, snapshots: 1 });
  });

  it("receives more than the default keepEntries from the durable log, unless the server declines", () => {
    for (const isCheaper of [true, false]) {
      const { seen, serve, lagBy, assertCaughtUp } = setUp(5000);
      lagBy(5100);
      serve((read) => isCheaper || !read.isOptional);
      assertCaughtUp();
      assert.equal(seen.snapshots, isCheaper ? 0 : 1);
    }
  });

  it("is sent a bounded window, and recovers when all of it is lost", () => {
    const { cluster, seen, serve, lagBy, assertCaughtUp } = setUp();
    lagBy(500);
    cluster.drop(({ type, index }) => type === MessageType.app && index > 20);
    for (let i = 0; i < 5; i++) serve();
    assert.ok(seen.reads < 20, `${seen.reads} reads`);
    cluster.heal();
    serve();
    assertCaughtUp();
    assert.equal(seen.snapshots, 0);
  });

  it("recovers when a window that was sent from memory is lost", () => {
    const { cluster, seen, write, serve, assertCaughtUp } = setUp(1000, 4);
    cluster.elect(1);
    cluster.isolate(3);
    write(200);
    cluster.heal();
    serve();
    assertCaughtUp();
    assert.equal(seen.snapshots, 0);
  });

  it("has a long conflicting suffix replaced in few probes", () => {
    const { cluster, seen, write, serve, assertCaughtUp } = setUp();
    cluster.elect(3);
    cluster.isolate(3);
    for (let i = 0; i < 300; i++) cluster.member(3).propose("never committed");
    cluster.settle();
    cluster.elect(2);
    for (let i = 0; i < 400; i++) cluster.member(2).propose("x");
    cluster.settle();
    cluster.elect(1);
    write(50);
    cluster.heal();
    serve();
    assertCaughtUp();
    assert.equal(seen.snapshots, 0);
    assert.ok(seen.reads < 450 / 5 + 15, `${seen.reads} reads`);
  });
});
