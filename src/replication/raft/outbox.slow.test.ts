/**
 * Runs Raft loops on a virtual network and disk, and checks what each operation costs and how long it takes.
 */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type ConfState, type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { type Message, MessageType } from "../../codec/raftpb/message.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { freshStart } from "../../raft/log/start.ts";
import { RawNode } from "../../raft/raw-node.ts";
import { Proposals } from "../../state/apply/proposal.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { holdMs, sustainedRounds } from "./outbox.ts";
import { RaftLoop } from "./raft-loop.ts";

const networkMs = 0.125;
const diskMs = 0.5;
const tickMs = 100;
/** The latency of a write through the leader, and through a follower. */
const leaderWriteMs = 2 * networkMs + diskMs;
const followerWriteMs = 4 * networkMs + diskMs;
const ignore = () => {};

class OutboxCluster {
  nowMs = 0;
  readonly members: Member[];
  /** Socket writes and WAL writes of all members. */
  cost = { sends: 0, syncs: 0 };
  isLost: (message: Message) => boolean = () => false;
  readonly #events: { atMs: number; run: () => void }[] = [];
  readonly clock = {
    monotonicMs: () => this.nowMs,
    wallMs: () => this.nowMs,
    nextIteration: (run: () => void) => void this.clock.after(0, run),
    after: (delayMs: number, run: () => void) => {
      const event = { atMs: this.nowMs + Math.max(0, delayMs), run };
      this.#events.splice(this.#events.findLastIndex(({ atMs }) => atMs <= event.atMs) + 1, 0, event);
      return { cancel: () => void Object.assign(event, { run: ignore }) };
    },
  } as Clock;

  /** The first member is the leader. */
  constructor(size = 3, learners = 0) {
    const ids = Array.from({ length: size }, (_, i) => BigInt(i + 1) as MemberId);
    const confState = {
      ...emptyConfState,
      voters: ids.slice(0, size - learners),
      learners: ids.slice(size - learners),
    };
    this.members = ids.map((id) => new Member(this, id, confState));
    this.members[0]!.loop.withNode((node) => node.campaign());
    this.wait(tickMs + 10);
  }

  /** Runs until `isDone`, and returns the elapsed milliseconds. */
  until(isDone: () => boolean): number {
    const startMs = this.nowMs;
    while (!isDone()) {
      const { atMs, run } = this.#events.shift()!;
      this.nowMs = atMs;
      assert.ok(atMs - startMs < 10_000, "no progress");
      run();
    }
    return this.nowMs - startMs;
  }

  wait(ms: number): void {
    this.time((done) => this.clock.after(ms, done));
  }

  time(operation: (done: () => void) => void): number {
    let isDone = false;
    operation(() => {
      isDone = true;
    });
    return this.until(() => isDone);
  }

  /** Runs operations one after another, and returns their worst latency and mean cost after a warm-up. */
  serial(operation: (i: number, done: () => void) => void, count = 300) {
    for (let i = 0; i < 4 * sustainedRounds; i++) this.time((done) => operation(i, done));
    this.cost = { sends: 0, syncs: 0 };
    const latencies = Array.from({ length: count }, (_, i) => this.time((done) => operation(i, done)));
    return {
      worstMs: Math.max(...latencies),
      sends: this.cost.sends / count,
      syncs: this.cost.syncs / count,
    };
  }

  send(messages: readonly Message[]): void {
    this.cost.sends += new Set(messages.map(({ to, type }) => `${to} ${type === MessageType.app}`)).size;
    for (const message of messages) {
      const { loop } = this.members[Number(message.to) - 1]!;
      if (!this.isLost(message)) this.clock.after(networkMs, () => loop.receive(message));
    }
  }
}

class Member {
  readonly node: RawNode;
  readonly loop: RaftLoop;
  readonly watchCounts = { streams: 0 };
  diskMs = diskMs;
  readonly #world: OutboxCluster;
  readonly #proposals: Proposals;
  readonly #writes = new Map<Uint8Array, () => void>();
  #read: { index: number; done: () => void } | undefined;
  #unsynced: (() => void)[] = [];
  #isSyncing = false;

  constructor(world: OutboxCluster, id: MemberId, confState: ConfState) {
    const config = { id, electionTicks: 10, heartbeatTicks: 1, randomBelow: () => 0 };
    this.#world = world;
    this.#proposals = new Proposals(id, 0n);
    this.node = new RawNode(config, { ...freshStart, confState });
    const save: Wal["save"] = ({ mustSync }, done) => {
      if (!mustSync) return;
      this.#unsynced.push(done);
      world.clock.nextIteration(() => this.#sync());
    };
    this.loop = new RaftLoop({
      node: this.node,
      wal: { save } as Wal,
      clock: world.clock,
      logger: silentLogger,
      tickMs,
      electionTicks: config.electionTicks,
      machine: {
        proposals: this.#proposals,
        watchHub: { counts: this.watchCounts },
        updatePacing: ignore,
        admit: (entries: Entry[]) => entries.length,
        apply: (entries: Entry[]) => this.#apply(entries),
        whenApplied: (_index: number, applied: () => void) => applied(),
      } as unknown as StateMachine,
      send: (messages) => world.send(messages),
      onReadState: (index) => {
        this.#read!.index = index;
        this.#apply([]);
      },
      onSoftState: ignore,
      onTick: ignore,
      needsEveryTick: () => false,
      pauseAppends: ignore,
      isLogFull: () => false,
      onSnapshot: ignore,
      install: async () => {},
      onRejected: () => assert.fail("rejected"),
      onFatal: (error) => assert.fail(error),
    });
    this.loop.start();
  }

  write(done: () => void): void {
    const data = new Uint8Array(10);
    const decoded = this.#proposals.register(0, ignore).proposal;
    this.#writes.set(data, done);
    this.loop.propose({ type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data, decoded });
  }

  read(done: () => void): void {
    this.#read = { index: Number.POSITIVE_INFINITY, done };
    this.loop.withNode((node) => node.readIndex(noBytes));
  }

  #sync(): void {
    if (this.#isSyncing || this.#unsynced.length === 0) return;
    const callbacks = this.#unsynced.splice(0);
    this.#isSyncing = true;
    this.#world.cost.syncs++;
    this.#world.clock.after(this.diskMs, () => {
      this.#isSyncing = false;
      this.#sync();
      for (const done of callbacks) done();
    });
  }

  #apply(entries: Entry[]): void {
    if (entries.length > 0) this.loop.applied(entries.at(-1)!.index);
    for (const { data } of entries) this.#writes.get(data)?.();
    if (this.#read === undefined || this.#read.index > this.node.appliedIndex) return;
    this.#read.done();
    this.#read = undefined;
  }
}

const atMost = (actual: number, limit: number) => assert.ok(actual <= limit, `${actual} exceeds ${limit}`);
const isApplied = ({ members }: OutboxCluster) =>
  members.every(({ node }) => node.appliedIndex === members[0]!.node.lastIndex);

describe("the outbox", () => {
  it("sends every second heartbeat to an idle follower, and every one while it does not respond", () => {
    const world = new OutboxCluster();
    const heartbeats = { 2: 0, 3: 0 };
    world.isLost = ({ type, from, to }) => {
      if (type === MessageType.heartbeat) heartbeats[Number(to) as 2 | 3]++;
      return from === 3n;
    };
    world.wait(40 * tickMs);
    assert.deepEqual([heartbeats[2], heartbeats[3] >= 39], [20, true]);
  });

  it("delays nothing under light load, and does not acknowledge a new commit index", () => {
    const world = new OutboxCluster();
    world.cost = { sends: 0, syncs: 0 };
    world.members[0]!.write(ignore);
    world.wait(leaderWriteMs + 1.5 * networkMs);
    assert.ok(isApplied(world));
    world.wait(holdMs);
    assert.deepEqual(world.cost, { sends: 6, syncs: 3 });
  });

  it("sends sustained writes to every follower at once, with the commit index of the previous write", () => {
    for (const size of [3, 5]) {
      const world = new OutboxCluster(size);
      const { worstMs, sends, syncs } = world.serial((_, done) => world.members[0]!.write(done));
      atMost(worstMs, leaderWriteMs);
      atMost(sends, 2.05 * (size - 1));
      atMost(syncs, size + 0.01);
      atMost(
        world.until(() => isApplied(world)),
        holdMs + leaderWriteMs,
      );
    }
  });

  it("does not delay a write through a follower", () => {
    const world = new OutboxCluster();
    const { worstMs, sends } = world.serial((i, done) => world.members[i % 3]!.write(done));
    atMost(worstMs, followerWriteMs);
    atMost(sends, 5.4);
  });

  it("does not wait for a learner or count it toward the quorum", () => {
    for (const [size, latencyMs] of [
      [2, diskMs],
      [4, leaderWriteMs],
    ] as const) {
      const world = new OutboxCluster(size, 1);
      atMost(world.serial((_, done) => world.members[0]!.write(done)).worstMs, latencyMs);
      world.members.at(-1)!.watchCounts.streams = 1;
      atMost(world.serial((_, done) => world.members[0]!.write(done)).worstMs, latencyMs);
    }
  });

  it("does not delay a follower that has watchers", () => {
    const world = new OutboxCluster();
    const [leader, , watched] = world.members as [Member, Member, Member];
    watched.watchCounts.streams = 1;
    world.serial((_, done) => leader.write(done));
    for (let i = 0; i < 20; i++) {
      world.time((done) => leader.write(done));
      atMost(
        world.until(() => watched.node.appliedIndex === leader.node.lastIndex),
        networkMs,
      );
    }
  });

  it("sends the commit index to a follower whose read needs it", () => {
    const world = new OutboxCluster();
    world.serial((_, done) => world.members[0]!.write(done));
    for (const follower of [1, 2, 2, 1]) {
      world.time((done) => world.members[0]!.write(done));
      atMost(
        world.time((done) => world.members[follower]!.read(done)),
        2 * networkMs + diskMs,
      );
    }
  });

  it("confirms sustained reads with two messages each", () => {
    const world = new OutboxCluster();
    const { worstMs, sends } = world.serial((i, done) => world.members[i % 3]!.read(done));
    atMost(worstMs, 2 * networkMs);
    atMost(sends, 2.1);
  });

  for (const kind of ["read", "write"] as const) {
    it(`delays ${kind === "read" ? "only one" : "no"} ${kind} when a follower fails`, () => {
      for (const failed of [2n, 3n]) {
        const world = new OutboxCluster();
        const run = () => world.time((done) => world.members[0]![kind](done));
        world.serial((_, done) => world.members[0]![kind](done));
        world.isLost = ({ to }) => to === failed;
        atMost(run(), (kind === "read" ? holdMs : 0) + leaderWriteMs);
        for (let i = 0; i < 300; i++) atMost(run(), leaderWriteMs);
      }
    });
  }

  it("does not wait for the follower with the slower disk", () => {
    for (const slow of [1, 2]) {
      const world = new OutboxCluster();
      world.serial((_, done) => world.members[0]!.write(done));
      world.members[slow]!.diskMs = holdMs / 2;
      atMost(world.serial((_, done) => world.members[0]!.write(done)).worstMs, leaderWriteMs);
    }
  });

  it("repeats a lost acknowledgment", () => {
    const world = new OutboxCluster();
    world.isLost = ({ type }) => type === MessageType.appResp;
    const latencyMs = world.time((done) => {
      world.members[0]!.write(done);
      world.wait(10);
      world.isLost = () => false;
    });
    atMost(latencyMs, tickMs);
  });

  it("batches concurrent writes from all members", () => {
    const world = new OutboxCluster();
    const count = 3000;
    let completed = 0;
    let worstMs = 0;
    for (let i = 0; i < count; i++) {
      const startMs = world.nowMs;
      world.members[i % 3]!.write(() => {
        completed++;
        worstMs = Math.max(worstMs, world.nowMs - startMs);
      });
      world.wait(1 / 64);
    }
    world.until(() => completed === count);
    atMost(worstMs, 3 * followerWriteMs);
    atMost(world.cost.sends / count, 0.3);
  });
});
