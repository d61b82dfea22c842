import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { watchQuota } from "./near-quota.ts";

/** A fake store that uses `liveBytes`, plus one byte per uncompacted revision. */
function storeWith(state: { liveBytes: number; revision: number; alarm?: boolean }, compacts = true) {
  const clock = new FakeClock();
  const logger = recordingLogger();
  const store = { alarm: false, compacted: 0, isLeader: true, diskBytes: Number.POSITIVE_INFINITY, ...state };
  const compactions: number[] = [];
  const slack = { bytes: 0, attempts: 0, fails: false };
  const watch = watchQuota({
    clock,
    logger,
    compacts,
    quotaBytes: 10_000,
    usedBytes: () => store.liveBytes + store.revision - store.compacted,
    spareBytes: () => store.diskBytes - (store.liveBytes + store.revision - store.compacted),
    slackBytes: () => slack.bytes,
    defragment: async () => {
      slack.attempts++;
      if (slack.fails) throw new Error("no space left on the disk");
      store.liveBytes -= slack.bytes;
      slack.bytes = 0;
    },
    checkOverrun: () => {},
    isLeader: () => store.isLeader,
    revision: () => store.revision,
    compactRevision: () => store.compacted,
    compact: async (revision) => {
      compactions.push(revision);
      store.compacted = revision;
    },
    hasAlarm: () => store.alarm,
    disarmAlarm: async () => {
      store.alarm = false;
    },
  });
  const warnings = () => logger.lines.filter(({ level }) => level === "warn").length;
  return { clock, store, compactions, warnings, watch, slack };
}

describe("a store near its quota", () => {
  it("defragments once that doubles the space left, and waits an hour after a failure", async () => {
    const { clock, store, slack } = storeWith({ liveBytes: 8000, revision: 0 }, false);
    Object.assign(slack, { bytes: 1500, fails: true });
    await clock.advance(10_000);
    assert.equal(slack.attempts, 0);
    store.liveBytes = 8500;
    await clock.advance(3_000_000);
    assert.equal(slack.attempts, 1);
    slack.fails = false;
    await clock.advance(700_000);
    assert.deepEqual([slack.attempts, store.liveBytes], [2, 7000]);
  });

  it("compacts the older half of its history, and no more than necessary", async () => {
    const { clock, compactions } = storeWith({ liveBytes: 1000, revision: 8000 });
    await clock.advance(60_000);
    assert.deepEqual(compactions, [4000]);
  });

  it("compacts all history to avoid rejecting writes, then waits for new history", async () => {
    const { clock, store, compactions } = storeWith({ liveBytes: 8500, revision: 1000 });
    await clock.advance(60_000);
    assert.equal(compactions.at(-1), 1000);
    const { length } = compactions;
    store.revision += 100;
    await clock.advance(60_000);
    assert.equal(compactions.length, length);
    store.revision += 100;
    await clock.advance(1_000);
    assert.equal(compactions.length, length + 1);
  });

  it("also compacts if the disk would fill before the quota", async () => {
    const { clock, store, compactions } = storeWith({ liveBytes: 500, revision: 1500 });
    await clock.advance(10_000);
    assert.deepEqual(compactions, []);
    store.diskBytes = 2_300;
    await clock.advance(60_000);
    assert.deepEqual(compactions, [750]);
  });

  it("disarms the alarm once deletions have freed space", async () => {
    const { clock, store, compactions } = storeWith({ liveBytes: 9990, revision: 10, alarm: true });
    await clock.advance(10_000);
    assert.deepEqual([compactions, store.alarm], [[10], true]);
    store.liveBytes = 5000;
    store.revision++;
    await clock.advance(1_000);
    assert.equal(store.alarm, false);
  });

  it("always warns once a day, but compacts only on the leader and only if enabled", async () => {
    const disabled = storeWith({ liveBytes: 0, revision: 9000, alarm: true }, false);
    const follower = storeWith({ liveBytes: 0, revision: 9000, alarm: true });
    follower.store.isLeader = false;
    for (const { clock, compactions, warnings, store } of [disabled, follower]) {
      await clock.advance(60_000);
      assert.deepEqual([compactions, warnings(), store.alarm], [[], 1, true]);
      clock.pause(24 * 3_600_000);
      await clock.advance(2_000);
      assert.equal(warnings(), 2);
    }
  });

  it("is not monitored if the quota is disabled", () => {
    assert.equal(watchQuota({ quotaBytes: -1 } as Parameters<typeof watchQuota>[0]), undefined);
  });
});
