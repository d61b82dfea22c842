/**
 * Tests for sections 5.1 and 5.2 of the Raft paper ("In Search of an Understandable Consensus Algorithm").
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createMessage, MessageType } from "../codec/raftpb/message.ts";
import { noMember } from "../lib/ids.ts";
import { etcliteMarker } from "./etcd-presence.ts";
import { Cluster } from "./testing/cluster.ts";
import { createEntry } from "./testing/member.ts";
import { message, plain, sent } from "./testing/paper.ts";

describe("5.1 basics: terms", () => {
  const roles = {
    follower: (_: Cluster) => {},
    candidate: (cluster: Cluster) => cluster.node(1).campaign(),
    leader: (cluster: Cluster) => cluster.elect(1),
  };
  for (const [role, prepare] of Object.entries(roles)) {
    it(`a ${role} that sees a higher term adopts it and becomes a follower`, () => {
      const cluster = new Cluster({ size: 3, config: plain });
      prepare(cluster);
      assert.equal(cluster.node(1).role, role);
      cluster.node(1).step(message({ type: MessageType.app, from: 2, to: 1, term: 9 }));
      assert.equal(cluster.node(1).role, "follower");
      assert.equal(cluster.node(1).term, 9);
      assert.equal(cluster.node(1).leader, 2n);
      assert.equal(cluster.core(1).vote, 0n);
    });
  }

  it("requests with a stale term are ignored", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.elect(1);
    cluster.elect(2);
    const term = cluster.node(1).term;
    const before = cluster.terms(1);
    cluster.node(1).step(
      message({
        type: MessageType.app,
        from: 3,
        to: 1,
        term: term - 1,
        index: 0,
        entries: [{ ...createEntry("old"), term: term - 1, index: 1 }],
      }),
    );
    assert.deepEqual(cluster.terms(1), before);
    assert.equal(cluster.node(1).term, term);
  });

  it("term and vote survive a restart", () => {
    const cluster = new Cluster({ size: 1 });
    cluster.elect(1);
    const { term } = cluster.node(1);
    cluster.member(1).crash();
    cluster.member(1).restart();
    assert.equal(cluster.node(1).term, term);
    assert.equal(cluster.core(1).vote, 1n);
  });
});

describe("5.2 leader election", () => {
  it("members start as followers", () => {
    const cluster = new Cluster({ size: 3 });
    for (const member of cluster.members.values()) assert.equal(member.node.role, "follower");
  });

  it("after an election timeout, a follower increments its term, votes for itself and requests votes", () => {
    const cluster = new Cluster({ size: 5, config: { ...plain, randomBelow: () => 0 } });
    cluster.tick(1, 9);
    assert.equal(cluster.node(1).role, "follower");
    cluster.tick(1);
    assert.equal(cluster.node(1).role, "candidate");
    assert.equal(cluster.node(1).term, 1);
    assert.equal(cluster.core(1).vote, 1n);
    assert.deepEqual(
      sent(cluster, MessageType.vote).map(({ to, term }) => [to, term]),
      [2n, 3n, 4n, 5n].map((to) => [to, 1]),
    );
  });

  it("election timeouts are randomized between one and two times electionTicks", () => {
    const seen = new Set<number>();
    for (let random = 0; random < 10; random++) {
      const cluster = new Cluster({ size: 3, config: { ...plain, randomBelow: () => random } });
      let ticks = 0;
      for (; cluster.node(1).role === "follower"; ticks++) cluster.tick(1);
      seen.add(ticks);
    }
    assert.deepEqual(
      [...seen],
      Array.from({ length: 10 }, (_, i) => 10 + i),
    );
  });

  it("with pre-votes, only the first attempt after an etclite leader falls silent has half of the random delay", () => {
    for (let round = 0; round < 20; round++) {
      const random = round % 10;
      const isEtcd = round >= 10;
      const config = { preVote: true, checkQuorum: true, randomBelow: () => random };
      const cluster = new Cluster({ size: 3, config });
      cluster.elect(1);
      const { id: from, term } = cluster.node(1);
      const heartbeat = { type: MessageType.heartbeat, from, to: cluster.node(2).id, term };
      cluster.node(2).step(createMessage({ ...heartbeat, vote: isEtcd ? noMember : etcliteMarker }));
      const ticksUntilAttempt = () => {
        let ticks = 1;
        for (cluster.node(2).tick(); cluster.core(2).electionElapsed > 0; ticks++) cluster.node(2).tick();
        assert.equal(cluster.node(2).role, "preCandidate");
        return ticks;
      };
      assert.deepEqual(
        [ticksUntilAttempt(), ticksUntilAttempt()],
        [10 + (isEtcd ? random : Math.floor(random / 2)), 10 + random],
      );
    }
  });

  it("heartbeats keep followers from starting elections", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.elect(1);
    const { term } = cluster.node(1);
    cluster.advance(200);
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.node(1).term, term);
  });

  // The votes received in a five-member cluster, and the candidate's resulting role.
  const outcomes: [boolean[], string][] = [
    [[], "candidate"],
    [[true], "candidate"],
    [[true, true], "leader"],
    [[true, false, true], "leader"],
    [[false, false], "candidate"],
    [[false, false, true], "candidate"],
    [[false, false, false], "follower"],
    [[true, false, false, false], "follower"],
  ];
  for (const [votes, role] of outcomes) {
    it(`votes [${votes}] in a cluster of five result in role ${role}`, () => {
      const cluster = new Cluster({ size: 5, config: plain });
      cluster.node(1).campaign();
      cluster.work(1);
      votes.forEach((granted, i) => {
        const from = i + 2;
        cluster.node(1).step(message({ type: MessageType.voteResp, from, to: 1, term: 1, reject: !granted }));
        // A second response from the same member is ignored.
        cluster.node(1).step(message({ type: MessageType.voteResp, from, to: 1, term: 1 }));
      });
      assert.equal(cluster.node(1).role, role);
    });
  }

  it("a single member elects itself", () => {
    const cluster = new Cluster({ size: 1 });
    cluster.advance(20);
    assert.equal(cluster.node(1).role, "leader");
  });

  it("a member votes for only the first candidate of a term, and repeats that vote on request", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    const requestVote = (from: number) => {
      cluster.node(1).step(message({ type: MessageType.vote, from, to: 1, term: 5 }));
      cluster.work(1);
      return cluster.takeType(MessageType.voteResp).map(({ to, reject }) => [to, reject]);
    };
    assert.deepEqual(requestVote(2), [[2n, false]]);
    assert.deepEqual(requestVote(3), [[3n, true]]);
    assert.deepEqual(requestVote(2), [[2n, false]]);
  });

  it("a member that follows a leader supports no other candidate of that term, even if it has not voted", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.node(1).step(message({ type: MessageType.heartbeat, from: 2, to: 1, term: 5 }));
    for (const type of [MessageType.preVote, MessageType.vote])
      cluster.node(1).step(message({ type, from: 3, to: 1, term: 5 }));
    cluster.work(1);
    assert.deepEqual(
      cluster.take(({ to }) => to === 3n).map(({ reject }) => reject),
      [true, true],
    );
  });

  it("a vote survives a crash", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.node(1).step(message({ type: MessageType.vote, from: 2, to: 1, term: 5 }));
    cluster.work(1);
    assert.equal(cluster.takeType(MessageType.voteResp)[0]?.reject, false);
    cluster.member(1).crash();
    cluster.member(1).restart();
    cluster.node(1).step(message({ type: MessageType.vote, from: 3, to: 1, term: 5 }));
    cluster.work(1);
    assert.equal(cluster.takeType(MessageType.voteResp)[0]?.reject, true);
  });

  it("a vote is sent only after it is durable", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.node(1).step(message({ type: MessageType.vote, from: 2, to: 1, term: 5 }));
    cluster.member(1).process();
    assert.equal(cluster.takeType(MessageType.voteResp).length, 0);
    assert.equal(cluster.member(1).disk.pending[0]?.ready.hardState?.vote, 2n);
    cluster.member(1).persistNext();
    cluster.member(1).process();
    assert.equal(cluster.takeType(MessageType.voteResp).length, 1);
  });

  it("a candidate counts its own vote only after it is durable", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.node(1).campaign();
    cluster.member(1).process();
    cluster.node(1).step(message({ type: MessageType.voteResp, from: 2, to: 1, term: 1 }));
    assert.equal(cluster.node(1).role, "candidate");
    cluster.member(1).persistNext();
    assert.equal(cluster.node(1).role, "leader");
  });

  it("a candidate follows a leader of its own term", () => {
    for (const type of [MessageType.app, MessageType.heartbeat]) {
      const cluster = new Cluster({ size: 3, config: plain });
      cluster.node(1).campaign();
      cluster.node(1).step(message({ type, from: 2, to: 1, term: 1 }));
      assert.equal(cluster.node(1).role, "follower");
      assert.equal(cluster.node(1).leader, 2n);
    }
  });

  it("a split vote is resolved in a new term after the next timeout", () => {
    const cluster = new Cluster({ size: 4, config: plain });
    cluster.node(1).campaign();
    cluster.node(2).campaign();
    cluster.work(1);
    cluster.work(2);
    // Member 3 votes for 1, and member 4 votes for 2.
    cluster.take(({ from, to }) => (from === 1n && to === 4n) || (from === 2n && to === 3n));
    cluster.settle();
    assert.equal(cluster.leader(), undefined);
    cluster.advance(60);
    assert.ok(cluster.leader() !== undefined);
    assert.ok(cluster.leader()!.node.term > 1);
  });
});
