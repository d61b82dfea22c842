import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../../../lib/testing/fake-clock.ts";
import { CacheWarmer } from "./cache-warmer.ts";
import { ReadTimer } from "./read-timer.ts";

const MiB = 1024 * 1024;

/** A timer and a warmer that may load 4 MiB, connected as in the backend. */
function setUp(fileBytes: number) {
  const clock = new FakeClock();
  const disk = { reads: 0, loadedBytes: 0 };
  const warmer = new CacheWarmer({
    async readDatabase(chunk, position) {
      const bytesRead = Math.min(chunk.length, fileBytes - position);
      disk.loadedBytes += bytesRead;
      return bytesRead;
    },
    valueFile: "",
    bytesMax: 4 * MiB,
  });
  const timer = new ReadTimer({ clock, diskReads: () => disk.reads, warmer });

  /** Makes 20 reads of 10 ms. */
  async function readSlowly({ missesCache = true, pauseMs = 0 } = {}): Promise<void> {
    for (let i = 0; i < 20; i++) {
      timer.startRead();
      await clock.advance(10);
      if (missesCache) disk.reads++;
      timer.endRead();
      while (warmer.isRunning) await new Promise(setImmediate);
      await clock.advance(pauseMs);
    }
  }

  /** Makes `count` reads of 1 ms. */
  function readQuickly(count: number): void {
    for (let i = 0; i < count; i++) {
      timer.startRead();
      clock.pause(1);
      timer.endRead();
    }
  }
  return { clock, disk, timer, readSlowly, readQuickly };
}

describe("slow reads", () => {
  it("load the store at most once in ten minutes, and shorten index walks", async () => {
    const { clock, disk, timer, readSlowly } = setUp(MiB);
    await readSlowly();
    assert.equal(disk.loadedBytes, MiB);
    assert.equal(timer.walkRows(2048), 256);

    await clock.advance(600_000);
    await readSlowly();
    assert.equal(disk.loadedBytes, 2 * MiB);
  });

  it("load a store that exceeds the memory only in part, and only once", async () => {
    const { clock, disk, readSlowly } = setUp(100 * MiB);
    await readSlowly();
    await clock.advance(600_000);
    await readSlowly();
    assert.equal(disk.loadedBytes, 4 * MiB);
  });

  it("are not attributed to an earlier read from the disk", async () => {
    const { clock, disk, timer, readSlowly } = setUp(MiB);
    disk.reads++;
    await clock.advance(1000);
    await readSlowly({ missesCache: false });
    assert.equal(timer.isDiskSlow, false);

    await readSlowly();
    assert.equal(timer.isDiskSlow, true);
  });

  it("stop counting as a slow disk once reads no longer miss the cache", async () => {
    const { timer, readSlowly, readQuickly } = setUp(MiB);
    await readSlowly();
    readQuickly(110);
    assert.deepEqual([timer.isDiskSlow, timer.isCached], [false, true]);

    await readSlowly();
    assert.deepEqual([timer.isDiskSlow, timer.isCached], [true, false]);
  });

  it("keep counting as a slow disk while another thread prefetches, or waits for it", async () => {
    const { clock, disk, timer, readSlowly, readQuickly } = setUp(MiB);
    await readSlowly();
    for (let window = 0; window < 50; window++) {
      disk.reads++;
      readQuickly(10);
    }
    assert.equal(timer.isDiskSlow, true);

    for (let i = 0; i < 10; i++) {
      clock.pause(500);
      timer.startRead();
      clock.pause(100);
      timer.endRead();
    }
    assert.equal(timer.isCached, false);
  });

  it("load nothing if they wait for the CPU, or are rare", async () => {
    const { disk, timer, readSlowly } = setUp(MiB);
    await readSlowly({ missesCache: false });
    assert.equal(timer.walkRows(2048), 2048);

    await readSlowly({ pauseMs: 5000 });
    assert.equal(disk.loadedBytes, 0);
  });
});
