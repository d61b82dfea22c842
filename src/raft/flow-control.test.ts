/** Tests for the leader's flow control and log retention. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type Message, MessageType } from "../codec/raftpb/message.ts";
import type { MemberId, RaftIndex } from "../lib/ids.ts";
import { Cluster, type ClusterOptions } from "./testing/cluster.ts";

const id = (n: number) => BigInt(n) as MemberId;

/** Creates a two-member cluster whose follower is in the replicate state. */
function createReplicatingCluster(config: ClusterOptions["config"] = {}): Cluster {
  const cluster = new Cluster({ size: 2, config: { checkQuorum: false, ...config } });
  cluster.elect(1);
  assert.equal(progress(cluster).state, "replicate");
  return cluster;
}

const progress = (cluster: Cluster) => cluster.node(1).status().progress.get(id(2))!;

/** Runs the leader and intercepts its appends. */
function appends(cluster: Cluster): Message[] {
  cluster.work(1);
  return cluster.takeType(MessageType.app);
}

describe("appends", () => {
  it("batch all proposals of one Ready", () => {
    const cluster = createReplicatingCluster();
    for (let i = 0; i < 100; i++) cluster.member(1).propose(`${i}`);
    const sent = appends(cluster);
    assert.equal(sent.length, 1);
    assert.equal(sent[0]!.entries.length, 100);
  });

  it("are split by size, with an oversized entry in its own message", () => {
    const cluster = createReplicatingCluster({ maxMessageBytes: 200 });
    for (const size of [68, 68, 68, 1000, 68]) cluster.member(1).propose("x".repeat(size));
    assert.deepEqual(
      appends(cluster).map(({ entries }) => entries.length),
      [2, 1, 1, 1],
    );
  });

  it("are streamed until the window's message limit is reached", () => {
    const cluster = createReplicatingCluster({ maxInflightMessages: 3 });
    for (let i = 0; i < 5; i++) {
      cluster.member(1).propose("x");
      assert.equal(appends(cluster).length, i < 3 ? 1 : 0);
    }
    assert.equal(progress(cluster).inflightFull, true);
    assert.equal(progress(cluster).next, cluster.node(1).lastIndex - 1);
  });

  it("are streamed until the window's byte limit is reached", () => {
    const cluster = createReplicatingCluster({ maxMessageBytes: 100, maxInflightBytes: 250 });
    for (let i = 0; i < 5; i++) cluster.member(1).propose("x".repeat(68));
    assert.equal(appends(cluster).length, 3);
    assert.equal(progress(cluster).inflightBytes, 300);
  });

  it("resume as they are acknowledged", () => {
    const cluster = createReplicatingCluster({ maxMessageBytes: 1, maxInflightMessages: 3 });
    for (let i = 0; i < 6; i++) cluster.member(1).propose("x");
    const first = appends(cluster);
    assert.equal(first.length, 3);
    const { term } = cluster.node(1);
    const index = (first[1]!.index + 1) as RaftIndex;
    cluster.deliverOne({
      ...first[0]!,
      type: MessageType.appResp,
      from: id(2),
      to: id(1),
      term,
      index,
      entries: [],
    });
    assert.deepEqual(
      appends(cluster).map(({ entries }) => entries.length),
      [1, 1],
    );
  });

  it("are sent empty, once per heartbeat response, to detect the loss of a full window", () => {
    const cluster = createReplicatingCluster({ maxMessageBytes: 1, maxInflightMessages: 2 });
    for (let i = 0; i < 4; i++) cluster.member(1).propose("x");
    assert.equal(appends(cluster).length, 2);
    for (let round = 0; round < 3; round++) {
      cluster.tick(1);
      cluster.work(1);
      cluster.deliver();
      cluster.work(2);
      cluster.deliver();
      const sent = appends(cluster);
      assert.deepEqual(
        sent.map(({ entries }) => entries.length),
        [0],
      );
    }
    // The empty appends are rejected, which triggers retransmission.
    cluster.advance(3);
    assert.equal(progress(cluster).match, cluster.node(1).lastIndex);
  });

  it("carry a new commit index exactly once, even without entries", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.member(1).propose("x");
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.work(3);
    const responses = cluster.takeType(MessageType.appResp);
    cluster.deliverOne(responses[0]!);
    const commits = appends(cluster);
    assert.deepEqual(
      commits.map(({ to, commit, entries }) => [to, commit, entries.length]),
      [
        [2n, 2, 0],
        [3n, 2, 0],
      ],
    );
    cluster.deliverOne(responses[1]!);
    assert.equal(appends(cluster).length, 0);
  });

  it("to an unresponsive follower do not block other followers", () => {
    const cluster = new Cluster({ size: 3, config: { maxInflightMessages: 2, checkQuorum: false } });
    cluster.elect(1);
    cluster.isolate(3);
    for (let i = 0; i < 20; i++) {
      cluster.member(1).propose("x");
      cluster.settle();
    }
    assert.equal(cluster.node(2).commitIndex, cluster.node(1).lastIndex);
  });
});

describe("a probe", () => {
  it("sends one message per response", () => {
    const cluster = createReplicatingCluster();
    cluster.node(1).reportUnreachable(id(2));
    assert.equal(progress(cluster).state, "probe");
    for (let i = 0; i < 3; i++) {
      cluster.member(1).propose("x");
      assert.equal(appends(cluster).length, i === 0 ? 1 : 0);
    }
    // A heartbeat response triggers retransmission.
    cluster.advance(2);
    assert.equal(progress(cluster).state, "replicate");
    assert.equal(progress(cluster).match, cluster.node(1).lastIndex);
  });

  it("of an up-to-date member ends with the response to an empty append", () => {
    const cluster = createReplicatingCluster();
    cluster.node(1).reportUnreachable(id(2));
    cluster.advance(1);
    assert.equal(progress(cluster).state, "replicate");
  });
});

describe("log retention", () => {
  it("retains entries for an active follower, up to the byte limit", () => {
    const cluster = new Cluster({
      size: 3,
      config: { keepEntries: 0, maxLogBytes: 5_000, checkQuorum: false, electionTicks: 1000 },
    });
    cluster.elect(1);
    cluster.isolate(3);
    const propose = () => {
      cluster.member(1).propose("x".repeat(68));
      cluster.settle();
      const { node, machine } = cluster.member(1);
      node.createSnapshot(node.appliedIndex, machine.confState);
    };
    for (let i = 0; i < 20; i++) propose();
    assert.equal(cluster.node(1).status().firstIndex, 2);
    for (let i = 0; i < 80; i++) propose();
    const { firstIndex, logBytes } = cluster.node(1).status();
    assert.ok(firstIndex > 40 && logBytes <= 5_000, `${firstIndex} ${logBytes}`);
    cluster.heal();
    cluster.advance(4);
    assert.deepEqual(cluster.member(3).machine.texts, cluster.member(1).machine.texts);
  });

  it("retains entries written during a snapshot transfer until the member catches up", () => {
    const cluster = new Cluster({ size: 3, config: { keepEntries: 0, maxLogBytes: 5_000 } });
    cluster.elect(1);
    const { node, machine } = cluster.member(1);
    const propose = (count: number) => {
      for (let i = 0; i < count; i++) {
        cluster.member(1).propose("x".repeat(68));
        cluster.settle();
        node.createSnapshot(node.appliedIndex, machine.confState);
      }
    };
    cluster.isolate(3);
    propose(100);
    cluster.heal();
    let sent: Message | undefined;
    for (let step = 0; step < 200 && sent === undefined; step++) {
      if (step % 5 === 0) cluster.tick(1);
      for (const id of [1, 2, 3]) cluster.work(id);
      [sent] = cluster.takeType(MessageType.snap);
      cluster.deliver();
    }
    const { index } = sent!.snapshot!.metadata;
    // The transfer is slow: it spans quorum checks, and far more than `maxLogBytes` is written.
    for (let i = 0; i < 4; i++) {
      propose(40);
      cluster.advance(10);
    }
    assert.ok(node.status().logBytes > 10_000);
    assert.ok(
      node.status().firstIndex <= index + 1,
      `first index ${node.status().firstIndex}, snapshot index ${index}`,
    );
    cluster.deliverOne(sent!);
    cluster.settle();
    cluster.advance(4);
    assert.deepEqual(cluster.member(3).machine.texts, machine.texts);
    propose(1);
    assert.ok(node.status().logBytes <= 5_000);
  });

  it("does not retain entries for an inactive member", () => {
    const cluster = new Cluster({ size: 3, config: { keepEntries: 0 } });
    cluster.elect(1);
    cluster.isolate(3);
    cluster.member(1).propose("x");
    cluster.advance(25);
    const { node, machine } = cluster.member(1);
    node.createSnapshot(node.appliedIndex, machine.confState);
    assert.equal(node.status().firstIndex, node.lastIndex + 1);
  });

  it("rejects proposals above maxUncommittedBytes while nothing commits", () => {
    const cluster = createReplicatingCluster({ maxUncommittedBytes: 100 });
    cluster.isolate(2);
    assert.equal(cluster.member(1).propose("x".repeat(90)), undefined);
    assert.equal(cluster.member(1).propose("x".repeat(20)), "too many uncommitted bytes");
    assert.equal(cluster.node(1).status().uncommittedBytes, 90);
    cluster.heal();
    cluster.advance(2);
    assert.equal(cluster.node(1).status().uncommittedBytes, 0);
    assert.equal(cluster.member(1).propose("x".repeat(20)), undefined);
  });
});
