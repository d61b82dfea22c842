import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import type { MemberId } from "../../lib/ids.ts";
import { silentLogger, withProblems } from "../../lib/logger.ts";
import { Problems, problemOf } from "../../lib/problems.ts";
import type { Member } from "../../state/membership/member.ts";
import type { PeerProgress } from "./options.ts";
import { StaleAddressMonitor, type StaleAddressOptions } from "./stale-address.ts";

const tickMs = 100;

/** The text is literal, because members of the previous release send it too. */
const cannotReach = (id: number) =>
  problemOf({ kind: "peer", text: `cannot reach member ${id}: i/o timeout` });
const reportOf = (...unreached: number[]): PeerProgress => ({
  problem: "",
  problems: unreached.map(cannotReach),
});

/** Member 1 leads `size` voters, none of which reaches it. */
class UnreachedLeader {
  isUnreached = true;
  leaderAgeMs = 60_000;
  queries = 0;
  /** Reports arrive when this has resolved. */
  responding = Promise.resolve();
  /** By the ID of each connected peer. */
  readonly reports = new Map<number, PeerProgress | Error>();
  readonly matches = new Map<MemberId, { match: number }>();
  readonly node = {
    role: "leader",
    term: 2,
    commitIndex: 10,
    isSolo: false,
    status: () => ({ progress: this.matches }),
  };
  /** The candidates of each transfer. */
  readonly transfers: number[][] = [];
  readonly problems = new Problems({ monotonicMs: () => this.#nowMs });
  readonly #monitor: StaleAddressMonitor;
  #nowMs = 0;

  constructor(size = 3) {
    const members = Array.from(
      { length: size },
      (_, at): Member => ({
        id: BigInt(at + 1) as MemberId,
        name: `m${at + 1}`,
        peerUrls: [`https://10.0.0.${at + 1}:2380`],
        clientUrls: [],
        isLearner: false,
      }),
    );
    for (const { id } of members.slice(1)) {
      this.reports.set(Number(id), reportOf(1));
      this.matches.set(id, { match: 10 });
    }

    this.#monitor = new StaleAddressMonitor({
      node: this.node as unknown as StaleAddressOptions["node"],
      cluster: { localId: members[0]!.id, member: (id) => members[Number(id) - 1], voters: () => members },
      peers: {
        isUnreached: () => this.isUnreached,
        activeSinceMs: (id) => (this.reports.has(Number(id)) ? 0 : undefined),
        report: async ({ id }) => {
          this.queries++;
          await this.responding;
          const report = this.reports.get(Number(id))!;
          if (report instanceof Error) throw report;
          return report;
        },
      },
      settings: { tickMs, electionTicks: 10 },
      logger: withProblems(silentLogger, this.problems),
      transferLeadership: async (candidates) => void this.transfers.push(candidates.map(Number)),
    });
  }

  async run(durationMs: number): Promise<number[][]> {
    for (const endMs = this.#nowMs + durationMs; this.#nowMs < endMs; this.#nowMs += tickMs) {
      this.#monitor.tick(this.#nowMs, this.leaderAgeMs);
      await nextIteration();
    }
    return this.transfers;
  }
}

describe("a leader that no peer reaches", () => {
  it("transfers leadership after two election timeouts, and repeats that only every 5 s", async () => {
    const leader = new UnreachedLeader();
    assert.deepEqual(await leader.run(2_000), []);
    assert.deepEqual(await leader.run(5_000), [[2, 3]]);
    assert.equal((await leader.run(tickMs)).length, 2);
  });

  const onlyThird: Record<string, (leader: UnreachedLeader) => void> = {
    "is down": ({ reports }) => reports.delete(2),
    "lacks a committed entry": ({ matches }) => matches.set(2n as MemberId, { match: 9 }),
    "the other voter cannot reach": ({ reports }) => reports.set(3, reportOf(1, 2)),
    "cannot replicate": ({ reports }) =>
      reports.set(2, { ...reportOf(1), problem: "its writes are stalled" }),
    "has a full disk": ({ reports }) =>
      reports.set(2, { problems: [cannotReach(1), problemOf({ kind: "disk-full", text: "disk is full" })] }),
  };
  for (const [fault, cause] of Object.entries(onlyThird)) {
    it(`skips a voter that ${fault}`, async () => {
      const leader = new UnreachedLeader();
      cause(leader);
      assert.deepEqual(await leader.run(3_000), [[3]]);
    });
  }

  const unconfirming = { "does not confirm it": reportOf(12), "is etcd": { problem: "" } };
  for (const [reason, report] of Object.entries(unconfirming)) {
    it(`waits a request timeout if a peer ${reason}`, async () => {
      const leader = new UnreachedLeader();
      leader.reports.set(2, report);
      assert.deepEqual(await leader.run(7_000), []);
      assert.deepEqual(await leader.run(tickMs), [[2, 3]]);
    });
  }

  const obstacles: Record<string, (leader: UnreachedLeader) => void> = {
    "a connected peer sends no report": ({ reports }) => reports.set(2, new Error("i/o timeout")),
    "no voter is reached by the other": ({ reports }) =>
      reports.set(2, reportOf(1, 3)).set(3, reportOf(1, 2)),
    "it is solo": ({ node }) => Object.assign(node, { isSolo: true }),
    "it has only just been elected": (leader) => Object.assign(leader, { leaderAgeMs: 100 }),
  };
  for (const [obstacle, cause] of Object.entries(obstacles)) {
    it(`stays the leader if ${obstacle}`, async () => {
      const leader = new UnreachedLeader();
      cause(leader);
      assert.deepEqual(await leader.run(10_000), []);
    });
  }

  it("stays the leader if a peer has reached it while the reports were on their way", async () => {
    const leader = new UnreachedLeader();
    const held = Promise.withResolvers<void>();
    leader.responding = held.promise;
    await leader.run(3_000);

    leader.isUnreached = false;
    await leader.run(tickMs);
    held.resolve();
    assert.deepEqual(await leader.run(1_000), []);
  });

  it("stays the leader unless the connected voters could elect another", async () => {
    const leader = new UnreachedLeader(5);
    for (const id of [3, 4, 5]) leader.reports.delete(id);
    assert.deepEqual(await leader.run(10_000), []);
  });
});

describe("StaleAddressMonitor", () => {
  it("sends nothing while a peer reaches the member", async () => {
    const leader = new UnreachedLeader();
    leader.isUnreached = false;
    await leader.run(10_000);
    assert.deepEqual([leader.queries, leader.problems.list()], [0, []]);
  });

  it("lists the address of a follower, and the command, until a peer reaches it", async () => {
    const member = new UnreachedLeader();
    member.node.role = "follower";
    await member.run(8_000);
    const [problem] = member.problems.list();
    assert.match(problem!.text, /at https:\/\/10\.0\.0\.1:2380$/);
    assert.match(problem!.remedy, /etclite join --address/);
    assert.equal(member.queries, 0);

    member.isUnreached = false;
    await member.run(tickMs);
    assert.deepEqual(member.problems.list(), []);
  });
});
