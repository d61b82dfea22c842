/** Admission follows the memory that the process really uses. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeTimerHost } from "../testing/fake-timer-host.ts";
import { noConnection } from "../testing/no-connection.ts";
import { CoarseTimers } from "../timers/coarse-timers.ts";
import type { Account } from "./account.ts";
import { Admission } from "./admission.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

/** A process with a limit of 128 MiB, whose state takes `factor` times its estimate. */
function setUp(factor = 1, limitBytes = () => 128 * MiB) {
  const host = new FakeTimerHost();
  const other = { bytes: 16 * MiB };
  const measure = (): number => other.bytes + factor * admission.memory.keptBytes;
  const limits = { memory: { limitBytes, measure }, requestBytes: MiB, anonymousBytes: MiB };
  const admission = new Admission(limits, new CoarseTimers(host));
  const advance = (ms: number) => {
    for (let passedMs = 0; passedMs < ms; passedMs += 10) host.advanceTo(host.nowMs + 10);
  };
  const open = (count: number, isAnonymous: boolean) =>
    Array.from({ length: count }, () => admission.open(noConnection, isAnonymous));
  return { admission, other, advance, open, account: admission.open(noConnection, false) };
}

/** Returns the MiB that `account` may keep. */
function fill(account: Account): number {
  let count = 0;
  while (count < 1000 && account.tryKeep(MiB)) count++;
  return count;
}

const closed = (accounts: readonly Account[]) => accounts.filter(({ isClosed }) => isClosed).length;

describe("long-lived state", () => {
  it("grows until memory is short, and within its promised size until memory is critical", () => {
    assert.deepEqual(
      [0.5, 1, 2, 4].map((factor) => fill(setUp(factor).account)),
      [94, 47, 41, 24],
    );
  });

  for (const firstMiB of [64, 1024]) {
    it(`has the capacity of a start with 128 MiB after a change from ${firstMiB} MiB`, () => {
      let limitMiB = firstMiB;
      const changed = setUp(1, () => limitMiB * MiB);
      changed.account.keep(-fill(changed.account) * MiB);
      limitMiB = 128;

      // Memory is short, so no measurement replaces the old capacity.
      const started = setUp();
      for (const { other } of [changed, started]) other.bytes = 65 * MiB;
      assert.equal(fill(changed.account), fill(started.account));
      assert.equal(changed.admission.memory.reserveBytes, started.admission.memory.reserveBytes);
    });
  }

  it("has an eighth of the limit even if something else has filled the memory", () => {
    const { other, account } = setUp();
    other.bytes = 500 * MiB;
    assert.equal(fill(account), 15);
  });

  it("can be replaced before its memory has been collected", () => {
    const { other, account } = setUp();
    fill(account);
    account.keep(-10 * MiB);
    other.bytes += 11 * MiB;
    assert.equal(fill(account), 10);
  });

  it("waits for memory, and is rejected at once after a wait that failed", () => {
    const { other, advance, account } = setUp();
    const results: boolean[] = [];
    const wait = () => account.waitToKeep(MiB, (isKept) => results.push(isKept));
    fill(account);
    wait();
    advance(1_500);
    other.bytes -= MiB;
    wait();
    advance(1_500);
    assert.deepEqual(results, [true]);
    advance(1_000);
    assert.deepEqual([results, wait()], [[true, false], undefined]);
  });

  it("is never displaced by new connections, of which the latest are served", () => {
    const { open, account } = setUp();
    fill(account);
    const later = open(2_000, false);
    assert.equal(closed([account, ...later.slice(0, 300), ...later.slice(-100)]), 0);
    assert.ok(closed(later) > 1_000);
  });

  it("is not kept from new connections by one that an application has leaked", () => {
    const { admission, open, account } = setUp();
    fill(account);
    open(700, false);
    const surplusCount = admission.surplus.size;

    const idleMs = 61_000;
    admission.join({
      undecidedConnections: 0,
      closeOldestUndecided: () => false,
      closeOldestIdle: (minAgeMs) => idleMs >= minAgeMs,
    });
    const [added] = open(1, false);
    assert.ok(surplusCount > 0 && !admission.surplus.has(added!));
  });

  it("leaves a reserve for new leases, and a larger one for renewals", () => {
    const { open, account } = setUp();
    fill(account);
    const newcomers = open(3_000, false)
      .filter(({ isClosed }) => !isClosed)
      .slice(-100);
    const admitted = (purpose: "other" | "grant" | "renewal") =>
      newcomers.filter((each) => each.tryKeep(80 * KiB, purpose)).length;
    assert.equal(admitted("other"), 0);
    assert.ok(admitted("grant") > 0);
    assert.ok(admitted("renewal") > 0);
  });

  it("replaces an idle surplus connection before one with a call in progress", () => {
    const { open, account } = setUp();
    fill(account);
    const busy = open(700, false).slice(-20);
    for (const each of busy) each.charge(KiB);
    open(1_000, false);
    assert.equal(closed(busy), 0);
  });

  it("leaves each surplus connection about a second, although replaced clients reconnect at once", () => {
    const { admission, open, advance, account } = setUp();
    fill(account);
    const connected = new Set(open(700, false));
    const lifetimesMs: number[] = [];
    for (let step = 0; step < 500; step++) {
      advance(10);
      for (const old of [...connected].filter(({ isClosed }) => isClosed)) {
        connected.delete(old);
        if (old.openedMs > account.openedMs) lifetimesMs.push(admission.clock.monotonicMs() - old.openedMs);
        admission.serveInTurn(() => connected.add(admission.open(noConnection, false)));
      }
    }
    assert.ok(lifetimesMs.length > 200);
    assert.ok(Math.min(...lifetimesMs) >= 900);
  });

  it("limits the connections that wait for a turn, and closes none for a flood without an identity", () => {
    for (const isAnonymous of [false, true]) {
      const { admission, open, account } = setUp();
      fill(account);
      open(700, false);
      open(200, isAnonymous);
      const results: boolean[] = [];
      for (let count = 0; count < 1_000; count++) admission.serveInTurn((result) => results.push(result));
      assert.ok(results.length > 700 && results.every((isServed) => isServed === isAnonymous));
    }
  });

  it("does not make new connections wait behind a flood without an identity", () => {
    const { admission, open } = setUp();
    open(8_000, true);
    let isServed = false;
    admission.serveInTurn(() => (isServed = true));
    assert.ok(isServed);
  });

  it("displaces connections without an identity", () => {
    const { open, advance, account } = setUp();
    open(8_000, true);
    advance(1_000);
    let isKept = false;
    account.waitToKeep(MiB, (result) => (isKept = result));
    advance(2_000);
    assert.ok(isKept);
  });
});

describe("requests beyond their budget", () => {
  it("are rejected only while memory is short, and disconnected only if a collection does not help", async () => {
    const { other, advance, account } = setUp();
    const outcomes: boolean[][] = [];
    for (const usedMiB of [50, 80, 100]) {
      other.bytes = usedMiB * MiB;
      advance(10);
      account.charge(2 * MiB);
      await new Promise((resolve) => setImmediate(resolve));
      outcomes.push([account.mayHold(1) && !account.isClosed, account.isClosed]);
    }
    assert.deepEqual(outcomes, [
      [true, false],
      [false, false],
      [false, true],
    ]);
  });

  it("close only the connections without an identity that hold more than a small request", async () => {
    const { open } = setUp();
    const [small, large] = [open(1_000, true), open(100, true)];
    for (const account of small) account.charge(9 * KiB);
    for (const account of large) account.charge(60 * KiB);
    await new Promise((resolve) => setImmediate(resolve));
    assert.deepEqual([closed(small), closed(large) > 70], [0, true]);
  });
});
