import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { noMember, type RaftIndex } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { Cluster } from "../../raft/testing/cluster.ts";
import { LinearizableReads, type LinearizableReadsOptions } from "./linearizable-reads.ts";

const timeoutMs = 7000;

/** Reads on a state machine that is never behind. Each outcome is the read index, or the error's reason. */
class Reader {
  readonly reads: LinearizableReads;
  readonly outcomes: (number | string | undefined)[] = [];
  #index = 0;

  constructor(clock: FakeClock, node: LinearizableReadsOptions["node"], requestIdBase: bigint) {
    const counter = { inc() {} };
    this.reads = new LinearizableReads({
      node,
      clock,
      machine: {
        whenApplied: (index, run) => {
          this.#index = index;
          run();
        },
      },
      loop: { process() {} },
      leadership: { isSoleVoterLeader: false },
      random64: () => requestIdBase,
      metrics: {
        readIndexesSlow: counter,
        readIndexesFailed: counter,
      } as LinearizableReadsOptions["metrics"],
    });
  }

  read(needsState = true): void {
    const { outcomes } = this;
    const at = outcomes.push(undefined) - 1;
    const complete = (outcome: number | string | undefined) => {
      assert.equal(outcomes[at], undefined, "the read has completed twice");
      outcomes[at] = outcome;
    };
    this.reads.add(
      () => complete(needsState ? this.#index : "leader"),
      ({ reason }) => complete(reason),
      needsState,
    );
  }
}

/** A member whose requests the test responds to. Their IDs wrap around after the first. */
function setUp() {
  const clock = new FakeClock();
  const requests: Uint8Array[] = [];
  const node = { commitIndex: 0 as RaftIndex, readIndex: (id: Uint8Array) => void requests.push(id) };
  const reader = new Reader(clock, node, 2n ** 64n - 2n);
  const { reads, outcomes } = reader;

  async function readAndWait(ms: number, needsState = true): Promise<void> {
    reader.read(needsState);
    clock.runIteration();
    await clock.advance(ms);
  }

  function respond(request: number, index: number): void {
    reads.confirmed(index as RaftIndex, requests[request]!);
    clock.runIteration();
  }
  return { clock, requests, reads, outcomes, readAndWait, respond };
}

describe("a ReadIndex round", () => {
  it("starts while another is in flight, and confirms only the reads that arrived before it", async () => {
    const { requests, outcomes, readAndWait, respond } = setUp();
    for (let i = 0; i < 3; i++) await readAndWait(5);
    assert.equal(requests.length, 3);

    respond(0, 10);
    respond(0, 10);
    assert.deepEqual(outcomes, [10, undefined, undefined]);

    respond(1, 11);
    respond(2, 12);
    assert.deepEqual(outcomes, [10, 11, 12]);
  });

  it("also confirms the reads of earlier rounds, whose responses are lost or late", async () => {
    const { outcomes, readAndWait, respond } = setUp();
    for (let i = 0; i < 3; i++) await readAndWait(5);
    respond(1, 11);
    respond(0, 10);
    assert.deepEqual(outcomes, [11, 11, undefined]);
  });

  it("is shared by the reads of 2 ms, or of a shorter round trip", async () => {
    const { clock, requests, outcomes, readAndWait, respond } = setUp();
    for (let i = 0; i < 3; i++) await readAndWait(0.5);
    assert.equal(requests.length, 1);
    await clock.advance(0.5);
    assert.equal(requests.length, 2);

    await readAndWait(0.5);
    respond(1, 11);
    assert.deepEqual(outcomes, [11, 11, 11, undefined]);
    assert.equal(requests.length, 3);

    await clock.advance(100);
    assert.equal(requests.length, 3);
  });

  it("starts when its timer fires, even if the clock shows an earlier time", async () => {
    const { clock, requests, readAndWait } = setUp();
    clock.monotonicMs = () => 0;
    await readAndWait(0);
    await readAndWait(2);
    assert.deepEqual([requests.length, clock.pendingTimers], [2, 0]);
  });

  it("ignores responses to requests that this process has not sent", async () => {
    const { requests, reads, outcomes, readAndWait } = setUp();
    await readAndWait(5);
    const next = new Uint8Array(8);
    const previous = requests[0]!.with(7, 0xfe);
    const foreign = requests[0]!.with(0, 1);
    for (const id of [next, previous, foreign, new Uint8Array(0), new Uint8Array(16)]) {
      reads.confirmed(10 as RaftIndex, id);
    }
    assert.deepEqual(outcomes, [undefined]);
  });

  it("waits while 16 are in flight, until a response or a retry", async () => {
    const { clock, requests, reads, outcomes, readAndWait, respond } = setUp();
    for (let i = 0; i < 20; i++) await readAndWait(5);
    assert.equal(requests.length, 16);
    respond(0, 10);
    assert.equal(requests.length, 17);

    await readAndWait(499);
    reads.tick(timeoutMs);
    await clock.advance(1);
    assert.equal(requests.length, 17);
    reads.tick(timeoutMs);
    respond(17, 11);
    assert.deepEqual(outcomes, [10, ...Array(20).fill(11)]);
  });

  it("never repeats an ID, and accepts a late response after a retry or a leader change", async () => {
    const { requests, reads, outcomes, readAndWait, respond } = setUp();
    await readAndWait(0);
    await readAndWait(500, false);
    await readAndWait(500);
    reads.tick(timeoutMs);
    reads.leaderChanged();
    assert.equal(new Set(requests.map(String)).size, 5);

    respond(1, 10);
    assert.deepEqual(outcomes, [10, "notLeader", undefined]);
  });

  it("does not confirm a read that arrived after its own reads timed out", async () => {
    const { reads, outcomes, readAndWait, respond } = setUp();
    await readAndWait(timeoutMs + 1);
    reads.tick(timeoutMs);
    await readAndWait(0);
    respond(0, 10);
    assert.deepEqual(outcomes, ["timeout", undefined]);
  });
});

/** Members that read and write while messages are lost, repeated and reordered, and leaders change. */
class FaultyCluster {
  readonly cluster: Cluster;
  readonly clock = new FakeClock();
  /** `committed` has the cluster's commit index at the arrival of each read. */
  readonly members: { id: number; reader: Reader; committed: number[]; leader: bigint }[];
  readonly #random: Prng;

  constructor(size: number, seed: number) {
    this.#random = new Prng(seed);
    this.cluster = new Cluster({ size });
    this.cluster.elect(1);
    this.members = [...this.cluster.members].map(([id, { node }]) => {
      const reader = new Reader(this.clock, node, BigInt(id) << 32n);
      return { id, reader, committed: [], leader: 1n };
    });
  }

  async run(): Promise<void> {
    for (let step = 1; step < 400; step++) {
      await this.#step();
      if (step % 100 === 25) this.#replaceLeader();
      if (step % 100 === 75) this.cluster.heal();
    }
  }

  /** Lets the remaining reads complete, with one retry on a reliable network. */
  async recover(): Promise<void> {
    this.cluster.advance(50);
    await this.clock.advance(500);
    for (const { reader } of this.members) reader.reads.tick(timeoutMs);
    this.cluster.settle();
    this.#passReadStates();
  }

  async #step(): Promise<void> {
    const { cluster, clock, members } = this;
    const random = this.#random;
    const { reader, committed } = members[random.below(members.length)]!;

    committed.push(Math.max(...members.map((member) => cluster.node(member.id).commitIndex)));
    reader.read();
    if (random.chance(0.5)) cluster.leader()?.propose("write");
    if (random.chance(0.1)) cluster.leader()?.node.tick();

    clock.runIteration();
    await clock.advance(random.below(4));
    for (const message of cluster.take(() => random.chance(0.3))) {
      if (random.chance(0.1)) cluster.wire.push(message);
      if (random.chance(0.95)) cluster.deliverOne(message);
    }
    this.#passReadStates();
  }

  #passReadStates(): void {
    for (const member of this.members) {
      const { reads } = member.reader;
      this.cluster.work(member.id);

      const { leader } = this.cluster.core(member.id);
      if (leader !== member.leader && leader !== noMember) reads.leaderChanged();
      member.leader = leader;

      const states = this.cluster.member(member.id).reads.splice(0);
      for (const { index, context } of states) reads.confirmed(index, context);
    }
  }

  /** The old leader is partitioned, and does not learn that it has a successor. */
  #replaceLeader(): void {
    const { cluster } = this;
    const old = Number(cluster.leader()?.id ?? 1);
    const others = this.members.map(({ id }) => id).filter((id) => id !== old);
    const [successor] = others.sort((a, b) => cluster.node(b).lastIndex - cluster.node(a).lastIndex);

    cluster.isolate(old);
    for (const id of others) cluster.core(id).leader = noMember;
    cluster.node(successor!).campaign();
  }
}

describe("overlapping rounds on a faulty network", () => {
  // With three members, a follower's request needs no heartbeats.
  for (const { size, seed } of [
    { size: 3, seed: 1 },
    { size: 5, seed: 2 },
  ]) {
    it(`serve each read with all entries committed before it (${size} members, seed ${seed})`, async () => {
      const faulty = new FaultyCluster(size, seed);
      await faulty.run();
      assert.ok(faulty.cluster.node(1).term > 2, "the leader has not changed twice");

      await faulty.recover();
      for (const { id, reader, committed } of faulty.members) {
        for (const [at, index] of reader.outcomes.entries()) {
          const isCurrent = typeof index === "number" && index >= committed[at]!;
          assert.ok(isCurrent, `member ${id}: read ${at} got ${index}, after ${committed[at]} was committed`);
        }
      }
    });
  }
});
