import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../lib/ids.ts";
import { type DiskSteps, finish } from "../../lib/steps.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { MvccStore } from "../mvcc/store.ts";
import { storeFixture } from "../mvcc/testing/fixture.ts";
import { rangeRequest } from "../mvcc/testing/requests.ts";
import { CompactionRunner } from "./compaction-runner.ts";

/** Starts a compaction at revision 10 while a read needs revision 5. */
function setUp(freeBytes = 90e6) {
  const disk = { freeBytes };
  const clock = new FakeClock();
  const store = {
    oldestReadRevision: 5 as Revision,
    preemptions: 0,
    expireSlowReads: () => store.preemptions++,
    expireReads: (before: Revision) => {
      store.oldestReadRevision = before;
    },
  };
  const position = { compactRevision: 10, compactedRevision: 0 };
  const compactedMs: number[] = [];
  const compact = async (revision: number) => {
    compactedMs.push(clock.monotonicMs());
    position.compactedRevision = revision;
    return { removed: 1 };
  };
  const runner = new CompactionRunner({
    backend: {
      position,
      durable: position,
      compact,
      sync: async () => {},
      sizes: () => ({ totalBytes: 0 }),
    } as unknown as Backend,
    store: store as unknown as MvccStore,
    clock,
    logger: silentLogger,
    releaseHolds: () => {},
    freeBytes: () => disk.freeBytes,
    whenFull: () => Promise.reject(new Error("not full")),
    onFatal: assert.ifError,
    onFinished: () => {},
  });
  runner.poke();
  return { clock, store, compactedMs, disk, position, runner };
}

describe("a compaction blocked by a read", () => {
  it("starts soon after the read finishes", async () => {
    const { clock, store, compactedMs } = setUp();
    await clock.advance(1000);
    assert.deepEqual(compactedMs, []);
    store.oldestReadRevision = 12 as Revision;
    await clock.advance(100);
    assert.equal(compactedMs.length, 1);
    assert.ok(compactedMs[0]! <= 1050, `${compactedMs[0]} ms`);
  });

  it("does not wait for reads that only a later compaction passes", async () => {
    const { clock, store, position } = setUp();
    position.compactRevision = 20;
    store.oldestReadRevision = 12 as Revision;
    await clock.advance(100);
    assert.equal(position.compactedRevision, 10);
  });

  it("preempts slow reads once writes have used a third of the free space, and any read after 30 seconds", async () => {
    const { clock, store, disk, compactedMs } = setUp();
    disk.freeBytes = 61e6;
    await clock.advance(5000);
    assert.equal(store.preemptions, 0);

    disk.freeBytes = 59e6;
    await clock.advance(100);
    assert.equal(store.preemptions, 1);
    assert.deepEqual(compactedMs, []);

    await clock.advance(25_000);
    assert.equal(compactedMs.length, 1);
  });

  it("preempts slow reads if the store is too full to grow", async () => {
    const { clock, store } = setUp(1000);
    await clock.advance(1100);
    assert.equal(store.preemptions, 1);
  });

  it("notifies a caller that can continue without it, and preempts only for one that cannot", async () => {
    const { clock, store, runner } = setUp();
    let isNotified = false;
    const done = runner.done(10, () => {
      isNotified = true;
    });
    await clock.advance(900);
    assert.equal(isNotified, false);
    await clock.advance(60_000);
    assert.deepEqual([isNotified, store.preemptions, store.oldestReadRevision], [true, 0, 5]);

    await Promise.all([runner.done(10), done, clock.advance(100)]);
    assert.equal(store.preemptions, 1);
  });

  it("expires the read after ten minutes", async () => {
    const { clock, store, compactedMs } = setUp();
    await clock.advance(599_900);
    assert.deepEqual(compactedMs, []);
    await clock.advance(200);
    assert.equal(store.oldestReadRevision, 10);
    assert.equal(compactedMs.length, 1);
  });
});

describe("a physical compaction", () => {
  it("expires streamed and stalled reads within seconds, and lets a read that advances finish", async () => {
    const { store, backend, put, flush, compact } = storeFixture([]);
    for (let i = 0; i < 200; i++) put(`key ${i}`, "old");
    flush();
    const start = (isStreamed: boolean) => {
      const steps = store.rangeBatches(rangeRequest("k", "l"), { rows: 1, bytes: 1000 }, isStreamed);
      steps.next();
      return steps;
    };
    const [streamed, stalled, advancing] = [start(true), start(false), start(false)];
    put("key 199", "new");
    compact(store.revision);
    flush();
    const clock = new FakeClock();
    const runner = new CompactionRunner({
      backend: backend as unknown as Backend,
      store,
      clock,
      logger: silentLogger,
      releaseHolds: () => {},
      freeBytes: () => Number.POSITIVE_INFINITY,
      whenFull: () => Promise.reject(new Error("not full")),
      onFatal: assert.ifError,
      onFinished: () => {},
    });
    const done = runner.done(store.revision);
    streamed.next();
    await clock.advance(1000);
    assert.throws(() => finish(streamed as DiskSteps<unknown>), /compacted/);
    advancing.next();
    await clock.advance(1000);
    assert.throws(() => finish(stalled as DiskSteps<unknown>), /compacted/);
    assert.equal(finish(advancing as DiskSteps<{ count: number }>).count, 200);
    await clock.advance(100);
    await done;
  });

  it("does not expire its own hash while that waits for the disk", async () => {
    const { store, backend, put, flush, compact } = storeFixture([]);
    for (let i = 0; i < 2000; i++) put(`key ${i}`, "old");
    compact(store.revision);
    flush();
    const clock = new FakeClock();
    const failures: Error[] = [];
    const runner = new CompactionRunner({
      backend: backend as unknown as Backend,
      store,
      clock,
      logger: silentLogger,
      before: async (revision) => {
        const hash = store.hashByRevision(revision, 0 as Revision);
        assert.equal(hash.next().done, false);
        await new Promise<void>((resolve) => clock.after(3000, resolve));
        while (!hash.next().done);
      },
      releaseHolds: () => {},
      freeBytes: () => Number.POSITIVE_INFINITY,
      whenFull: () => Promise.reject(new Error("not full")),
      onFatal: (error) => failures.push(error),
      onFinished: () => {},
    });
    const done = runner.done(store.revision);
    await clock.advance(4000);
    assert.deepEqual(failures, []);
    await done;
  });
});
