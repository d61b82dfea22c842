import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { MessageType } from "../codec/raftpb/message.ts";
import { LostEntriesError } from "../lib/assert.ts";
import { noMember, type RaftIndex, type Term } from "../lib/ids.ts";
import { Cluster } from "./testing/cluster.ts";
import { createEntry } from "./testing/member.ts";
import { message, plain, sent } from "./testing/paper.ts";

/** Member 1 leads term 1. Entries 2 and 3 are committed, and member 3 lacks them. */
function committedOnTwo(): Cluster {
  const cluster = new Cluster({ size: 3 });
  cluster.elect(1);
  cluster.isolate(3);
  cluster.node(1).propose([createEntry("a"), createEntry("b")]);
  cluster.advance(2);
  cluster.heal();
  return cluster;
}

/** Restarts a member with only its first `kept` entries, in term 1 and without a vote. */
function loseTail(cluster: Cluster, id: number, kept: number, { isNoticed = true } = {}): void {
  const member = cluster.member(id);
  member.crash(0, 0);
  member.disk.entries.length = kept;
  member.disk.checkpoint = { index: 0, confState: cluster.confState, texts: [] };
  const state = { term: 1 as Term, vote: noMember, commit: 1 as RaftIndex };
  member.disk.hardState = isNoticed ? { ...state, isRecovering: true } : state;
  member.restart();
}

function assertRecovered(cluster: Cluster, entriesOfTerm1: number): void {
  cluster.advance(150);
  for (const id of cluster.members.keys()) {
    assert.equal(cluster.terms(id).filter((term) => term === 1).length, entriesOfTerm1);
    assert.equal(cluster.node(id).commitIndex, cluster.leader()!.node.lastIndex);
    assert.equal(cluster.member(id).disk.hardState!.isRecovering, undefined);
  }
}

describe("a member that has lost the end of its log", () => {
  it("elects no leader while the only other copy is unreachable, also after a restart", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1);
    cluster.isolate(1);
    cluster.advance(60);
    cluster.member(2).crash(0, 0);
    cluster.member(2).restart();
    cluster.advance(60);
    assert.equal(cluster.leader(), undefined);
    assert.deepEqual(cluster.node(2).awaitedVoters, [cluster.member(1).id]);
    cluster.heal();
    assertRecovered(cluster, 3);
  });

  it("learns of the loss from the leader's commit index", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1, { isNoticed: false });
    cluster.isolate(3);
    cluster.advance(1);
    cluster.heal();
    cluster.isolate(1);
    cluster.advance(60);
    assert.equal(cluster.leader(), undefined);
    cluster.heal();
    assertRecovered(cluster, 3);
  });

  it("does not commit the entries that the lost ones had overwritten", () => {
    const cluster = new Cluster({ size: 3, logs: { 1: [1, 2], 2: [1, 1, 1], 3: [1, 2] } });
    const stale = [...cluster.member(2).disk.entries];
    cluster.elect(1);
    cluster.member(2).disk.entries = stale;
    loseTail(cluster, 2, 3, { isNoticed: false });
    assertRecovered(cluster, 1);
  });

  it("helps a replaced leader neither to commit nor to confirm a read", () => {
    const cluster = new Cluster({ size: 3, config: { checkQuorum: false } });
    cluster.elect(1);
    cluster.isolate(1);
    cluster.elect(3);
    loseTail(cluster, 2, 1);
    cluster.heal();
    cluster.isolate(3);
    cluster.node(1).propose([createEntry("a")]);
    cluster.node(1).readIndex(Uint8Array.of(1));
    cluster.advance(3);
    cluster.node(2).readIndex(Uint8Array.of(2));
    cluster.advance(30);
    assert.equal(cluster.node(2).lastIndex, 2);
    assert.equal(cluster.node(1).commitIndex, 1);
    assert.deepEqual([...cluster.member(1).reads, ...cluster.member(2).reads], []);
  });

  it("acknowledges only the entries that it has, although the leader has committed more", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1);
    const append = { type: MessageType.app, from: 1, to: 2, term: 1, index: 1, logTerm: 1, commit: 3 };
    cluster.node(2).step(message(append));
    assert.deepEqual(
      sent(cluster, MessageType.appResp).map(({ index }) => index),
      [1],
    );
  });

  it("sends its vote as a rejection, for candidates that know no conditional votes", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1);
    cluster.node(3).campaign();
    cluster.work(3);
    cluster.deliver();
    cluster.work(2);
    assert.deepEqual(
      cluster.takeType(MessageType.preVoteResp).map(({ reject }) => reject),
      [true],
    );
  });
});

describe("members that have all lost the ends of their logs", () => {
  for (const lengths of [
    [1, 3, 2],
    [2, 1, 1],
    [1, 2],
    [1, 2, 1, 1, 3],
  ]) {
    it(`keep the longest of ${lengths}`, () => {
      const cluster = new Cluster({ size: lengths.length });
      cluster.elect(1);
      cluster.node(1).propose([createEntry("a"), createEntry("b"), createEntry("c")]);
      cluster.advance(2);
      for (const [at, kept] of lengths.entries()) loseTail(cluster, at + 1, kept);
      const longest = Math.max(...lengths);
      cluster.isolate(lengths.indexOf(longest) + 1);
      cluster.advance(60);
      assert.equal(cluster.leader(), undefined);
      cluster.heal();
      assertRecovered(cluster, longest);
    });
  }
});

describe("a majority that has lost committed entries unnoticed", () => {
  it("leaves the leadership to a reachable member that has them", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1, { isNoticed: false });
    // A member that has heard from a leader would ignore the request.
    for (const id of [1, 3]) {
      cluster.member(id).crash(0, 0);
      cluster.member(id).restart();
    }
    cluster.node(2).campaign();
    cluster.settle();
    assert.equal(cluster.leader(), undefined);
    assertRecovered(cluster, 3);
  });

  for (const [log, role] of [
    [[1, 2], "follower"],
    [[1, 1, 1, 1], "follower"],
    [[1, 2, 2], "leader"],
    [[1, 3], "leader"],
  ] as const) {
    it(`makes a candidate with the terms ${log} a ${role} if a voter has committed entry 3 of term 2`, () => {
      const cluster = new Cluster({ size: 5, config: plain, logs: { 1: log, 2: [1, 2, 2] } });
      const node = cluster.node(1);
      node.campaign();
      cluster.work(1);

      const response = { type: MessageType.voteResp, to: 1, term: node.term };
      node.step(message({ ...response, from: 2, reject: true, commit: 3, logTerm: 2 }));
      node.step(message({ ...response, from: 3, reject: true, commit: 2, logTerm: 1 }));
      for (const from of [4, 5]) node.step(message({ ...response, from }));
      assert.equal(node.role, role);
    });
  }

  it("does not overwrite them on a member that returns later", () => {
    const cluster = committedOnTwo();
    loseTail(cluster, 2, 1, { isNoticed: false });
    cluster.isolate(1);
    cluster.elect(2);
    cluster.heal();
    assert.throws(() => cluster.advance(5), LostEntriesError);
    assert.deepEqual(cluster.terms(1), [1, 1, 1]);
  });

  it("stops a member that returns with more of them, although the leader's empty probe matches", () => {
    const cluster = new Cluster({ size: 3, config: plain });
    cluster.elect(1);
    cluster.node(1).propose(["a", "b", "c", "d"].map((data) => createEntry(data)));
    cluster.advance(2);
    for (const id of [2, 3]) loseTail(cluster, id, 1, { isNoticed: false });

    cluster.isolate(1);
    cluster.elect(2);
    cluster.node(2).propose([createEntry("large".repeat(100))]);
    cluster.settle();
    cluster.heal();
    assert.throws(() => cluster.advance(5), LostEntriesError);
  });
});

describe("an append that starts at or before the commit index", () => {
  /** Member 2 has committed the terms 1, 1, 2, 2, 2, and has compacted its log up to `compacted`. */
  function followerOfTerm2(compacted: number): Cluster {
    const cluster = new Cluster({ size: 3, logs: { 1: [1, 1], 2: [1, 1], 3: [1, 1] } });
    cluster.elect(1);
    cluster.node(1).propose([createEntry("a"), createEntry("b")]);
    cluster.advance(2);
    if (compacted > 0) cluster.member(2).compact(compacted);
    return cluster;
  }

  const appendAfter = (index: number, logTerm: number) =>
    message({ type: MessageType.app, from: 3, to: 2, term: 4, index, logTerm });

  for (const [index, logTerm, compacted] of [
    [5, 3, 0],
    [3, 1, 0],
    [3, 3, 5],
  ] as const) {
    it(`stops a member if it has term ${logTerm} at entry ${index}, with ${compacted} entries compacted`, () => {
      const node = followerOfTerm2(compacted).node(2);
      assert.throws(() => node.step(appendAfter(index, logTerm)), LostEntriesError);
    });
  }

  it("is acknowledged if its term is possible for a compacted entry", () => {
    const cluster = followerOfTerm2(5);
    for (const append of [appendAfter(2, 1), appendAfter(3, 2)]) {
      cluster.node(2).step(append);
      cluster.work(2);
      assert.deepEqual(
        cluster.takeType(MessageType.appResp).map(({ index, reject }) => [index, reject]),
        [[5, false]],
      );
    }
  });
});

describe("a member that requires entries", () => {
  const logs = { 1: [1, 1], 2: [1, 1], 3: [1, 1, 1] };

  it("votes only for a log that has them", () => {
    const cluster = new Cluster({ size: 3, logs });
    cluster.node(1).requireIndex(3);
    cluster.node(2).campaign();
    cluster.settle();
    assert.equal(cluster.leader(), undefined);

    cluster.isolate(2);
    cluster.elect(3);
    assert.deepEqual(cluster.terms(1), [1, 1, 1, 2]);
  });

  it("campaigns only if it has them", () => {
    const cluster = new Cluster({ size: 3, logs });
    for (const id of [1, 3]) cluster.node(id).requireIndex(3);
    cluster.node(1).campaign();
    cluster.settle();
    assert.equal(cluster.leader(), undefined);

    cluster.elect(3);
    assert.equal(cluster.leader(), cluster.member(3));
  });
});
