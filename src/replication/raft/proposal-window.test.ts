/** Tests flow control on a follower: between its clients, its leader and its state machine. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import { type Entry, EntryType, emptyConfState } from "../../codec/raftpb/entry.ts";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { freshStart } from "../../raft/log/start.ts";
import { RawNode } from "../../raft/raw-node.ts";
import { type Proposal, Proposals } from "../../state/apply/proposal.ts";
import type { StateMachine } from "../../state/state-machine.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { windowBytesMax } from "../proposal-window.ts";
import { RaftLoop } from "./raft-loop.ts";

const MiB = 1024 * 1024;
const [follower, leader] = [1n, 2n] as [MemberId, MemberId];

function startFollower(updatePacing = () => {}) {
  const config = { id: follower, electionTicks: 10, heartbeatTicks: 1, logger: silentLogger };
  const confState = { ...emptyConfState, voters: [follower, leader] };
  const node = new RawNode({ ...config, randomBelow: () => 0 }, { ...freshStart, confState });
  const clock = new FakeClock();
  const proposals = new Proposals(follower, 0n);
  const forwarded: Message[] = [];
  const pauses: boolean[] = [];
  const ignore = () => {};
  const loop = new RaftLoop({
    logger: silentLogger,
    node,
    clock,
    wal: { save: (_, done) => clock.nextIteration(() => done(undefined)) } as Wal,
    machine: {
      proposals,
      watchHub: { counts: { streams: 0 } },
      apply: ignore,
      updatePacing,
      admit: (entries: Entry[]) => entries.length,
    } as unknown as StateMachine,
    tickMs: 100,
    electionTicks: 10,

    send: (messages) => forwarded.push(...messages.filter(({ type }) => type === MessageType.prop)),
    onReadState: ignore,
    onSoftState: ignore,
    onTick: ignore,
    needsEveryTick: () => false,
    pauseAppends: (isPaused) => pauses.push(isPaused),
    isLogFull: () => false,
    onSnapshot: ignore,
    install: async () => {},
    onRejected: () => assert.fail("rejected"),
    onFatal: (error) => assert.fail(error),
  });
  loop.receive(createMessage({ type: MessageType.heartbeat, from: leader, to: follower, term: 1 as Term }));
  clock.runIteration();
  const failures: (string | undefined)[] = [];
  const propose = (data: Uint8Array, nowMs = 0): Entry => {
    const decoded = proposals.register(nowMs, (error) => error && failures.push(error.reason)).proposal;
    const entry = { type: EntryType.normal, term: 0 as Term, index: 0 as RaftIndex, data, decoded };
    loop.propose(entry);
    return entry;
  };
  /** Completes everything that was forwarded, and returns it. */
  const complete = (): Entry[] => {
    const entries = forwarded.splice(0).flatMap((message) => message.entries);
    for (const { decoded } of entries) proposals.finish(decoded as Proposal, undefined);
    loop.flush();
    return entries;
  };
  return { loop, clock, forwarded, pauses, proposals, failures, propose, complete };
}

const bytesOf = ({ entries }: Message): number => entries.reduce((sum, { data }) => sum + data.length, 0);

it("a follower without clients updates the backend's pacing, because appends can fill its log", () => {
  let isUpdated = false;
  startFollower(() => {
    isUpdated = true;
  });
  assert.ok(isUpdated);
});

describe("forwarded proposals", () => {
  it("are sent in order, in size-limited batches, and wait for earlier ones", () => {
    const { clock, forwarded, propose, complete } = startFollower();
    const data = new Uint8Array(300_000);
    const proposed = Array.from({ length: 1000 }, () => propose(data));
    clock.runIteration();
    const completed: Entry[] = [];
    while (forwarded.length > 0) {
      assert.ok(forwarded.every((message) => bytesOf(message) <= MiB));
      assert.ok(forwarded.reduce((sum, message) => sum + bytesOf(message), 0) <= windowBytesMax + MiB);
      completed.push(...complete());
    }
    assert.equal(completed.length, proposed.length);
    assert.ok(completed.every(({ decoded }, index) => decoded === proposed[index]!.decoded));
  });

  it("fill a link only as far as earlier ones have crossed it in time", () => {
    const { loop, clock, forwarded, proposals, failures, propose, complete } = startFollower();
    const data = new Uint8Array(1024);
    const inFlight = () => forwarded.flatMap(({ entries }) => entries).length;
    for (let count = 0; count < 2000; count++) propose(data, count < 1000 ? 0 : 1);
    clock.runIteration();
    assert.deepEqual([complete().length, complete().length, complete().length], [64, 128, 256]);
    assert.equal(inFlight(), 512);

    forwarded.length = 0;
    proposals.expire(0, errors.timeout, 1000);
    loop.flush();
    assert.equal(inFlight(), 0);
    assert.equal(failures.filter((reason) => reason === "tooManyRequests").length, 1000);
    for (let count = 0; count < 1000; count++) propose(data, 2);
    clock.runIteration();
    assert.equal(inFlight(), 64);
  });

  it("never fill the 4,096 slots of an etcd leader's receive queue", () => {
    const { clock, forwarded, propose, complete } = startFollower();
    for (let count = 0; count < 5000; count++) {
      propose(Uint8Array.of(1));
      clock.runIteration();
    }
    assert.ok(forwarded.length < 4096, `${forwarded.length} messages`);
    assert.equal(complete().length + complete().length, 5000);
  });

  it("do not wait for proposals that were lost with a connection", () => {
    const { loop, clock, forwarded, propose } = startFollower();
    propose(new Uint8Array(windowBytesMax));
    propose(Uint8Array.of(1));
    clock.runIteration();
    assert.equal(forwarded.length, 1);
    loop.reportUnreachable(leader);
    clock.runIteration();
    assert.equal(forwarded.length, 2);
  });
});

describe("a follower whose state machine lags", () => {
  const term = 1 as Term;
  const lastIndex = (windowBytesMax / MiB + 8) as RaftIndex;

  function startWithBacklog() {
    const { loop, clock, pauses } = startFollower();
    const data = new Uint8Array(MiB);
    const entries = Array.from({ length: lastIndex }, (_, at) => {
      return { type: EntryType.normal, term, index: (at + 1) as RaftIndex, data };
    });
    const route = { from: leader, to: follower, term };
    loop.receive(createMessage({ ...route, type: MessageType.app, entries }));
    clock.runIteration();
    clock.runIteration();
    assert.deepEqual(pauses, [], "uncommitted entries do not count");
    loop.receive(createMessage({ ...route, type: MessageType.heartbeat, commit: lastIndex }));
    clock.runIteration();
    const apply = (from: number, to: number) => {
      for (let index = from; index <= to; index++) loop.applied(index as RaftIndex);
    };
    return { loop, pauses, apply };
  }

  it("stops reading appends until half of the limit is left to apply", () => {
    const { pauses, apply } = startWithBacklog();
    apply(1, 16);
    assert.deepEqual(pauses, [true]);
    apply(17, 28);
    assert.deepEqual(pauses, [true, false]);
  });

  it("resumes only when its store has capacity, too", () => {
    const { loop, pauses, apply } = startWithBacklog();
    loop.setStoreFull(true);
    apply(1, lastIndex);
    assert.deepEqual(pauses, [true]);
    loop.setStoreFull(false);
    assert.deepEqual(pauses, [true, false]);
  });
});

describe("a leader's own proposals", () => {
  it("wait while too many bytes are uncommitted", async () => {
    const test = await startTestServer({
      createNode: (config, start) => new RawNode({ ...config, maxUncommittedBytes: 100 }, start),
    });
    const puts = ["a", "b", "c"].map((key) => test.put(key, "v".repeat(600_000)));
    await test.pass(1000);
    await Promise.all(puts);
    assert.equal(test.get("c")?.length, 600_000);
  });
});
