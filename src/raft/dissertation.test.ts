/**
 * Tests for the additions to the Raft paper in Ongaro's dissertation ("Consensus: Bridging Theory and
 * Practice"), by section.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeTransition, ConfChangeType } from "../codec/conf-change.ts";
import { createMessage, MessageType } from "../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../lib/ids.ts";
import { Cluster } from "./testing/cluster.ts";

const memberId = (id: number) => BigInt(id) as MemberId;
const encode = (text: string) => new TextEncoder().encode(text);

describe("3.10 leadership transfer", () => {
  it("completes immediately if the target is up to date", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).transferLeader(memberId(2));
    cluster.settle();
    assert.equal(cluster.node(2).role, "leader");
    assert.equal(cluster.node(1).leader, 2n);
  });

  it("is forwarded to the leader by a follower", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(3).transferLeader(memberId(2));
    cluster.settle();
    assert.equal(cluster.node(2).role, "leader");
  });

  it("first brings the target's log up to date", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(2);
    cluster.member(1).propose("x");
    cluster.settle();
    cluster.node(1).transferLeader(memberId(2));
    cluster.settle();
    assert.equal(cluster.node(1).role, "leader");
    cluster.heal();
    cluster.advance(1);
    assert.equal(cluster.node(2).role, "leader");
    assert.deepEqual(cluster.member(2).machine.texts, ["x"]);
  });

  it("holds forwarded proposals and passes them to the next leader", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(2);
    cluster.member(1).propose("before"); // so that the target has to catch up first
    cluster.settle();
    cluster.node(1).transferLeader(memberId(2));
    cluster.member(3).propose("held");
    cluster.settle();
    assert.deepEqual(cluster.member(3).machine.texts, ["before"]);
    cluster.heal();
    cluster.advance(2);
    assert.equal(cluster.node(2).role, "leader");
    for (const id of [1, 2, 3]) assert.deepEqual(cluster.member(id).machine.texts, ["before", "held"]);
  });

  it("appends held proposals if the transfer fails", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(2);
    cluster.node(1).transferLeader(memberId(2));
    cluster.advance(3);
    cluster.member(3).propose("held");
    cluster.settle();
    assert.deepEqual(cluster.member(3).machine.texts, []);
    cluster.advance(8);
    assert.equal(cluster.node(1).role, "leader");
    assert.deepEqual(cluster.member(3).machine.texts, ["held"]);
  });

  it("rejects local proposals until the transfer times out", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(2);
    cluster.node(1).transferLeader(memberId(2));
    assert.equal(cluster.member(1).propose("x"), "transferring");
    cluster.advance(9);
    assert.equal(cluster.member(1).propose("x"), "transferring");
    cluster.advance(1);
    assert.equal(cluster.member(1).propose("x"), undefined);
    assert.equal(cluster.node(1).status().leadTransferee, 0n);
  });

  it("ignores a learner, a non-member or the leader as target; a new target replaces the previous one", () => {
    const cluster = new Cluster({ size: 4, learners: 1 });
    cluster.elect(1);
    for (const target of [4, 9, 1]) {
      cluster.node(1).transferLeader(memberId(target));
      assert.equal(cluster.node(1).status().leadTransferee, 0n);
    }
    cluster.isolate(2);
    cluster.node(1).transferLeader(memberId(2));
    cluster.node(1).transferLeader(memberId(3));
    cluster.settle();
    assert.equal(cluster.node(3).role, "leader");
  });

  it("wins votes from members that still have an active leader", () => {
    const cluster = new Cluster({ size: 3, config: { checkQuorum: true, preVote: true } });
    cluster.elect(1);
    cluster.advance(1);
    cluster.node(1).transferLeader(memberId(3));
    cluster.settle();
    assert.equal(cluster.node(3).role, "leader");
  });

  it("is aborted when the target is removed", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(3);
    cluster.node(1).proposeConfChange({
      id: 1n,
      type: ConfChangeType.removeNode,
      nodeId: memberId(3),
      context: new Uint8Array(0),
    });
    cluster.node(1).transferLeader(memberId(3));
    cluster.settle();
    assert.deepEqual(cluster.node(1).confState.voters, [1n, 2n]);
    assert.equal(cluster.member(1).propose("x"), undefined);
  });
});

describe("4.1 and 4.2 single-member changes", () => {
  it("the leader excludes a member from the quorum once its removal is applied", () => {
    const cluster = new Cluster({ size: 4 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange({
      id: 1n,
      type: ConfChangeType.removeNode,
      nodeId: memberId(4),
      context: new Uint8Array(0),
    });
    cluster.settle();
    cluster.isolate(3, 4);
    cluster.member(1).propose("x");
    cluster.settle();
    assert.deepEqual(cluster.member(1).machine.texts, ["x"]);
  });

  it("4.2.3: vote requests are ignored within an election timeout of leader contact", () => {
    const cluster = new Cluster({ size: 3, config: { preVote: false, checkQuorum: true } });
    cluster.elect(1);
    const requestVote = () => {
      const term = (cluster.node(2).term + 1) as Term;
      const request = { type: MessageType.vote, from: memberId(3), to: memberId(2), term };
      cluster.node(2).step(createMessage({ ...request, index: cluster.node(2).lastIndex, logTerm: term }));
      cluster.work(2);
      return cluster.takeType(MessageType.voteResp).length;
    };
    cluster.tick(2, 9);
    assert.equal(requestVote(), 0);
    cluster.tick(2);
    assert.equal(requestVote(), 1);
  });

  it("a non-voter does not campaign", () => {
    const cluster = new Cluster({ size: 2, outsiders: 1 });
    cluster.advance(50);
    assert.equal(cluster.node(3).role, "follower");
    assert.equal(cluster.node(3).term, 0);
  });

  it("the first of two changes in a log is committed, regardless of the persisted commit index", () => {
    const cluster = new Cluster({ size: 3, outsiders: 2 });
    cluster.elect(1);
    for (const nodeId of [4, 5].map(memberId)) {
      const change = { id: 1n, type: ConfChangeType.addNode, nodeId, context: new Uint8Array(0) };
      cluster.node(1).proposeConfChange(change);
      cluster.settle();
    }
    const member = cluster.member(2);
    assert.equal(member.node.commitIndex, 3);
    // Simulate a crash that loses the commit index and the state machine's state.
    member.crash();
    member.disk.hardState = { ...member.disk.hardState!, commit: 0 as RaftIndex };
    member.restart();
    assert.equal(member.node.commitIndex, 2);
    cluster.work(2);
    assert.deepEqual(member.node.confState.voters, [1n, 2n, 3n, 4n]);
  });

  it("a member does not campaign while a committed change is unapplied", () => {
    const cluster = new Cluster({ size: 3, config: { maxApplyingBytes: 1 } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange({
      transition: ConfChangeTransition.auto,
      changes: [{ type: ConfChangeType.addNode, nodeId: memberId(4) }],
      context: new Uint8Array(0),
    });
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.work(3);
    cluster.deliver();
    cluster.work(1);
    cluster.deliver();
    // Member 2 knows that the change is committed but has not applied it.
    const { log } = cluster.core(2);
    assert.ok(log.committed > log.applied);
    cluster.core(2).leader = memberId(0);
    cluster.node(2).campaign();
    assert.equal(cluster.node(2).role, "follower");
    cluster.work(2);
    cluster.node(2).campaign();
    assert.equal(cluster.node(2).role, "preCandidate");
  });
});

describe("6.2 a leader without a quorum", () => {
  it("steps down after an election timeout", () => {
    const cluster = new Cluster({ size: 5, config: { checkQuorum: true } });
    cluster.elect(1);
    cluster.isolate(3, 4, 5);
    cluster.advance(9);
    assert.equal(cluster.node(1).role, "leader");
    cluster.advance(11);
    assert.notEqual(cluster.node(1).role, "leader");
  });

  it("remains leader if checkQuorum is off", () => {
    const cluster = new Cluster({ size: 3, config: { checkQuorum: false } });
    cluster.elect(1);
    cluster.isolate(1);
    cluster.advance(50);
    assert.equal(cluster.node(1).role, "leader");
  });

  it("does not count learners", () => {
    const cluster = new Cluster({ size: 4, learners: 2 });
    cluster.elect(1);
    cluster.isolate(2);
    cluster.advance(20);
    assert.notEqual(cluster.node(1).role, "leader");
  });
});

describe("9.6 pre-vote", () => {
  it("changes neither term nor vote until a majority grants the pre-vote", () => {
    const cluster = new Cluster({ size: 3, config: { checkQuorum: false } });
    cluster.node(1).campaign();
    assert.equal(cluster.node(1).role, "preCandidate");
    cluster.work(1);
    assert.equal(cluster.node(1).term, 0);
    assert.equal(cluster.core(1).vote, 0n);
    assert.deepEqual(
      cluster.wire.map(({ type, term }) => [type, term]),
      [2, 3].map(() => [MessageType.preVote, 1]),
    );
    cluster.deliver();
    cluster.work(2);
    assert.equal(cluster.node(2).term, 0);
    assert.equal(cluster.core(2).vote, 0n);
    cluster.settle();
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.node(1).term, 1);
  });

  it("a partitioned member does not disrupt the cluster when it rejoins", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    const { term } = cluster.node(1);
    cluster.isolate(3);
    cluster.advance(200);
    assert.equal(cluster.node(3).role, "preCandidate");
    assert.equal(cluster.node(3).term, term);
    cluster.heal();
    cluster.advance(3);
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.node(1).term, term);
    assert.equal(cluster.node(3).leader, 1n);
  });

  it("without pre-vote, a member that rejoins with a higher term forces an election and recovers", () => {
    const cluster = new Cluster({ size: 3, config: { preVote: false, checkQuorum: true } });
    cluster.elect(1);
    cluster.isolate(3);
    cluster.advance(100);
    const { term } = cluster.node(3);
    assert.ok(term > cluster.node(1).term);
    cluster.heal();
    cluster.advance(60);
    assert.ok(cluster.leader() !== undefined);
    for (const id of [1, 2, 3]) assert.equal(cluster.node(id).leader, cluster.leader()!.id);
    assert.ok(cluster.node(1).term >= term);
  });

  it("is rejected for a candidate with a stale log", () => {
    const cluster = new Cluster({
      size: 3,
      logs: { 1: [1], 2: [1, 1], 3: [1, 1] },
      config: { checkQuorum: false },
    });
    cluster.core(1).term = 1 as Term;
    cluster.node(1).campaign();
    cluster.settle();
    assert.equal(cluster.node(1).role, "follower");
    assert.equal(cluster.node(1).term, 1);
    cluster.node(2).campaign();
    cluster.settle();
    assert.equal(cluster.node(2).role, "leader");
  });

  it("a candidate with an older term learns the current term", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.core(2).term = 9 as Term;
    cluster.core(3).term = 9 as Term;
    cluster.node(1).campaign();
    cluster.settle();
    assert.equal(cluster.node(1).term, 9);
  });

  it("is skipped in a leadership transfer", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    let preVotes = 0;
    cluster.drop(({ type }) => {
      if (type === MessageType.preVote) preVotes++;
      return false;
    });
    cluster.node(1).transferLeader(memberId(2));
    cluster.settle();
    assert.equal(cluster.node(2).role, "leader");
    assert.equal(preVotes, 0);
  });
});

describe("10.2.1 writing to the leader's disk in parallel", () => {
  it("followers receive entries before the leader has persisted them", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.member(1).propose("x");
    const ready = cluster.member(1).takeReady();
    assert.equal(ready.entries.length, 1);
    assert.equal(ready.messages.filter(({ type }) => type === MessageType.app).length, 2);
  });

  it("a majority of followers commits an entry, and the leader applies it after persisting it", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.member(1).propose("x");
    cluster.member(1).process();
    cluster.deliver();
    cluster.work(2);
    cluster.work(3);
    cluster.deliver();
    assert.equal(cluster.node(1).commitIndex, 2);
    cluster.member(1).process();
    assert.deepEqual(cluster.member(1).machine.texts, []);
    while (cluster.member(1).persistNext());
    cluster.member(1).process();
    assert.deepEqual(cluster.member(1).machine.texts, ["x"]);
  });

  it("the leader's own copy counts only once it is durable", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.isolate(3);
    cluster.member(1).propose("x");
    cluster.member(1).process();
    cluster.deliver();
    cluster.work(2);
    cluster.deliver();
    // Only member 2 has persisted the entry, which is one of three.
    assert.equal(cluster.node(1).commitIndex, 1);
    while (cluster.member(1).persistNext());
    assert.equal(cluster.node(1).commitIndex, 2);
  });

  it("completing a superseded write does not make the overwriting entries durable", () => {
    // Three writes are in flight: entries of term 1, then of term 2, then the term 1 entries again from a new
    // leader. Only the last write makes the in-memory log durable.
    const cluster = new Cluster({ size: 3, config: { preVote: false, checkQuorum: false } });
    const { node, core } = { node: cluster.node(1), core: cluster.core(1) };
    const append = (term: number, logTerms: number[]) => {
      const entries = logTerms.map((logTerm, i) => ({
        type: 0 as const,
        term: logTerm as Term,
        index: (i + 1) as never,
        data: encode(`${logTerm}/${i + 1}`),
      }));
      const from = memberId(term % 2 === 0 ? 2 : 3);
      node.step(createMessage({ type: MessageType.app, from, to: memberId(1), term: term as Term, entries }));
      return node.ready().token;
    };
    const first = append(1, [1, 1, 1]);
    const second = append(2, [2, 2]);
    const third = append(3, [1, 1, 1]);
    assert.deepEqual(cluster.terms(1), [1, 1, 1]);
    node.persisted(first);
    assert.equal(core.log.stable, 0);
    node.persisted(second);
    assert.equal(core.log.stable, 0);
    node.persisted(third);
    assert.equal(core.log.stable, 3);
  });
});
