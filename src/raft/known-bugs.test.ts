/**
 * Scripted reproductions of bugs in other Raft implementations that are too rare for random simulation. Each
 * scenario must pass with the real core and fail with the bug injected.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeTransition, ConfChangeType } from "../codec/conf-change.ts";
import { Prng } from "../lib/testing/prng.ts";
import * as bugs from "./testing/bugs.ts";
import { Checker } from "./testing/checker.ts";
import { Cluster, type ClusterOptions } from "./testing/cluster.ts";
import * as configBugs from "./testing/config-bugs.ts";
import type { NodeClass } from "./testing/member.ts";
import { memberId, plain } from "./testing/paper.ts";

const { addNode, removeNode, addLearnerNode } = ConfChangeType;

/** Creates a cluster with a Checker attached. `settle` settles the cluster and checks every member. */
function createCheckedCluster(options: ClusterOptions, nodeClass: NodeClass | undefined) {
  const cluster: Cluster = new Cluster({
    config: plain,
    ...options,
    ...(nodeClass === undefined ? {} : { nodeClass }),
    hooks: {
      onReady: (member, ready) => checker.onReady(member, ready),
      onPersisted: (member, ready) => checker.onPersisted(member, ready),
    },
  });
  const checker = new Checker(new Map([...cluster.members.values()].map((member) => [member.id, member])));
  const settle = () => {
    cluster.settle();
    for (const member of cluster.members.values()) checker.observe(member);
  };
  settle();
  return { cluster, settle };
}

function change(cluster: Cluster, at: number, type: ConfChangeType, id: number): void {
  const changes = [{ type, nodeId: memberId(id) }];
  const transition = ConfChangeTransition.auto;
  const rejection = cluster.node(at).proposeConfChange({ transition, changes, context: new Uint8Array(0) });
  assert.equal(rejection, undefined);
}

/** Heals the network and asserts that all voters agree on the configuration and the committed entries. */
function assertConverges(cluster: Cluster, voters: readonly number[], texts: readonly string[]): void {
  cluster.heal();
  cluster.advance(60);
  const ids = voters.map(memberId);
  for (const id of voters) {
    assert.deepEqual(cluster.node(id).confState.voters, ids, `voters on member ${id}`);
    assert.deepEqual(cluster.member(id).machine.texts, texts, `entries on member ${id}`);
  }
}

/** Campaigns up to three times, until the member is the leader. */
function campaignWithRetries(cluster: Cluster, id: number, settle: () => void): void {
  for (let attempt = 0; attempt < 3 && cluster.node(id).role !== "leader"; attempt++) {
    cluster.node(id).campaign();
    settle();
  }
}

/** Two leaders each remove a member without knowing about the other's change. */
function removalsUnderTwoLeaders(nodeClass?: NodeClass): void {
  const { cluster, settle } = createCheckedCluster({ size: 4 }, nodeClass);
  cluster.elect(1);
  settle();
  cluster.isolate(1);
  change(cluster, 1, removeNode, 2);
  cluster.work(1);
  cluster.node(2).campaign();
  for (const id of [2, 3, 4]) {
    cluster.work(id);
    if (cluster.node(2).role !== "leader") cluster.deliver();
  }
  assert.equal(cluster.node(2).role, "leader");
  change(cluster, 2, removeNode, 1);
  // Each side has two of four members, which is a majority if the removed member is not counted.
  cluster.heal();
  cluster.partition([2, 3], [1, 4]);
  settle();
  // Member 1 learns of a higher term.
  cluster.node(4).campaign();
  settle();
  campaignWithRetries(cluster, 1, settle);
  assertConverges(cluster, [2, 3, 4], []);
}

/** A leader's uncommitted change is truncated while an earlier committed change remains in its log. */
function truncatedChange(nodeClass?: NodeClass): void {
  const { cluster, settle } = createCheckedCluster({ size: 3, outsiders: 2 }, nodeClass);
  cluster.elect(1);
  for (const id of [4, 5]) {
    change(cluster, 1, addNode, id);
    settle();
  }
  cluster.isolate(1);
  change(cluster, 1, removeNode, 5);
  cluster.work(1);
  cluster.elect(2);
  cluster.heal();
  cluster.advance(2);
  settle();
  // Members 1 and 3 are a minority of five, but a majority of the original three.
  cluster.partition([2, 4, 5], [1, 3]);
  cluster.member(2).propose("committed");
  settle();
  campaignWithRetries(cluster, 1, settle);
  assertConverges(cluster, [1, 2, 3, 4, 5], ["committed"]);
}

/** A snapshot replaces a log that contains a leader's uncommitted change. */
function coveredChange(nodeClass?: NodeClass): void {
  const { cluster, settle } = createCheckedCluster({ size: 3, outsiders: 1 }, nodeClass);
  cluster.elect(1);
  settle();
  cluster.isolate(1);
  change(cluster, 1, removeNode, 3);
  cluster.work(1);
  cluster.elect(3);
  change(cluster, 3, addNode, 4);
  settle();
  change(cluster, 3, addLearnerNode, 1);
  settle();
  cluster.member(3).compact();
  cluster.heal();
  cluster.advance(3);
  settle();
  assert.equal(
    cluster.core(1).log.snapshotMeta?.index,
    cluster.member(3).machine.index,
    "member 1 received a snapshot",
  );
  // Members 3 and 4 are a majority of the real voters. Members 1 and 2 are all voters of the uncommitted
  // configuration.
  cluster.partition([3, 4], [1, 2]);
  cluster.member(3).propose("committed");
  settle();
  campaignWithRetries(cluster, 1, settle);
  assertConverges(cluster, [2, 3, 4], ["committed"]);
}

describe("an uncommitted configuration change", () => {
  it("does not let two leaders each remove a member", () => {
    removalsUnderTwoLeaders();
    assert.throws(() => removalsUnderTwoLeaders(configBugs.ChangesTooEarly), /leader completeness/);
  });

  it("reverts to the previous configuration when it is truncated", () => {
    truncatedChange();
    truncatedChange(configBugs.ChangesTooEarly);
    assert.throws(() => truncatedChange(configBugs.RevertsToInitialConfig), /leader completeness/);
  });

  it("is discarded when a snapshot replaces the log", () => {
    coveredChange();
    coveredChange(configBugs.ChangesTooEarly);
    assert.throws(() => coveredChange(configBugs.KeepsConfigUnderSnapshot), /leader completeness/);
  });
});

/** Returns the number of ticks until a leader is elected, or undefined if it exceeds `limit`. */
function ticksToLeader(cluster: Cluster, limit: number): number | undefined {
  for (let ticks = 1; ticks <= limit; ticks++) {
    cluster.advance(1);
    if (cluster.leader() !== undefined) return ticks;
  }
  return undefined;
}

describe("two surviving members of three", () => {
  for (const preVote of [true, false]) {
    /** The clocks tick in lockstep, and the first election timeouts are equal. */
    const createLockstepCluster = (seed: number, nodeClass?: NodeClass): Cluster => {
      const cluster = new Cluster({
        size: 3,
        config: { preVote, checkQuorum: true },
        randomOf: (id) => {
          const prng = new Prng(seed, id);
          return (bound) => prng.below(bound);
        },
        ...(nodeClass === undefined ? {} : { nodeClass }),
      });
      cluster.member(1).crash();
      // Neither yields, as in every round after the first.
      for (const id of [2, 3])
        Object.assign(cluster.core(id), { randomizedElectionTicks: 15, yieldedTerm: Infinity });
      return cluster;
    };

    it(`do not split the vote forever, ${preVote ? "with" : "without"} pre-vote`, () => {
      for (let seed = 1; seed <= 20; seed++) {
        const ticks = ticksToLeader(createLockstepCluster(seed), 200);
        assert.ok(ticks !== undefined, `no leader with seed ${seed}`);
        assert.ok(ticks > 15, "the first vote should be split");
      }
      assert.equal(ticksToLeader(createLockstepCluster(1, bugs.KeepsElectionTimeout), 1_000), undefined);
    });
  }

  /** The leader loses contact with its quorum, steps down, and is the first to campaign again. */
  function ticksAfterStepDown(nodeClass?: NodeClass): number | undefined {
    const cluster = new Cluster({
      size: 3,
      config: { preVote: true, checkQuorum: true },
      randomOf: (id) => () => (id === 1 ? 0 : 9),
      ...(nodeClass === undefined ? {} : { nodeClass }),
    });
    cluster.elect(1);
    cluster.member(3).crash();
    cluster.drop(({ to }) => to === memberId(1));
    while (cluster.node(1).role === "leader") cluster.advance(1);
    assert.equal(cluster.node(2).leader, memberId(1), "the follower has not noticed the step-down");
    cluster.heal();
    return ticksToLeader(cluster, 1_000);
  }

  it("re-elect a leader that stepped down", () => {
    assert.ok(ticksAfterStepDown()! <= 20);
    assert.equal(ticksAfterStepDown(bugs.TreatsPreVoteAsLeaderContact), undefined);
  });
});
