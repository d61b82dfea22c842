import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { noConnection } from "../testing/no-connection.ts";
import type { ConnectionSendBudget } from "./connection-send-budget.ts";
import { ReadReservation } from "./read-reservation.ts";
import { ServerSendBudget } from "./send-budget.ts";

const limits = {
  connectionBytes: 100,
  serverBytes: 1000,
  largeReadBytes: 20,
  turnTimeoutMs: 1000,
  stallTimeoutMs: 1000,
};

function setUp(more: Partial<typeof limits> = {}) {
  const clock = new FakeClock();
  const server = new ServerSendBudget(clock, { ...limits, ...more });
  const drain = () => {
    while (clock.pendingCallbacks > 0) clock.runIteration();
  };
  return { clock, memory: server, drain };
}

function reserve(budget: ConnectionSendBudget, requestBytes: number): ReadReservation {
  const call = { peer: { sendBudget: budget }, cancelled: false, onCancel: () => {} };
  const reservation = new ReadReservation(call, requestBytes);
  reservation.charge();
  return reservation;
}

/** Logs `name` as soon as the read may proceed. */
function proceed(reservation: ReadReservation, log: string[], name: string): void {
  if (reservation.canProceed()) log.push(name);
  else reservation.wait(() => log.push(reservation.isEnded ? `${name} over` : name));
}

/** Queues a large response of `bytes`. */
function large(budget: ConnectionSendBudget, bytes: number) {
  const response = {
    pendingBytes: bytes,
    send(count: number) {
      response.pendingBytes -= count;
      budget.changePending(-count);
    },
  };
  budget.changePending(bytes);
  budget.addLarge(response);
  return response;
}

describe("ConnectionSendBudget", () => {
  it("starts calls in order and skips cancelled ones", () => {
    const { memory: server, drain } = setUp();
    const budget = server.open(noConnection);
    budget.changePending(101);
    assert.ok(budget.callMustWait);
    const log: string[] = [];
    budget.waitFor("call", () => log.push("a"));
    const cancel = budget.waitFor("call", () => log.push("b"));
    budget.waitFor("call", () => budget.changePending(101));
    budget.waitFor("call", () => log.push("c"));
    drain();
    assert.deepEqual(log, []);
    cancel();
    budget.changePending(-50);
    assert.ok(budget.callMustWait, "a new call queues after waiting calls");
    drain();
    assert.deepEqual(log, ["a"], "the third call exhausted the budget again");
    budget.changePending(-101);
    drain();
    assert.deepEqual(log, ["a", "c"]);
    assert.equal(server.waitingCalls, 0);
  });

  it("does not count one large response, whether being read or being sent", () => {
    const { memory: server, drain } = setUp({ serverBytes: 10_000 });
    const budget = server.open(noConnection);
    const log: string[] = [];
    const [first, second] = [reserve(budget, 0), reserve(budget, 0)];
    first.add(5000);
    second.add(60);
    proceed(first, log, "first");
    proceed(second, log, "second");
    assert.deepEqual(log, ["first"]);
    assert.ok(!budget.callMustWait, "small calls are admitted");
    const sent = large(budget, 5000);
    first.end();
    drain();
    assert.deepEqual(log, ["first"]);
    assert.ok(!budget.callMustWait);
    sent.send(5000);
    drain();
    assert.deepEqual(log, ["first", "second"]);
    second.end();
    assert.equal(server.usedBytes, 0);
  });

  it("reserves capacity for calls and streams", () => {
    const budget = setUp().memory.open(noConnection);
    const saturation = () => [budget.readMustWait, budget.callMustWait, !budget.allows("message")];
    budget.changePending(50);
    assert.deepEqual(saturation(), [false, false, false]);
    budget.changePending(25);
    assert.deepEqual(saturation(), [true, false, false]);
    budget.changePending(25);
    assert.deepEqual(saturation(), [true, true, false]);
    budget.changePending(1);
    assert.deepEqual(saturation(), [true, true, true]);
  });

  it("resumes streams before calls, regardless of arrival order", () => {
    const { memory: server, drain } = setUp();
    const budget = server.open(noConnection);
    budget.changePending(101);
    const log: string[] = [];
    budget.waitFor("call", () => log.push("call"));
    budget.waitFor("message", () => log.push("stream"));
    const cancel = budget.waitFor("message", () => log.push("gone"));
    cancel();
    budget.changePending(-2);
    drain();
    assert.deepEqual(log, ["stream"]);
    budget.changePending(-30);
    drain();
    assert.deepEqual(log, ["stream", "call"]);
  });

  it("resumes reads one at a time, oldest first", () => {
    const { clock, memory: server, drain } = setUp();
    const budget = server.open(noConnection);
    const log: string[] = [];
    budget.changePending(101);
    for (const name of ["first", "second", "third"]) proceed(reserve(budget, 1), log, name);
    budget.changePending(-1);
    drain();
    assert.deepEqual(log, ["first"], "the oldest read is the uncounted one");
    budget.changePending(-60);
    clock.runIteration();
    assert.deepEqual(log, ["first", "second"]);
    clock.runIteration();
    assert.deepEqual(log, ["first", "second", "third"]);
  });

  it("wakes a paused read when it ends", () => {
    const budget = setUp().memory.open(noConnection);
    budget.changePending(200);
    const log: string[] = [];
    const reservation = reserve(budget, 0);
    proceed(reservation, log, "read");
    reservation.end();
    reservation.end();
    assert.deepEqual(log, ["read over"]);
    assert.equal(budget.waitingCalls, 0);
  });
});

describe("ServerSendBudget", () => {
  it("passes the turn to an older read of the same connection when both are paused", () => {
    const { memory: server, drain } = setUp({ connectionBytes: 2400 });
    const budget = server.open(noConnection);
    const log: string[] = [];
    const [older, newer] = [reserve(budget, 600), reserve(budget, 600)];
    proceed(newer, log, "newer");
    drain();
    assert.deepEqual(log, ["newer"]);
    // The connection limit now stops the newer read, and the server limit the older one.
    newer.add(1000);
    proceed(newer, log, "newer again");
    proceed(older, log, "older");
    drain();
    assert.deepEqual(log, ["newer", "older"]);
    older.end();
    drain();
    assert.deepEqual(log, ["newer", "older", "newer again"]);
  });

  it("admits small connections and one large read at a time when over the limit", () => {
    const { memory: server, drain } = setUp();
    const idle = [server.open(noConnection), server.open(noConnection)];
    for (const budget of idle) large(budget, 600);
    const [a, b] = [server.open(noConnection), server.open(noConnection)];
    a.changePending(10);
    assert.ok(!a.callMustWait);
    const log: string[] = [];
    const reservations = [reserve(a, 0), reserve(b, 0)];
    for (const reservation of reservations) reservation.add(400);
    proceed(reservations[0]!, log, "a");
    proceed(reservations[1]!, log, "b");
    drain();
    assert.deepEqual(log, ["a"]);
    reservations[0]!.end();
    b.changePending(1);
    b.changePending(-1);
    drain();
    assert.deepEqual(log, ["a", "b"]);
  });

  it("gives each waiting connection the turn before any gets it again", () => {
    const { memory: server, drain } = setUp({ connectionBytes: 100_000 });
    const [a, b] = [server.open(noConnection), server.open(noConnection)];
    const reads = { a1: reserve(a, 2000), a2: reserve(a, 2000), b1: reserve(b, 2000), b2: reserve(b, 2000) };
    const log: (keyof typeof reads)[] = [];
    for (const [name, read] of Object.entries(reads)) proceed(read, log, name);

    for (let count = 0; count < 4; count++) {
      drain();
      reads[log[count]!].end();
    }
    assert.deepEqual(log, ["a1", "b1", "a2", "b2"]);
  });

  it("lets a read keep the turn while the server is briefly below its limit", () => {
    const { memory: server, drain } = setUp();
    const unread = server.open(noConnection);
    unread.changePending(1300);

    const log: string[] = [];
    const [first, second] = [reserve(server.open(noConnection), 30), reserve(server.open(noConnection), 30)];
    proceed(first, log, "first");
    proceed(second, log, "second");
    drain();
    assert.deepEqual(log, ["first"]);

    unread.changePending(-1300);
    drain();
    assert.deepEqual(log, ["first", "second"]);

    // The first read is still running when the budget fills up again.
    unread.changePending(1300);
    proceed(second, log, "second again");
    proceed(first, log, "first again");
    drain();
    assert.deepEqual(log, ["first", "second", "first again"]);
  });

  it("lets small responses overtake a large one on the same connection", () => {
    const { memory: server, drain } = setUp();
    const budget = server.open(noConnection);
    const log: string[] = [];
    const reservation = reserve(budget, 0);
    reservation.add(5000);
    proceed(reservation, log, "large");
    drain();
    assert.deepEqual(log, ["large"]);
    assert.ok(!budget.callMustWait);
    large(budget, 5000);
    reservation.end();
    assert.ok(!budget.callMustWait);
    const other = reserve(budget, 0);
    other.add(50);
    assert.ok(!other.canProceed());
  });

  /**
   * Returns a factory for connections that append their name to `aborted` when their responses are dropped.
   */
  function readers(server: ServerSendBudget, aborted: string[]) {
    return (name: string, bytes: number) => {
      const abortUnread = () => {
        aborted.push(name);
        response.send(response.pendingBytes);
      };
      const response = large(server.open({ ...noConnection, abortUnread }), bytes);
      return response;
    };
  }

  /**
   * Starts a read that is too large for a fair share, and returns a function that reports whether it may
   * proceed.
   */
  function largeRead(server: ServerSendBudget): () => boolean {
    const log: string[] = [];
    proceed(reserve(server.open(noConnection), 900), log, "read");
    return () => log.length > 0;
  }

  it("does not count one slow client against the others, and drops the response of a second one", async () => {
    const { clock, memory: server, drain } = setUp();
    const aborted: string[] = [];
    const open = readers(server, aborted);
    open("first", 5000);
    await clock.advance(5000);
    const second = open("second", 3000);
    for (let checks = 0; checks < 5; checks++) {
      second.send(100);
      await clock.advance(250);
    }
    assert.deepEqual(aborted, ["second"]);
    const mayProceed = largeRead(server);
    drain();
    assert.ok(mayProceed());
    assert.ok(!server.isOverLimit);
  });

  it("never drops the response of a client that reads, however recently it was queued", async () => {
    const { clock, memory: server } = setUp();
    const aborted: string[] = [];
    const open = readers(server, aborted);
    open("stalled", 5000);
    for (let count = 0; count < 20; count++) {
      const response = open("reading", 3000);
      largeRead(server);
      await clock.advance(700);
      response.send(3000);
    }
    assert.deepEqual(aborted, []);
  });

  it("allows indefinite stalls up to the limit, plus one connection beyond it", async () => {
    const { clock, memory: server } = setUp();
    const aborted: string[] = [];
    const open = readers(server, aborted);
    for (let count = 0; count < 10; count++) open(`${count}`, 50);
    open("huge", 5000);
    await clock.advance(60_000);
    assert.deepEqual(aborted, []);
    for (const name of ["a", "b", "c"]) open(name, 400);
    await clock.advance(60_000);
    assert.deepEqual(aborted, ["a", "b"]);
  });
});

describe("a server whose time budget other work uses up", () => {
  it("serves a connection that waits after one that cannot continue", () => {
    const { clock, memory: server } = setUp();
    clock.iterationBudget.isOver = () => true;
    const log: string[] = [];
    const [blocked, ready] = [server.open(noConnection), server.open(noConnection)];
    blocked.changePending(101);
    blocked.waitFor("call", () => log.push("blocked"));
    ready.waitFor("call", () => log.push("ready"));
    for (let count = 0; count < 3; count++) clock.runIteration();
    assert.deepEqual(log, ["ready"]);
  });
});

it("does not disconnect clients whose messages wait for the server to convert them", () => {
  const { clock, memory: server, drain } = setUp();
  const aborted = new Set<number>();
  for (let at = 0; at < 10; at++) {
    const budget = server.open({ ...noConnection, abortUnread: () => aborted.add(at) });
    budget.unconvertedBytes = 400;
    budget.changePending(at === 3 ? 410 : 400);
  }
  for (let check = 0; check < 40; check++) {
    clock.advance(50);
    drain();
  }
  assert.deepEqual([...aborted], [3]);
});
