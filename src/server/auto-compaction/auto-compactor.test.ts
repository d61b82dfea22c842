import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { errors } from "../../codec/errors/table.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { startPeriodicCompactor, startRevisionCompactor } from "./auto-compactor.ts";

const minuteMs = 60_000;

function setUp() {
  const clock = new FakeClock();
  const compacted: number[] = [];
  const state = { revision: 1, isLeader: true, failure: undefined as Error | undefined };
  /** History from before startup: the revision at each point in time. */
  const earlier: { timeMs: number; revision: number }[] = [];
  const options = {
    clock,
    logger: silentLogger,
    revision: () => state.revision,
    isLeader: () => state.isLeader,
    compact: async (revision: number) => {
      if (state.failure) throw state.failure;
      compacted.push(revision);
    },
    revisionAt: (timeMs: number) => earlier.findLast((row) => row.timeMs <= timeMs)?.revision,
  };
  return { clock, compacted, state, options, earlier };
}

describe("periodic compaction", () => {
  it("with a retention of one hour, compacts hourly after the first hour", async () => {
    const { clock, compacted, state, options } = setUp();
    startPeriodicCompactor(options, 60 * minuteMs);
    for (let minute = 0; minute < 59; minute++) {
      state.revision += 10;
      await clock.advance(minuteMs);
    }
    assert.deepEqual(compacted, []);
    for (let minute = 59; minute < 240; minute++) {
      state.revision += 10;
      await clock.advance(minuteMs);
    }
    assert.equal(compacted.length, 4);
    for (const [hour, revision] of compacted.entries()) {
      // Ten revisions per minute, and a sample is up to six minutes old.
      const exact = 1 + hour * 600;
      assert.ok(
        Math.abs(revision - exact) <= 70 * (hour + 1),
        `hour ${hour}: ${revision}, expected about ${exact}`,
      );
    }
  });

  it("retries after a tenth of the interval, and treats an already compacted revision as success", async () => {
    const { clock, compacted, state, options } = setUp();
    startPeriodicCompactor(options, 10 * minuteMs);
    state.revision = 50;
    state.failure = new Error("disk");
    await clock.advance(11 * minuteMs);
    assert.deepEqual(compacted, []);
    state.failure = undefined;
    await clock.advance(minuteMs);
    assert.equal(compacted.length, 1);
    state.failure = errors.compacted();
    state.revision = 100;
    await clock.advance(60 * minuteMs);
    assert.equal(compacted.length, 1);
  });

  it("compacts history from before startup as it ages, ignoring later wall clock changes", async () => {
    const { clock, compacted, state, options, earlier } = setUp();
    const day = 24 * 60 * minuteMs;
    const startMs = clock.wallMs();
    for (let hour = 0; hour < 48; hour++) {
      earlier.push({ timeMs: startMs - (48 - hour) * 60 * minuteMs, revision: 100 + hour });
    }
    state.revision = 147;
    startPeriodicCompactor(options, day);
    clock.wallMs = () => startMs + 365 * day;
    await clock.advance(7 * minuteMs);
    assert.deepEqual(compacted, [124]);
    await clock.advance(3 * 60 * minuteMs);
    assert.deepEqual(compacted, [124, 125, 126, 127]);
    await clock.advance(day);
    assert.equal(compacted.at(-1), 147);
  });

  it("does not compact on a follower, and cancels its timer on stop", async () => {
    const { clock, compacted, state, options } = setUp();
    state.isLeader = false;
    const compactor = startPeriodicCompactor(options, 10 * minuteMs);
    state.revision = 9;
    await clock.advance(60 * minuteMs);
    assert.deepEqual(compacted, []);
    compactor.stop();
    assert.equal(clock.pendingTimers, 0);
  });
});

describe("revision compaction", () => {
  it("retains the latest revisions, checking every five minutes", async () => {
    const { clock, compacted, state, options } = setUp();
    startRevisionCompactor(options, 100);
    state.revision = 90;
    await clock.advance(5 * minuteMs);
    assert.deepEqual(compacted, []);
    state.revision = 150;
    await clock.advance(5 * minuteMs);
    await clock.advance(5 * minuteMs);
    assert.deepEqual(compacted, [50]);
  });
});

describe("a compaction before the first check", () => {
  it("happens only on request, and keeps the retention", async () => {
    const { clock, compacted, options, earlier } = setUp();
    earlier.push({ timeMs: clock.wallMs() - 61 * minuteMs, revision: 5 });
    earlier.push({ timeMs: clock.wallMs() - 30 * minuteMs, revision: 9 });
    const compactor = startPeriodicCompactor(options, 60 * minuteMs);
    await clock.advance(5 * minuteMs);
    assert.deepEqual(compacted, []);

    await compactor.compactNow();
    assert.deepEqual(compacted, [5]);
  });

  it("does not apply a retention in revisions, which could end a watch that has yet to resume", async () => {
    const { compacted, state, options } = setUp();
    state.revision = 30;
    await startRevisionCompactor(options, 10).compactNow();
    assert.deepEqual(compacted, []);
  });
});
