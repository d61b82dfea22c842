/** Section 6.4 of Ongaro's dissertation: linearizable reads. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MessageType } from "../codec/raftpb/message.ts";
import type { MemberId } from "../lib/ids.ts";
import { Cluster } from "./testing/cluster.ts";

const memberId = (id: number) => BigInt(id) as MemberId;
const encode = (text: string) => new TextEncoder().encode(text);

describe("6.4 linearizable reads", () => {
  it("the leader completes a read once a quorum responds to a later heartbeat", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.member(1).propose("x");
    cluster.settle();
    cluster.node(1).readIndex(encode("a"));
    cluster.node(1).readIndex(encode("b"));
    cluster.work(1);
    assert.deepEqual(cluster.member(1).reads, []);
    // One heartbeat round confirms both reads.
    assert.equal(cluster.wire.filter(({ type }) => type === MessageType.heartbeat).length, 2);
    cluster.settle();
    assert.deepEqual(cluster.member(1).reads, [
      { index: 2, context: encode("a") },
      { index: 2, context: encode("b") },
    ]);
  });

  it("responses to earlier heartbeats do not confirm a read", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).readIndex(encode("a"));
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.work(3);
    const responses = cluster.takeType(MessageType.heartbeatResp);
    cluster.node(1).readIndex(encode("b"));
    for (const response of responses) cluster.deliverOne(response);
    cluster.member(1).process();
    assert.deepEqual(cluster.member(1).reads, [{ index: 1, context: encode("a") }]);
  });

  it("a leader without a quorum completes no reads", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(1);
    cluster.node(1).readIndex(encode("a"));
    cluster.advance(30);
    assert.deepEqual(cluster.member(1).reads, []);
  });

  it("a new leader completes reads only after committing an entry from its term", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.core(2).leader = memberId(0);
    cluster.core(3).leader = memberId(0);
    cluster.node(2).campaign();
    // Drop the new leader's appends at first.
    cluster.drop(({ type, from }) => type === MessageType.app && from === 2n);
    cluster.settle();
    assert.equal(cluster.node(2).role, "leader");
    cluster.node(2).readIndex(encode("a"));
    cluster.advance(2);
    assert.deepEqual(cluster.member(2).reads, []);
    cluster.heal();
    cluster.advance(2);
    assert.deepEqual(cluster.member(2).reads, [{ index: 2, context: encode("a") }]);
  });

  it("followers and learners get the leader's index", () => {
    const cluster = new Cluster({ size: 3, learners: 1 });
    cluster.elect(1);
    for (const id of [2, 3]) {
      assert.equal(cluster.node(id).readIndex(encode(`${id}`)), undefined);
      cluster.settle();
      assert.deepEqual(cluster.member(id).reads, [{ index: 1, context: encode(`${id}`) }]);
    }
  });

  it("a follower that forms a quorum with the leader needs no heartbeat round", () => {
    for (const [size, learners, heartbeats] of [
      [3, 0, 0],
      [4, 0, 3],
      [5, 0, 4],
      [4, 1, 3],
    ] as const) {
      const cluster = new Cluster({ size, learners });
      cluster.elect(1);
      cluster.node(size).readIndex(encode("a"));
      cluster.work(size);
      cluster.deliver();
      cluster.work(1);
      assert.equal(cluster.takeType(MessageType.heartbeat).length, heartbeats);
      assert.equal(cluster.takeType(MessageType.readIndexResp).length, heartbeats === 0 ? 1 : 0);
    }
  });

  it("a follower that has voted in a later term ignores the old leader's read index", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(2).readIndex(encode("a"));
    cluster.work(2);
    const [request] = cluster.takeType(MessageType.readIndex);
    cluster.isolate(1);
    cluster.elect(3);
    cluster.heal();
    assert.equal(cluster.node(1).role, "leader");
    cluster.deliverOne(request!);
    cluster.work(1);
    cluster.deliverOne(cluster.takeType(MessageType.readIndexResp)[0]!);
    cluster.work(2);
    assert.deepEqual(cluster.member(2).reads, []);
  });

  it("the number of pending reads is limited", () => {
    const cluster = new Cluster({ size: 3, config: { maxPendingReads: 2 } });
    cluster.elect(1);
    cluster.isolate(1);
    assert.equal(cluster.node(1).readIndex(encode("a")), undefined);
    assert.equal(cluster.node(1).readIndex(encode("b")), undefined);
    assert.equal(cluster.node(1).readIndex(encode("c")), "too many pending reads");
  });
});
