import assert from "node:assert/strict";
import type { FileHandle } from "node:fs/promises";
import { describe, it } from "node:test";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { CacheWarmer } from "./cache-warmer.ts";
import { ReadTimer } from "./read-timer.ts";

const MiB = 1024 * 1024;

/** A timer and a warmer that may load 4 MiB, connected as in the backend. */
function setUp(fileBytes: number) {
  const clock = new FakeClock();
  const disk = { reads: 0, loadedBytes: 0 };
  const file = {
    async read(_: Uint8Array, _offset: number, length: number, position: number) {
      const bytesRead = Math.min(length, fileBytes - position);
      disk.loadedBytes += bytesRead;
      return { bytesRead };
    },
  };
  const warmer = new CacheWarmer({
    database: async () => file as FileHandle,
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
  return { clock, disk, timer, readSlowly };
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

  it("load nothing if they wait for the CPU, or are rare", async () => {
    const { disk, timer, readSlowly } = setUp(MiB);
    await readSlowly({ missesCache: false });
    assert.equal(timer.walkRows(2048), 2048);

    await readSlowly({ pauseMs: 5000 });
    assert.equal(disk.loadedBytes, 0);
  });
});
