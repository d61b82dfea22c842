/** Section 6 of the Raft paper: cluster membership changes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeTransition, ConfChangeType, type ConfChangeV2 } from "../codec/conf-change.ts";
import { encodeConfChangeV2 } from "../codec/conf-change-wire.ts";
import { EntryType } from "../codec/raftpb/entry.ts";
import { createMessage, MessageType } from "../codec/raftpb/message.ts";
import type { MemberId, Term } from "../lib/ids.ts";
import { Cluster } from "./testing/cluster.ts";
import { createEntry } from "./testing/member.ts";
import { memberId, plain } from "./testing/paper.ts";

/** Parses a change in log notation, such as `v4 l5 r1`. */
function change(text: string, transition: ConfChangeTransition = ConfChangeTransition.auto): ConfChangeV2 {
  const types = {
    v: ConfChangeType.addNode,
    l: ConfChangeType.addLearnerNode,
    r: ConfChangeType.removeNode,
    u: ConfChangeType.updateNode,
  };
  const changes = text
    .split(" ")
    .filter((part) => part !== "")
    .map((part) => ({
      type: types[part[0] as keyof typeof types],
      nodeId: BigInt(part.slice(1)) as MemberId,
    }));
  return { transition, changes, context: new Uint8Array(0) };
}

const { jointExplicit, jointImplicit } = ConfChangeTransition;

describe("6 cluster membership changes", () => {
  it("a change takes effect on each member when it is applied", () => {
    const cluster = new Cluster({ size: 3, outsiders: 1 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("v4"));
    assert.deepEqual(cluster.node(1).confState.voters, [1n, 2n, 3n]);
    cluster.advance(2);
    for (const id of [1, 2, 3, 4]) {
      assert.deepEqual(cluster.node(id).confState.voters, [1n, 2n, 3n, 4n], `member ${id}`);
    }
  });

  it("a second change is rejected until the first is applied", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    assert.equal(cluster.node(1).proposeConfChange(change("v4")), undefined);
    assert.equal(cluster.node(1).proposeConfChange(change("v5")), "conf change not possible now");
    cluster.settle();
    assert.equal(cluster.node(1).proposeConfChange(change("v5")), undefined);
  });

  it("the leader holds a forwarded change until the previous one is applied", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    for (const [id, text] of [
      [1, "v4"],
      [2, "v5"],
      [3, "v6"],
    ] as const) {
      assert.equal(cluster.node(id).proposeConfChange(change(text)), undefined);
    }
    cluster.settle();
    for (const id of [1, 2, 3]) {
      assert.deepEqual(cluster.node(id).confState.voters, [1n, 2n, 3n, 4n, 5n, 6n], `member ${id}`);
    }
  });

  it("a held change is dropped after an election timeout", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.elect(1);
    cluster.drop(({ type }) => type === MessageType.appResp);
    cluster.node(1).proposeConfChange(change("v4"));
    cluster.node(2).proposeConfChange(change("v5"));
    cluster.settle();
    cluster.advance(11);
    cluster.heal();
    cluster.advance(2);
    assert.deepEqual(cluster.node(1).confState.voters, [1n, 2n, 3n, 4n]);
  });

  it("a blocked forwarded change becomes an empty entry if it is batched with other entries", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("v4"));
    const data = encodeConfChangeV2(change("v5"));
    const entry = { ...createEntry(""), type: EntryType.confChangeV2, data };
    cluster.node(2).propose([entry, createEntry("after")]);
    cluster.settle();
    assert.deepEqual(cluster.node(1).confState.voters, [1n, 2n, 3n, 4n]);
    assert.deepEqual(cluster.member(1).machine.texts, ["after"]);
  });

  it("a new leader rejects changes until it has applied its existing log", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(2).campaign();
    cluster.core(2).leader = memberId(0);
    cluster.elect(2);
    assert.equal(cluster.node(2).proposeConfChange(change("v4")), undefined);
    const fresh = new Cluster({ size: 3, logs: { 1: [1, 1] } });
    fresh.node(1).campaign();
    fresh.work(1);
    fresh.deliver();
    fresh.work(2);
    fresh.deliver();
    fresh.work(1);
    fresh.deliver();
    fresh.work(2);
    fresh.deliver();
    assert.equal(fresh.node(1).role, "leader");
    assert.equal(fresh.node(1).proposeConfChange(change("v4")), "conf change not possible now");
    fresh.settle();
    assert.equal(fresh.node(1).proposeConfChange(change("v4")), undefined);
  });

  it("in a joint configuration, an entry needs a majority of both voter sets", () => {
    // Change the voters from 1 2 3 to 1 4 5.
    const cluster = new Cluster({ size: 3, outsiders: 2, config: { checkQuorum: false } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r2 r3 v4 v5", jointExplicit));
    cluster.advance(3);
    assert.deepEqual(cluster.node(1).confState.votersOutgoing, [1n, 2n, 3n]);
    for (const cut of [
      [2, 3],
      [4, 5],
    ]) {
      const { commitIndex } = cluster.node(1);
      cluster.isolate(...cut);
      cluster.member(1).propose(`without ${cut}`);
      cluster.advance(2);
      assert.equal(cluster.node(1).commitIndex, commitIndex, `without ${cut}`);
      cluster.heal();
      cluster.advance(2);
      assert.equal(cluster.node(1).commitIndex, commitIndex + 1);
    }
    // One follower from each set is enough.
    cluster.isolate(3, 5);
    cluster.member(1).propose("with 2 and 4");
    cluster.advance(2);
    assert.equal(cluster.member(1).machine.texts.at(-1), "with 2 and 4");
  });

  it("in a joint configuration, a candidate needs a majority of both voter sets", () => {
    const cluster = new Cluster({ size: 3, outsiders: 2, config: { checkQuorum: false, preVote: false } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r2 r3 v4 v5", jointExplicit));
    cluster.advance(3);
    for (const cut of [
      [2, 3],
      [4, 5],
    ]) {
      cluster.elect(1);
      cluster.core(1).role = "follower";
      cluster.isolate(...cut);
      cluster.node(1).campaign();
      cluster.settle();
      assert.notEqual(cluster.node(1).role, "leader", `without ${cut}`);
      cluster.heal();
    }
    cluster.isolate(3, 5);
    cluster.elect(1);
  });

  it("an explicit joint configuration is left on request, and an implicit one automatically", () => {
    for (const transition of [jointExplicit, jointImplicit]) {
      const cluster = new Cluster({ size: 3 });
      cluster.elect(1);
      cluster.node(1).proposeConfChange(change("v4", transition));
      cluster.settle();
      const joint = cluster.node(1).confState.votersOutgoing.length > 0;
      assert.equal(joint, transition === jointExplicit);
      if (!joint) continue;
      assert.equal(cluster.node(1).proposeConfChange(change("v5")), "conf change not possible now");
      assert.equal(cluster.node(1).proposeConfChange(change("")), undefined);
      cluster.settle();
      assert.deepEqual(cluster.node(1).confState.votersOutgoing, []);
      assert.deepEqual(cluster.node(1).confState.voters, [1n, 2n, 3n, 4n]);
      assert.equal(cluster.node(1).proposeConfChange(change("")), "conf change not possible now");
    }
  });

  it("a batch of changes enters a joint configuration and leaves it automatically", () => {
    const seen: number[] = [];
    const cluster = new Cluster({
      size: 3,
      outsiders: 2,
      hooks: {
        onApply: (member, { type }) => (member.id === 1n && type !== 0 ? seen.push(type) : undefined),
      },
    });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("v4 l5 r3"));
    cluster.advance(3);
    assert.deepEqual(seen, [EntryType.confChangeV2, EntryType.confChangeV2]);
    assert.deepEqual(cluster.node(1).confState, {
      voters: [1n, 2n, 4n],
      learners: [5n],
      votersOutgoing: [],
      learnersNext: [],
      autoLeave: false,
    });
  });

  it("a new leader leaves an inherited joint configuration", () => {
    const cluster = new Cluster({ size: 3, outsiders: 1 });
    cluster.elect(1);
    // All members receive the change, but member 1 is isolated before it can leave the joint configuration.
    cluster.node(1).proposeConfChange(change("v4", jointImplicit));
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.work(3);
    cluster.isolate(1);
    cluster.elect(2);
    cluster.settle();
    assert.deepEqual(cluster.node(2).confState.votersOutgoing, []);
    assert.deepEqual(cluster.node(2).confState.voters, [1n, 2n, 3n, 4n]);
  });

  it("a learner receives the log, but neither counts toward the quorum nor campaigns", () => {
    const cluster = new Cluster({ size: 3, learners: 1, config: { checkQuorum: false } });
    cluster.elect(1);
    const { commitIndex } = cluster.node(1);
    cluster.isolate(2);
    cluster.member(1).propose("x");
    cluster.advance(2);
    assert.equal(cluster.node(1).status().progress.get(memberId(3))?.match, commitIndex + 1);
    assert.equal(cluster.node(1).commitIndex, commitIndex);
    cluster.tick(3, 100);
    assert.equal(cluster.node(3).role, "follower");
    cluster.node(3).campaign();
    assert.equal(cluster.node(3).role, "follower");
  });

  it("a promoted learner votes and counts toward the quorum", () => {
    const cluster = new Cluster({ size: 3, learners: 1, config: { checkQuorum: false } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("v3"));
    cluster.advance(2);
    cluster.isolate(2);
    cluster.member(1).propose("x");
    cluster.advance(2);
    assert.equal(cluster.member(1).machine.texts.at(-1), "x");
    cluster.elect(3);
  });

  it("a learner that is unaware of its promotion still grants votes", () => {
    const cluster = new Cluster({ size: 3, learners: 1 });
    cluster
      .node(3)
      .step(createMessage({ type: MessageType.vote, from: memberId(1), to: memberId(3), term: 5 as Term }));
    cluster.work(3);
    assert.equal(cluster.takeType(MessageType.voteResp)[0]?.reject, false);
  });

  it("a removed leader transfers leadership to an up-to-date member", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r1"));
    cluster.settle();
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.member(1).propose("x"), "removed");
    cluster.advance(1);
    assert.equal(cluster.node(1).role, "follower");
    assert.ok([2n, 3n].includes(cluster.leader()!.id));
    cluster.leader()!.propose("after");
    cluster.settle();
    assert.deepEqual(cluster.leader()!.machine.texts, ["after"]);
  });

  it("a removed leader steps down after an election timeout if no member takes over", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r1"));
    cluster.settle();
    cluster.drop(({ type }) => type === MessageType.timeoutNow);
    cluster.advance(9);
    assert.equal(cluster.node(1).role, "leader");
    cluster.advance(1);
    assert.equal(cluster.node(1).role, "follower");
    cluster.advance(40);
    assert.ok([2n, 3n].includes(cluster.leader()!.id));
  });

  it("a candidate learns from vote rejections that the leader's removal is committed", () => {
    // Member 1 removes itself and member 2 through a joint configuration, then crashes. Member 2 has a longer
    // log than 3 and knows that it was removed. Member 3 does not know this, so it needs two votes from 1, 2
    // and 3.
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r1 r2", jointExplicit));
    cluster.settle();
    cluster.node(1).proposeConfChange(change(""));
    cluster.work(1);
    cluster.deliver();
    for (const id of [2, 3]) cluster.work(id);
    cluster.drop(({ to }) => to === 3n);
    cluster.deliver();
    cluster.member(1).propose("only on 2");
    cluster.settle();
    assert.deepEqual(cluster.node(2).confState.voters, [3n]);
    assert.ok(cluster.node(2).lastIndex > cluster.node(3).lastIndex);
    cluster.member(1).crash();
    cluster.heal();
    assert.deepEqual(cluster.node(3).confState.votersOutgoing, [1n, 2n, 3n]);
    cluster.advance(60);
    assert.equal(cluster.node(3).role, "leader");
    assert.deepEqual(cluster.node(3).confState.voters, [3n]);
  });

  it("with stepDownOnRemoval off, a removed leader remains leader but rejects proposals", () => {
    const cluster = new Cluster({ size: 3, config: { stepDownOnRemoval: false, checkQuorum: false } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r1"));
    cluster.settle();
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.member(1).propose("x"), "removed");
  });

  it("removing a member can commit entries that were waiting for it", () => {
    const cluster = new Cluster({ size: 2, config: { checkQuorum: false } });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("r2"));
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.deliver();
    cluster.isolate(2);
    cluster.member(1).propose("x");
    cluster.settle();
    assert.deepEqual(cluster.node(1).confState.voters, [1n]);
    assert.deepEqual(cluster.member(1).machine.texts, ["x"]);
  });

  it("a removed member cannot disrupt members that have an active leader", () => {
    const cluster = new Cluster({ size: 4, config: { preVote: false } });
    cluster.elect(1);
    cluster.isolate(4);
    cluster.node(1).proposeConfChange(change("r4"));
    cluster.settle();
    const { term } = cluster.node(1);
    cluster.heal();
    for (let i = 0; i < 10; i++) {
      cluster.node(4).campaign();
      cluster.advance(3);
    }
    assert.equal(cluster.node(1).role, "leader");
    assert.equal(cluster.node(1).term, term);
  });

  it("a voter becomes a learner only when the joint configuration is left", () => {
    const cluster = new Cluster({ size: 3 });
    cluster.elect(1);
    cluster.node(1).proposeConfChange(change("l3", jointExplicit));
    cluster.settle();
    assert.deepEqual(cluster.node(1).confState.learnersNext, [3n]);
    assert.deepEqual(cluster.node(1).confState.learners, []);
    cluster.node(1).proposeConfChange(change(""));
    cluster.settle();
    assert.deepEqual(cluster.node(3).confState.learners, [3n]);
    assert.equal(cluster.node(3).status().isLearner, true);
  });
});
