import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import type { Shortage } from "./copy-space.ts";
import { SpaceWait, type WaitEnd } from "./space-wait.ts";

const MB = 1_000_000;
const forMs = 60_000;

/** `free` has the free megabytes of each path. Measuring any other path fails. */
function setUp(free: Record<string, number>) {
  const clock = new FakeClock();
  const space = new SpaceWait(clock, async (path) => (free[path] ?? assert.fail("EIO")) * MB);

  /** Starts a wait. The result lets time pass, and returns how the wait has ended, if it has. */
  const start = async (shortage: Shortage | undefined) => {
    let end: WaitEnd | undefined;
    void space.wait(forMs, shortage, new AbortController().signal).then((result) => (end = result));
    await nextIteration();
    return async (ms = 1_000) => {
      clock.advance(ms);
      await nextIteration();
      return end;
    };
  };
  const after = (megabytes: number, path = "data") =>
    start({ path, freeBytes: megabytes * MB, downloadBytes: 0 });
  return { space, start, after };
}

describe("the wait after a copy that has not fitted", () => {
  it("ends when a tenth more is free on the disk that was short", async () => {
    const free = { data: 100, wal: 1 };
    const advance = await setUp(free).after(100);
    Object.assign(free, { data: 110, wal: 500 });
    assert.equal(await advance(), undefined);

    free.data = 112;
    assert.equal(await advance(), "space freed");
  });

  it("ends at once if the space was freed before it began", async () => {
    assert.equal(await (await setUp({ data: 300 }).after(100))(0), "space freed");
  });

  it("ignores a few blocks on a full disk", async () => {
    const free = { data: 0 };
    const advance = await setUp(free).after(0);
    free.data = 0.5;
    assert.equal(await advance(), undefined);
  });

  it("lasts its time without a shortage, without a figure, and on a disk that reports no size", async () => {
    const { start, after } = setUp({ data: Number.POSITIVE_INFINITY });
    for (const begin of [
      () => start(undefined),
      () => after(1, "failing"),
      () => after(Number.POSITIVE_INFINITY),
    ]) {
      const advance = await begin();
      assert.equal(await advance(forMs - 1), undefined);
      assert.equal(await advance(1), "timed out");
    }
  });

  it("ends when another process returns what it took during the attempt, but only once per delay", async () => {
    const free = { data: 0 };
    const { after } = setUp(free);
    const returnSpace = async () => {
      free.data = 2;
      const advance = await after(100);
      free.data = 100;
      return { advance, end: await advance() };
    };
    assert.equal((await returnSpace()).end, "space freed");

    // A disk that frees the failed copy late gives the same figures.
    const second = await returnSpace();
    assert.equal(second.end, undefined);
    assert.equal(await second.advance(forMs), "timed out");
    assert.equal((await returnSpace()).end, "space freed");
  });

  it("keeps the figures of two disks apart", async () => {
    const free = { data: 10, wal: 500 };
    const { after } = setUp(free);
    assert.equal(await (await after(1, "wal"))(0), "space freed");

    const advance = await after(10);
    free.data = 50;
    assert.equal(await advance(), "space freed");
  });

  it("does not follow the free space downwards between two attempts", async () => {
    const free = { data: 100 };
    const { start } = setUp(free);
    const shortage = { path: "data", freeBytes: 100 * MB, downloadBytes: 0 };
    assert.equal(await (await start(shortage))(forMs), "timed out");

    free.data = 10;
    const advance = await start(shortage);
    free.data = 100;
    assert.equal(await advance(), undefined);
  });

  it("rejects at a shutdown", async () => {
    const stopping = new AbortController();
    const waiting = setUp({}).space.wait(forMs, undefined, stopping.signal);
    stopping.abort(new Error("stopped"));
    await assert.rejects(waiting, /stopped/);
  });
});
