import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConfChangeTransition, ConfChangeType } from "../codec/conf-change.ts";
import type { MemberId } from "../lib/ids.ts";
import * as bugs from "./testing/bugs.ts";
import { Checker } from "./testing/checker.ts";
import { Cluster } from "./testing/cluster.ts";
import { Simulation, type SimulationOptions } from "./testing/simulation.ts";

type Scenario = Omit<SimulationOptions, "seed" | "seconds"> & { readonly seconds?: number };

const scenarios: Record<string, Scenario> = {
  "three members": { size: 3 },
  "five members without pre-vote": { size: 5, config: { preVote: false } },
  "members joining and leaving": { size: 3, outsiders: 3 },
  "two members and one joiner": { size: 2, outsiders: 1 },
  "one member and three joiners": { size: 1, outsiders: 3 },
  "without checkQuorum": { size: 3, outsiders: 2, config: { preVote: false, checkQuorum: false } },
  "without stepDownOnRemoval": { size: 3, outsiders: 2, config: { stepDownOnRemoval: false } },
};

/** Returns seeds 1 to `count`, or the range in `RAFT_SIM_SEEDS` (for example, `100-200`). */
function seeds(count: number): number[] {
  const [from, to] = (process.env["RAFT_SIM_SEEDS"] ?? `1-${count}`).split("-").map(Number);
  return Array.from({ length: to! - from! + 1 }, (_, i) => from! + i);
}

describe("a cluster under fault injection", () => {
  for (const [name, scenario] of Object.entries(scenarios)) {
    it(`preserves Raft's guarantees: ${name}`, { timeout: 120_000 }, () => {
      for (const seed of seeds(2)) {
        const report = new Simulation({ seed, seconds: 60, ...scenario }).run();
        assert.ok(report.commits > 50 && report.reads > 10, JSON.stringify(report));
        assert.ok(report.elections > 1 && report.crashes > 5, JSON.stringify(report));
      }
    });
  }

  it("is deterministic for a given seed", () => {
    const run = () => new Simulation({ seed: 7, size: 3, outsiders: 2, seconds: 20 }).run();
    assert.deepEqual(run(), run());
  });
});

/** A scenario with an injected bug. `from` is the first seed to try, chosen to expose the bug quickly. */
interface BugScenario extends Scenario {
  readonly from: number;
}

/** Runs up to 40 seeds and returns the first failure's message. */
function firstFailure({ from, ...scenario }: BugScenario): string | undefined {
  for (let seed = from; seed < from + 40; seed++) {
    try {
      new Simulation({ seed, seconds: 60, ...scenario }).run();
    } catch (error) {
      return (error as Error).message;
    }
  }
  return undefined;
}

const fastElections = { preVote: false, checkQuorum: false, electionTicks: 3 };
const small = { maxMessageBytes: 1, maxInflightMessages: 2 };
const dataLossChecksOnly = { persistBeforeSend: false, durability: false };

const bugScenarios: Record<string, { scenario: BugScenario; property: RegExp }> = {
  "double voting": {
    scenario: { from: 53, size: 3, nodeClass: bugs.VotesTwice, config: fastElections },
    property: /election safety|"vote in term/,
  },
  "votes for stale logs": {
    scenario: { from: 5, size: 3, nodeClass: bugs.IgnoresOldLogs },
    property: /leader completeness|commit/,
  },
  "commits of earlier terms by counting replicas": {
    scenario: {
      from: 179,
      size: 5,
      faultMs: 200,
      nodeClass: bugs.CommitsOldTerms,
      config: { ...fastElections, ...small },
      checker: { durability: false },
    },
    property: /leader completeness|commit/,
  },
  "appends without log matching": {
    scenario: { from: 59, size: 3, nodeClass: bugs.SkipsLogMatching },
    property: /log matching|commit/,
  },
  "heartbeats with a commit index past the match index": {
    scenario: { from: 1, size: 3, nodeClass: bugs.HeartbeatsWithoutMatch },
    property: /heartbeat commit/,
  },
  "commits that ignore outgoing voters": {
    scenario: { from: 6, size: 3, outsiders: 3, nodeClass: bugs.IgnoresOutgoingVoters },
    property: /durability|leader completeness/,
  },
  "reads without a quorum": {
    scenario: { from: 9, size: 3, nodeClass: bugs.ReadsWithoutQuorum },
    property: /linearizable reads/,
  },
  "reads before the first commit of a term": {
    scenario: { from: 33, size: 3, nodeClass: bugs.ReadsTooEarly },
    property: /linearizable reads/,
  },
  "stale heartbeat responses that confirm reads": {
    scenario: { from: 4, size: 3, nodeClass: bugs.CountsStaleResponses, config: fastElections },
    property: /linearizable reads/,
  },
  "skipped entries": {
    scenario: { from: 1, size: 3, nodeClass: bugs.SkipsEntries },
    property: /applies/,
  },
  "acknowledgments sent before persisting": {
    scenario: { from: 1, size: 3, disk: "acknowledges early" },
    property: /persist before send/,
  },
  "data loss caused by acknowledgments sent before persisting": {
    scenario: { from: 30, size: 3, disk: "acknowledges early", checker: dataLossChecksOnly },
    property: /commit|leader completeness|log matching/,
  },
  "votes lost in a crash": {
    scenario: {
      from: 91,
      size: 3,
      faultMs: 60,
      disk: "forgets votes",
      config: { preVote: false, checkQuorum: false },
    },
    property: /election safety/,
  },
};

describe("the checker detects", () => {
  for (const [name, { scenario, property }] of Object.entries(bugScenarios)) {
    it(name, { timeout: 120_000 }, () => {
      const found = firstFailure(scenario);
      assert.ok(found !== undefined, "no violation was detected");
      assert.match(found, property);
    });
  }

  it("two concurrent configuration changes (scripted, because random runs rarely hit it)", () => {
    const cluster = new Cluster({
      size: 3,
      outsiders: 2,
      nodeClass: bugs.ChangesTwoAtOnce,
      hooks: { onReady: (member) => checker.observe(member) },
      config: { checkQuorum: false, preVote: false },
    });
    const members = new Map([...cluster.members.values()].map((member) => [member.id, member]));
    const checker = new Checker(members);
    const observe = () => {
      for (const member of cluster.members.values()) checker.observe(member);
    };
    cluster.elect(1);
    observe();
    for (const nodeId of [4n, 5n] as MemberId[]) {
      cluster.node(1).proposeConfChange({
        transition: ConfChangeTransition.auto,
        changes: [{ type: ConfChangeType.addNode, nodeId }],
        context: new Uint8Array(0),
      });
    }
    // Member 2 acknowledges both changes but does not learn that they are committed. Member 3 has neither.
    cluster.isolate(3);
    cluster.work(1);
    cluster.deliver();
    cluster.work(2);
    cluster.drop(({ to }) => to === 2n);
    cluster.deliver();
    observe();
    cluster.settle();
    cluster.member(1).propose("with 4 and 5");
    cluster.settle();
    observe();
    assert.deepEqual(cluster.member(1).machine.texts, ["with 4 and 5"]);
    // Members 2 and 3 are a majority of the first configuration, disjoint from a majority of the last one.
    cluster.heal();
    cluster.partition([1, 4, 5], [2, 3]);
    assert.throws(() => cluster.elect(2), /leader completeness/);
  });
});
