import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { AnswerMemory } from "./answer-memory.ts";
import type { AnswerRoom, Reading } from "./answer-room.ts";
import { FakeClock } from "./testing/fake-clock.ts";

const limits = { connectionBytes: 100, serverBytes: 1000, largeBytes: 20, patienceMs: 1000 };

function setUp(more: Partial<typeof limits> = {}) {
  const clock = new FakeClock();
  const memory = new AnswerMemory(clock, { ...limits, ...more });
  const turns = () => {
    while (clock.pendingTurns > 0) clock.turn();
  };
  return { clock, memory, turns };
}

/** Logs `name` as soon as the read may proceed. */
function goOn(reading: Reading, log: string[], name: string): void {
  if (reading.mayGoOn()) log.push(name);
  else reading.wait(() => log.push(reading.isOver ? `${name} over` : name));
}

/** Queues a large response of `bytes`. */
function large(room: AnswerRoom, bytes: number) {
  const answer = {
    pendingBytes: bytes,
    send(count: number) {
      answer.pendingBytes -= count;
      room.changePending(-count);
    },
  };
  room.changePending(bytes);
  room.addLarge(answer);
  return answer;
}

describe("ConnectionSendBudget", () => {
  it("starts calls in order and skips cancelled ones", () => {
    const { memory, turns } = setUp();
    const room = memory.open();
    room.changePending(101);
    assert.ok(room.isCrowded);
    const log: string[] = [];
    room.waitFor(() => log.push("a"));
    const leave = room.waitFor(() => log.push("b"));
    room.waitFor(() => room.changePending(101));
    room.waitFor(() => log.push("c"));
    turns();
    assert.deepEqual(log, []);
    leave();
    room.changePending(-50);
    assert.ok(room.isCrowded, "a new call queues after waiting calls");
    turns();
    assert.deepEqual(log, ["a"], "the third call exhausted the budget again");
    room.changePending(-101);
    turns();
    assert.deepEqual(log, ["a", "c"]);
    assert.equal(memory.waitingCalls, 0);
  });

  it("exempts one large response, whether being read or being sent", () => {
    const { memory, turns } = setUp({ serverBytes: 10_000 });
    const room = memory.open();
    const log: string[] = [];
    const [first, second] = [room.begin(0), room.begin(0)];
    first.add(5000);
    second.add(60);
    goOn(first, log, "first");
    goOn(second, log, "second");
    assert.deepEqual(log, ["first"]);
    assert.ok(!room.isCrowded, "small calls are admitted");
    const sent = large(room, 5000);
    first.end();
    turns();
    assert.deepEqual(log, ["first"]);
    assert.ok(!room.isCrowded);
    sent.send(5000);
    turns();
    assert.deepEqual(log, ["first", "second"]);
    second.end();
    assert.equal(memory.usedBytes, 0);
  });

  it("reserves capacity for calls and streams", () => {
    const room = setUp().memory.open();
    const whoWaits = () => [room.isCrowdedForReads, room.isCrowded, room.isFull];
    room.changePending(50);
    assert.deepEqual(whoWaits(), [false, false, false]);
    room.changePending(25);
    assert.deepEqual(whoWaits(), [true, false, false]);
    room.changePending(25);
    assert.deepEqual(whoWaits(), [true, true, false]);
    room.changePending(1);
    assert.deepEqual(whoWaits(), [true, true, true]);
  });

  it("resumes streams before calls, regardless of arrival order", () => {
    const { memory, turns } = setUp();
    const room = memory.open();
    room.changePending(101);
    const log: string[] = [];
    room.waitFor(() => log.push("call"));
    room.waitForStream(() => log.push("stream"));
    const leave = room.waitForStream(() => log.push("gone"));
    leave();
    room.changePending(-2);
    turns();
    assert.deepEqual(log, ["stream"]);
    room.changePending(-30);
    turns();
    assert.deepEqual(log, ["stream", "call"]);
  });

  it("resumes reads one at a time, oldest first", () => {
    const { clock, memory, turns } = setUp();
    const room = memory.open();
    const log: string[] = [];
    room.changePending(101);
    for (const name of ["first", "second", "third"]) goOn(room.begin(1), log, name);
    room.changePending(-1);
    turns();
    assert.deepEqual(log, ["first"], "the oldest read gets the large-response exemption");
    room.changePending(-60);
    clock.turn();
    assert.deepEqual(log, ["first", "second"]);
    clock.turn();
    assert.deepEqual(log, ["first", "second", "third"]);
  });

  it("wakes a paused read when it ends", () => {
    const room = setUp().memory.open();
    room.changePending(200);
    const log: string[] = [];
    const reading = room.begin(0);
    goOn(reading, log, "read");
    reading.end();
    reading.end();
    assert.deepEqual(log, ["read over"]);
    assert.equal(room.waitingCalls, 0);
  });
});

describe("ServerSendBudget", () => {
  it("admits small connections and one large read at a time when over the limit", () => {
    const { memory, turns } = setUp();
    const idle = [memory.open(), memory.open()];
    for (const room of idle) large(room, 600);
    const [a, b] = [memory.open(), memory.open()];
    a.changePending(10);
    assert.ok(!a.isCrowded);
    const log: string[] = [];
    const readings = [a.begin(0), b.begin(0)];
    for (const reading of readings) reading.add(400);
    goOn(readings[0]!, log, "a");
    goOn(readings[1]!, log, "b");
    turns();
    assert.deepEqual(log, ["a"]);
    readings[0]!.end();
    b.changePending(1);
    b.changePending(-1);
    turns();
    assert.deepEqual(log, ["a", "b"]);
  });

  it("lets small responses overtake a large one on the same connection", () => {
    const { memory, turns } = setUp();
    const room = memory.open();
    const log: string[] = [];
    const reading = room.begin(0);
    reading.add(5000);
    goOn(reading, log, "large");
    turns();
    assert.deepEqual(log, ["large"]);
    assert.ok(!room.isCrowded);
    large(room, 5000);
    reading.end();
    assert.ok(!room.isCrowded);
    const other = room.begin(0);
    other.add(50);
    assert.ok(!other.mayGoOn());
  });

  /** Returns a factory for connections that append their name to `shed` when their responses are dropped. */
  function readers(memory: AnswerMemory, shed: string[]) {
    return (name: string, bytes: number) => {
      const room = memory.open();
      const answer = large(room, bytes);
      room.shed = () => {
        shed.push(name);
        answer.send(answer.pendingBytes);
      };
      return answer;
    };
  }

  it("drops the responses of stalled clients when calls are waiting, longest stalled first", async () => {
    const { clock, memory, turns } = setUp({ serverBytes: 2000 });
    const shed: string[] = [];
    const open = readers(memory, shed);
    const idle = open("idle", 700);
    open("idler", 900);
    const slow = open("slow", 2000);
    idle.send(1);
    await clock.advance(5000);
    assert.deepEqual(shed, [], "no call is waiting");
    const log: string[] = [];
    const [first, second] = [memory.open().begin(0), memory.open().begin(0)];
    for (const reading of [first, second]) {
      reading.add(600);
      goOn(reading, log, "read");
    }
    turns();
    for (let seconds = 0; seconds < 2; seconds++) {
      slow.send(300);
      await clock.advance(1000);
      turns();
    }
    assert.deepEqual(shed, ["idler", "idle"]);
    assert.deepEqual(log, ["read", "read"]);
    slow.send(1400);
    first.end();
    second.end();
    assert.equal(memory.usedBytes, 0);
  });

  it("allows indefinite stalls up to the limit, plus one connection beyond it", async () => {
    const { clock, memory } = setUp();
    const shed: string[] = [];
    const open = readers(memory, shed);
    for (let count = 0; count < 10; count++) open(`${count}`, 50);
    open("huge", 5000);
    await clock.advance(3_600_000);
    assert.deepEqual(shed, []);
    for (const name of ["a", "b", "c"]) open(name, 600);
    await clock.advance(3_600_000);
    assert.deepEqual(shed, ["huge", "a", "b"]);
    assert.equal(memory.usedBytes, 1100);
  });
});
