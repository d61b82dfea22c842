import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { HeavyWork } from "./heavy-work.ts";

const MiB = 1024 * 1024;

/** A member whose memory the test controls. Sizes are in MiB. */
function setUp({
  state = 60,
  limit = 128,
  system = limit,
  isMeasured = true,
  hasTooManyLeases = false,
  hasPeers = false,
} = {}) {
  const clock = new FakeClock();
  const used = { state, work: 0, garbage: 0, caches: 0, unwritten: 0, peak: 0, isWriterWaiting: false };
  const usedBytes = () => (used.state + used.work + used.garbage + used.caches) * MiB;
  const gauge = { usedBytes, liveBytes: usedBytes, collect: () => Object.assign(used, { garbage: 0 }) };
  const settings = {
    limitBytes: limit * MiB,
    systemBytes: system * MiB,
    gauge: isMeasured ? gauge : undefined,
  };
  const heavyWork = new HeavyWork(clock, settings, {
    unwrittenBytes: () => used.unwritten * MiB,
    hasPeers: () => hasPeers,
    exceedsStateLimit: () => hasTooManyLeases,
    releaseCaches: () => Object.assign(used, { caches: 0 }),
    postponeWriter() {
      used.isWriterWaiting = true;
      return () => Object.assign(used, { isWriterWaiting: false });
    },
  });

  function allocate(size: number) {
    used.work += size;
    used.peak = Math.max(used.peak, usedBytes() / MiB);
  }

  function newCall(path: string, account = { waitingRequests: 0 }) {
    const listeners: (() => void)[] = [];
    const call = {
      path,
      peer: { account, sendBudget: { pendingBytes: 0, serverPendingBytes: 0 } },
      cancelled: false,
      state: "waiting",
      end: (_hasProgressed?: boolean) => {},
      onCancel: (listener: () => void) => void listeners.push(listener),
      cancel() {
        call.cancelled = true;
        for (const listener of listeners) listener();
      },
      started(end: () => void) {
        call.state = "running";
        call.end = end;
      },
      failed(error) {
        call.state = error.reason;
      },
    };
    return call;
  }

  /** Runs one step in each 10 ms. */
  async function drive(call, steps) {
    try {
      for (const pause of steps) await (pause ?? new Promise<void>((resolve) => clock.after(10, resolve)));
      call.state = "done";
    } catch (error) {
      call.failed(error);
    }
  }

  return {
    heavyWork,
    used,
    drive,
    async pass(ms: number) {
      for (let passedMs = 0; passedMs < ms; passedMs += 10) {
        clock.runIteration();
        await settle();
        await clock.advance(10);
      }
    },
    /** A job that runs until the test calls `end`. Without `size`, its size is unknown. */
    job(path: string, size?: number, { account = { waitingRequests: 0 }, timeoutMs = undefined } = {}) {
      const call = newCall(path, account);
      heavyWork.start(call, { bytes: size && size * MiB, timeoutMs }, call.started, call.failed);
      return call;
    },
    reserve(size: number) {
      const call = newCall("write");
      heavyWork.reserve(call, size * MiB, call.started, call.failed);
      return call;
    },
    /** A read that takes `step` at a time, and leaves it all as garbage. */
    read(size: number, step = 1) {
      const call = newCall("read");
      const held = { bytes: 0, neededBytes: 0 };
      function* steps() {
        try {
          while (held.bytes < size * MiB) {
            allocate(step);
            held.bytes += step * MiB;
            yield;
          }
        } finally {
          used.work -= held.bytes / MiB;
          used.garbage += held.bytes / MiB;
        }
      }
      void drive(call, heavyWork.read(call, steps(), held));
      return call;
    },
    /** Like `read`, but it can start again. With `held.isPaused`, it waits as for the send budget. */
    restartable(size: number, { isPaused = false } = {}) {
      const call = Object.assign(newCall("read"), { starts: 0 });
      const held = {
        bytes: 0,
        neededBytes: 0,
        isPaused,
        isIdle: false,
        add: (bytes) => Object.assign(held, { bytes: held.bytes + bytes }),
      };
      function* steps() {
        call.starts++;
        let taken = 0;
        try {
          for (; taken < size;) {
            allocate(1);
            held.add(MiB);
            taken++;
            yield;
          }
        } finally {
          used.work -= taken;
          used.garbage += taken;
        }
      }
      function* gated() {
        for (const pause of heavyWork.restartableRead(call, steps, held)) {
          yield pause;
          while (held.isPaused) yield;
        }
      }
      void drive(call, gated());
      return Object.assign(call, { held });
    },
    allocate,
  };
}

function* oneStep() {
  yield;
}

const statesOf = (...calls: { state: string }[]) => calls.map(({ state }) => state);

describe("heavy work with spare memory", () => {
  it("never waits, whatever its kind and its connection", () => {
    const test = setUp({ state: 10 });
    const account = { waitingRequests: 0 };
    const calls = [1, 2, 3].flatMap(() => [
      test.job("hash", undefined, { account }),
      test.job("txn", 8, { account }),
    ]);
    assert.deepEqual(new Set(statesOf(...calls, test.reserve(48))), new Set(["running"]));
  });
});

describe("a large read", () => {
  it("is served if garbage and caches are all that is in its way", async () => {
    const test = setUp();
    Object.assign(test.used, { garbage: 30, caches: 10 });
    const read = test.read(48);
    await test.pass(1000);
    assert.equal(read.state, "done");
    assert.ok(test.used.peak <= 113, `${test.used.peak} MiB`);
  });

  it("fails if it never fits, and blocks no small work meanwhile", async () => {
    const test = setUp({ state: 80 });
    const read = test.read(48);
    await test.pass(3000);
    const small = [test.read(0.5, 0.25), test.job("txn", 0.125), test.job("hash"), test.reserve(0.5)];
    await test.pass(100);
    assert.deepEqual(statesOf(read, ...small), ["waiting", "done", "running", "running", "running"]);

    await test.pass(5500);
    assert.equal(read.state, "tooManyRequests");
    assert.deepEqual(
      [test.used.work, test.heavyWork.rejections, test.heavyWork.problem()],
      [0, 1, undefined],
    );
  });

  it("fails after ten seconds if it never fits, although other work keeps ending", async () => {
    const test = setUp({ state: 80 });
    const read = test.read(48);
    const reservation = test.reserve(2);
    await test.pass(9000);
    assert.equal(read.state, "waiting");
    await test.pass(2000);
    assert.deepEqual(statesOf(read, reservation), ["tooManyRequests", "running"]);
  });

  it("in small steps outlasts a large write that leaves it no room for half a minute", async () => {
    const test = setUp({ state: 80 });
    const write = test.reserve(30);
    const snapshot = test.job("snapshot");
    test.allocate(10);
    void test.drive(snapshot, test.heavyWork.steps(snapshot, oneStep()));
    await test.pass(30_000);
    assert.deepEqual(statesOf(write, snapshot), ["running", "running"]);

    write.end();
    await test.pass(100);
    assert.equal(snapshot.state, "done");
  });

  it("that keeps what it has read may wait for more than a minute in all", async () => {
    const test = setUp({ state: 110 });
    const read = test.read(48);
    for (let round = 0; round < 25; round++) {
      await test.pass(3000);
      test.used.state -= 2;
    }
    assert.equal(read.state, "done");
  });

  it("that holds little waits for what its next step needs", async () => {
    const test = setUp({ state: 111 });
    const stream = { peer: {}, cancelled: false };
    const steps = test.heavyWork.read(stream, [undefined].values(), { bytes: 0, neededBytes: 6 * MiB });
    assert.ok(steps.next().value instanceof Promise);
  });

  it("stops 12 MiB below the smallest limit", async () => {
    const test = setUp({ state: 30, limit: 64 });
    test.read(48);
    await test.pass(500);
    assert.equal(test.used.peak, 53);
  });

  it("frees its memory when it is cancelled while it waits", async () => {
    const test = setUp({ state: 80 });
    const read = test.read(48);
    await test.pass(1000);
    read.cancel();
    await test.pass(40);
    assert.deepEqual([read.state, test.used.work], ["contextCanceled", 0]);
  });

  it("gives way to a committed entry, which waits for at most a second", async () => {
    const test = setUp({ state: 80 });
    const read = test.read(48);
    await test.pass(1000);

    const entry = { state: "waiting" };
    function* apply() {
      test.allocate(16);
      yield;
    }
    void test.drive(entry, test.heavyWork.applying(16 * MiB, apply()));
    await test.pass(100);
    assert.deepEqual(statesOf(read, entry), ["tooManyRequests", "done"]);
    assert.ok(test.used.peak <= 113, `${test.used.peak} MiB`);

    test.used.state = 110;
    const next = { state: "waiting" };
    void test.drive(next, test.heavyWork.applying(16 * MiB, apply()));
    await test.pass(1100);
    assert.equal(next.state, "done");
  });
});

describe("a read that can start again", () => {
  it("ends if what it has measured fits only because nothing else runs", async () => {
    const test = setUp();
    const read = test.restartable(2);
    read.held.neededBytes = 54 * MiB;
    await test.pass(3000);
    assert.equal(read.state, "done");
  });

  it("gives its memory to the read that has the turn, and completes after it", async () => {
    const test = setUp();
    const behind = test.restartable(30);
    await test.pass(100);
    behind.held.isPaused = true;
    const ahead = test.restartable(48);
    await test.pass(1000);
    assert.deepEqual([ahead.state, ahead.starts, test.used.work], ["done", 1, 0]);

    behind.held.isPaused = false;
    await test.pass(1000);
    assert.deepEqual([behind.state, behind.starts], ["done", 2]);
  });

  it("stays paused once it was dropped, and so cannot keep a wait from failing", async () => {
    const test = setUp({ state: 80 });
    const behind = test.restartable(30);
    Object.defineProperty(behind.held, "isPaused", { get: () => behind.held.bytes > MiB });
    await test.pass(100);
    const reservation = test.reserve(40);
    await test.pass(4500);
    assert.deepEqual([reservation.state, behind.starts], ["tooManyRequests", 1]);
  });

  it("fails a minute after its first wait, however often it has started again", async () => {
    const test = setUp({ state: 80 });
    test.reserve(2);
    test.job("snapshot");
    const read = test.restartable(48);
    await test.pass(400);
    test.used.state += 5;
    await test.pass(40);
    test.used.state -= 5;
    await test.pass(59_000);
    assert.equal(read.state, "waiting");
    await test.pass(2000);
    assert.deepEqual([read.state, test.used.work], ["tooManyRequests", 0]);
  });

  it("is dropped while it is paused, as soon as another starts above the ceiling", async () => {
    const test = setUp({ state: 114 });
    const reads = Array.from({ length: 10 }, () => test.restartable(48, { isPaused: true }));
    assert.ok(test.used.work <= 3, `${test.used.work} MiB`);

    for (const read of reads) read.cancel();
  });

  it("does not start again above the ceiling", async () => {
    const test = setUp({ state: 80 });
    test.heavyWork.problem();
    const read = test.restartable(48);
    await test.pass(400);
    test.used.state = 117;
    await test.pass(3000);
    assert.deepEqual([read.state, read.starts], ["waiting", 1]);
  });

  it("lets a job beside it complete first, if only one of them fits", async () => {
    const test = setUp();
    const job = test.job("txn", 16);
    test.allocate(8);
    const read = test.restartable(48);
    await test.pass(600);
    const reservation = test.reserve(12);
    await test.pass(500);
    assert.deepEqual(statesOf(read, reservation), ["waiting", "running"]);

    test.allocate(-8);
    for (const call of [reservation, job]) call.end();
    await test.pass(1500);
    assert.deepEqual([read.state, read.starts, test.heavyWork.rejections], ["done", 2, 0]);
  });

  it("gives way at once if other work takes the memory that small work needs", async () => {
    const test = setUp({ state: 80 });
    const read = test.restartable(48);
    await test.pass(400);
    test.used.state += 5;
    await test.pass(40);
    assert.deepEqual([read.state, test.used.work], ["waiting", 0]);
  });

  it("fails in the end if it never fits", async () => {
    const test = setUp({ state: 80 });
    test.job("snapshot");
    const read = test.restartable(48);
    await test.pass(10_000);
    assert.deepEqual([read.state, read.starts, test.used.work], ["tooManyRequests", 4, 0]);
  });
});

describe("a reservation", () => {
  it("that just fails to fit is granted once nothing else runs", async () => {
    const test = setUp();
    const calls = [test.reserve(57), test.reserve(56)];
    await test.pass(900);
    assert.deepEqual(statesOf(...calls), ["waiting", "waiting"]);
    await test.pass(200);
    assert.deepEqual(statesOf(...calls), ["waiting", "running"]);
  });

  it("may exceed a limit that was lowered below what the leases need, if the host has the memory", () => {
    const stateWith = (hasTooManyLeases: boolean) =>
      setUp({ state: 100, system: 4096, hasTooManyLeases }).reserve(40).state;
    assert.deepEqual([stateWith(false), stateWith(true)], ["waiting", "running"]);
  });

  it("leaves 16 MiB of the smallest limit in a cluster, unless the peers send nothing large", async () => {
    const test = setUp({ state: 30, limit: 64, hasPeers: true });
    const call = test.reserve(19);
    assert.equal(call.state, "waiting");
    await test.pass(1100);
    assert.equal(call.state, "running");
  });

  it("that cannot fit beside the state fails after four seconds, although other work continues", async () => {
    const test = setUp({ state: 100 });
    test.heavyWork.problem();
    const calls = [test.reserve(2), test.reserve(20)];
    await test.pass(4100);
    assert.deepEqual(statesOf(...calls), ["running", "tooManyRequests"]);
  });

  it("leaves 10 MiB of the smallest limit", () => {
    const test = setUp({ state: 30, limit: 64 });
    assert.deepEqual(statesOf(test.reserve(25), test.reserve(24)), ["waiting", "running"]);
  });

  it("leaves room for the writer thread's copy of the latest changes", async () => {
    const test = setUp();
    test.used.unwritten = 1000;
    const calls = [test.reserve(48), test.reserve(44)];
    assert.deepEqual(statesOf(...calls), ["waiting", "running"]);
  });

  it("waits for as long as a slow client frees memory", async () => {
    const test = setUp();
    test.allocate(48);
    const reservation = test.reserve(24);
    for (let second = 0; second < 7; second++) {
      await test.pass(1000);
      test.used.work -= 3;
    }
    await test.pass(100);
    assert.equal(reservation.state, "running");
  });

  it("keeps other heavy work out until it is released, and is overtaken by one that fits", async () => {
    const test = setUp();
    const calls = [test.reserve(40), test.reserve(40), test.reserve(10)];
    await test.pass(6000);
    assert.deepEqual(statesOf(...calls), ["running", "waiting", "running"]);
    assert.equal(calls[1]!.peer.account.waitingRequests, 1);

    calls[0]!.end();
    await test.pass(40);
    assert.deepEqual([calls[1]!.state, calls[1]!.peer.account.waitingRequests], ["running", 0]);
  });
});

it("the writer thread waits for a large response only if both do not fit", () => {
  const waits = (size: number, options) => {
    const { heavyWork, used } = setUp(options);
    heavyWork.beforeWriter(size * MiB);
    return used.isWriterWaiting;
  };
  const full = { state: 112 };
  assert.deepEqual(
    [waits(8, full), waits(8, { state: 100 }), waits(0.5, full), waits(100, { isMeasured: false })],
    [true, false, false, false],
  );
});

describe("jobs on a member without spare memory", () => {
  it("take turns within their method, for at most five seconds each", async () => {
    const test = setUp();
    const calls = [test.job("snapshot"), test.job("snapshot"), test.job("hash"), test.job("txn", 16)];
    await test.pass(4900);
    assert.deepEqual(statesOf(...calls), ["running", "waiting", "running", "running"]);

    await test.pass(300);
    assert.equal(calls[1]!.state, "running");
  });

  it("do not all start on the same free memory, however slow they are", async () => {
    const test = setUp({ state: 90 });
    const calls = Array.from({ length: 10 }, () => test.job("snapshot"));
    await test.pass(22_000);
    assert.equal(calls.filter(({ state }) => state === "running").length, 2);
    assert.equal(test.job("txn", 16).state, "running");
    assert.equal(test.heavyWork.rejections, 0);

    // Their clients have stopped reading, so waiting longer would not help.
    await test.pass(45_000);
    assert.equal(calls[2]!.state, "running");
  });

  it("return their turn at once when they are cancelled", async () => {
    const test = setUp();
    const calls = [test.job("hash"), test.job("hash"), test.job("hash")];
    calls[1]!.cancel();
    calls[0]!.cancel();
    await test.pass(10);
    assert.deepEqual(statesOf(...calls.slice(1)), ["contextCanceled", "running"]);
  });

  it("of a client that does not read leave turns for the others, and expire", async () => {
    const test = setUp({ state: 64 });
    const account = { waitingRequests: 0 };
    const stuck = Array.from({ length: 100 }, () => test.job("txn", 0.125, { account, timeoutMs: 7000 }));
    for (const call of stuck) call.peer.sendBudget.pendingBytes = MiB;
    assert.equal(test.job("txn", 0.125).state, "running");
    assert.equal(account.waitingRequests, 84);

    await test.pass(7200);
    assert.deepEqual([stuck.at(-1)!.state, account.waitingRequests], ["contextDeadlineExceeded", 0]);
  });

  it("do not expire behind one that is only slow", async () => {
    const test = setUp();
    const options = { account: { waitingRequests: 0 }, timeoutMs: 7000 };
    const [slow, next] = [test.job("txn", 16, options), test.job("txn", 16, options)];
    await test.pass(9000);
    slow.end();
    await test.pass(10);
    assert.equal(next.state, "running");
  });
});

describe("a member whose state alone exceeds the ceiling", () => {
  it("lists a problem, and runs large work one at a time", async () => {
    const test = setUp({ state: 300, system: 4096 });
    const calls = [test.job("snapshot")];
    await test.pass(100);
    calls.push(test.job("txn", 16), test.read(48), test.job("txn", 0.125));
    await test.pass(800);
    assert.deepEqual(statesOf(...calls), ["running", "waiting", "done", "running"]);
    assert.match(test.heavyWork.problem()!, /^uses 300MiB of its memory limit of 128MiB/);

    await test.pass(300);
    assert.equal(calls[1]!.state, "running");

    test.used.state = 60;
    await test.pass(1100);
    assert.equal(test.heavyWork.problem(), undefined);
  });

  it("is not taken for one because its memory was full for a few seconds", async () => {
    const test = setUp({ state: 100 });
    const problems = [test.heavyWork.problem()];
    test.allocate(16);
    for (const ms of [2000, 2000, 7000]) {
      await test.pass(ms);
      problems.push(test.heavyWork.problem());
    }
    assert.deepEqual(problems.map(Boolean), [false, false, false, true]);
  });

  it("takes at most half of what its cgroup has left", async () => {
    const test = setUp({ state: 114 });
    const calls = [test.job("hash"), test.read(4)];
    await test.pass(2000);
    calls.push(test.read(48));
    await test.pass(6000);
    assert.deepEqual(statesOf(...calls), ["running", "done", "tooManyRequests"]);
    assert.ok(test.used.peak <= 121, `${test.used.peak} MiB`);

    test.allocate(7);
    assert.equal(test.reserve(1).state, "waiting");
  });
});

describe("a member without a measurement", () => {
  it("serves the largest work alone, and bounds the rest by estimates", async () => {
    const test = setUp({ isMeasured: false });
    const largest = test.reserve(90);
    const calls = [test.reserve(48), test.reserve(48), test.job("txn", 16)];
    await test.pass(100);
    assert.deepEqual(statesOf(largest, ...calls), ["running", "waiting", "waiting", "waiting"]);

    largest.end();
    await test.pass(100);
    assert.deepEqual(statesOf(...calls), ["running", "waiting", "running"]);
  });
});

it("a random mix of heavy work stays below the limit, ends, and leaves nothing reserved", async () => {
  const seed = randomSeed();
  const random = new Prng(seed);
  const test = setUp({ state: 40 + random.below(40) });
  const calls = [];
  const allocated = new Map();

  function addWork() {
    const size = 1 + random.below(48);
    const kinds = [
      () => test.read(size),
      () => test.restartable(size),
      () => test.reserve(size),
      () => test.job("txn", Math.min(size, 16)),
    ];
    if (random.chance(0.2)) calls.push(Object.assign(kinds[random.below(kinds.length)]!(), { size }));
    if (random.chance(0.05)) calls[random.below(calls.length || 1)]?.cancel();
  }

  function advance(call) {
    if (!allocated.has(call)) {
      allocated.set(call, call.path === "write" ? call.size : 0);
      test.allocate(allocated.get(call));
    } else if (random.chance(0.25)) {
      test.allocate(-allocated.get(call));
      call.end();
      call.state = "done";
    }
  }

  const isOpen = ({ state }) => state === "waiting" || state === "running";
  for (let tick = 0; tick < 150 || calls.some(isOpen); tick++) {
    assert.ok(tick < 3000, `seed ${seed}: some work never ends`);
    if (tick < 150) addWork();
    for (const call of calls.filter(({ state }) => state === "running")) advance(call);
    await test.pass(100);
  }

  // The first steps of a read are small, and so may pass the ceiling.
  assert.ok(test.used.peak < 124, `seed ${seed}: ${test.used.peak} MiB`);
  assert.equal(test.reserve(112 - test.used.state).state, "running", `seed ${seed}`);
});
