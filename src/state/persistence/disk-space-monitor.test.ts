import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { DiskSpace } from "../../lib/disk.ts";
import { FakeClock, settle } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { type DataDisk, DiskSpaceMonitor } from "./disk-space-monitor.ts";

const MiB = 1024 * 1024;

/** A 1 GiB disk, of which other processes use `othersBytes`. */
class TestDisk implements DataDisk {
  readonly dir = "/data";
  readonly reserveBytes = 64 * MiB;
  othersBytes = 0;
  reserved = 0;
  hadReserve = false;
  reservesCreated = 0;
  /** If set, `createReserve` throws this error. */
  broken: Error | undefined;

  /** If set, `space` reports this instead of what can be written. */
  reported: Partial<DiskSpace> | undefined;

  get freeBytes(): number {
    return 1024 * MiB - this.othersBytes - this.reserved;
  }

  async space() {
    return { availableBytes: this.freeBytes, totalBytes: 1024 * MiB, ...this.reported };
  }

  probe(bytes: number) {
    return this.freeBytes < bytes ? new Error("disk quota exceeded") : undefined;
  }

  async reservedBytes() {
    return this.hadReserve ? this.reserved : undefined;
  }

  async createReserve(bytes: number) {
    if (this.broken) throw this.broken;
    if (this.freeBytes < bytes) return false;
    this.reservesCreated++;
    this.hadReserve = true;
    this.reserved = bytes;
    return true;
  }

  async shrinkReserve(toBytes: number) {
    this.reserved = Math.min(this.reserved, toBytes);
  }
}

async function startMonitor(prepare: (disk: TestDisk) => void = () => {}) {
  const clock = new FakeClock();
  const logger = recordingLogger();
  const disk = new TestDisk();
  prepare(disk);
  const monitor = new DiskSpaceMonitor(clock, logger, [disk]);
  await monitor.start();
  const countLogs = (pattern: RegExp) => logger.lines.filter(({ message }) => pattern.test(message)).length;
  return { clock, disk, monitor, countLogs };
}

const full = new Error("no space left on device");

describe("DiskSpaceMonitor", () => {
  it("creates the reserve once, and not for a short-lived server", async () => {
    const { clock, disk, monitor } = await startMonitor();
    await clock.advance(4_000);
    assert.equal(disk.reservesCreated, 0);
    await clock.advance(600_000);
    assert.deepEqual([disk.reservesCreated, disk.reserved, monitor.isFull], [1, 64 * MiB, false]);
    monitor.stop();
    const again = new DiskSpaceMonitor(clock, recordingLogger(), [disk]);
    await again.start();
    await clock.advance(600_000);
    assert.deepEqual([disk.reservesCreated, again.isFull], [1, false]);
  });

  it("releases the reserve at a start, and resumes, under a quota that the free space hides", async () => {
    const { clock, disk, monitor } = await startMonitor((disk) => {
      Object.assign(disk, { hadReserve: true, reserved: 64 * MiB, othersBytes: 980 * MiB });
      disk.reported = { availableBytes: 900 * MiB };
    });
    await clock.advance(10_000);
    assert.deepEqual([disk.reserved, monitor.isFull], [MiB, true]);

    disk.othersBytes -= 10 * MiB;
    await clock.advance(10_000);
    assert.deepEqual([disk.reserved, monitor.isFull], [48 * MiB, false]);
  });

  it("warns with the figure of df, although this process may write more", async () => {
    const { monitor } = await startMonitor((disk) => {
      disk.reported = { unprivilegedBytes: 0 };
    });
    assert.deepEqual([monitor.lowSpace, monitor.isFull], ["the disk of /data has only 0 B free", false]);
  });

  it("releases a quarter of the reserve in steps, and serves meanwhile", async () => {
    const { clock, disk, monitor, countLogs } = await startMonitor();
    await clock.advance(5_000);
    for (let step = 1; step <= 16; step++) {
      // Another program takes whatever has been released.
      disk.othersBytes += disk.freeBytes;
      await monitor.whenFull(full);
      await clock.advance(10_000);
      assert.deepEqual([monitor.isFull, monitor.usesReserve, disk.freeBytes], [false, true, MiB]);
    }
    assert.deepEqual([disk.reserved, countLogs(/using the reserve/)], [48 * MiB, 1]);

    disk.othersBytes = 896 * MiB;
    await clock.advance(10_000);
    assert.deepEqual([monitor.usesReserve, disk.reserved], [false, 64 * MiB]);
  });

  it("creates the reserve again although no write has measured the freed space", async () => {
    const { clock, disk, monitor } = await startMonitor();
    let spareBytes = disk.freeBytes;
    monitor.subscribe({
      spareBytes: () => spareBytes,
      measureSpare: async () => {
        spareBytes = disk.freeBytes;
      },
    });
    await clock.advance(5_000);
    disk.othersBytes += disk.freeBytes;
    await monitor.whenFull(full);
    spareBytes = disk.freeBytes;

    disk.othersBytes = 0;
    await clock.advance(10_000);
    assert.deepEqual([monitor.usesReserve, disk.reserved], [false, 64 * MiB]);
  });

  it("reports how much of the reserve is left for deletions", async () => {
    const { clock, monitor } = await startMonitor();
    const reported = () => [monitor.releasableBytes / MiB, monitor.reservedForDeletionsBytes / MiB];
    let deletionBytes = 10 * MiB;
    monitor.subscribe({ deletionBytes: () => deletionBytes });
    assert.deepEqual(reported(), [0, 0]);

    await clock.advance(5_000);
    assert.deepEqual(reported(), [63, 10]);

    deletionBytes = 100 * MiB;
    assert.deepEqual(reported(), [63, 32]);

    for (let step = 1; step <= 16; step++) await monitor.whenFull(full);
    assert.deepEqual(reported(), [47, 32]);

    await monitor.whenFull(full);
    assert.deepEqual([monitor.isFull, ...reported()], [true, 0, 0]);
  });

  it("resumes without free space for the deletions that the floor will cover", async () => {
    const { clock, disk, monitor } = await startMonitor();
    const deletionBytes = 30 * MiB;
    monitor.subscribe({
      deletionBytes: () => deletionBytes,
      spareBytes: () => disk.freeBytes - deletionBytes,
    });
    await clock.advance(5_000);
    while (!monitor.isFull) {
      disk.othersBytes += disk.freeBytes;
      await monitor.whenFull(full);
    }

    disk.othersBytes -= 5 * MiB;
    await clock.advance(2_000);
    assert.deepEqual([monitor.isFull, disk.reserved], [false, 48 * MiB]);
  });

  it("starts without free space if the reserve is above its floor", async () => {
    const { disk, monitor } = await startMonitor((before) => {
      before.reserved = 64 * MiB;
      before.hadReserve = true;
      before.othersBytes = 960 * MiB;
    });
    assert.deepEqual([monitor.isFull, monitor.usesReserve, disk.freeBytes], [false, true, MiB]);
  });

  it("becomes full if the reserve cannot shrink", async () => {
    const { clock, disk, monitor } = await startMonitor();
    await clock.advance(5_000);
    disk.shrinkReserve = () => Promise.reject(full);
    await monitor.whenFull(full);
    assert.equal(monitor.isFull, true);
  });

  it("releases the floor for the next failed write and makes later ones wait", async () => {
    const { clock, disk, monitor, countLogs } = await startMonitor();
    const events: string[] = [];
    monitor.subscribe({ onFull: () => events.push("full") });
    monitor.subscribe({
      reclaim: async () => {
        events.push("reclaim");
        return false;
      },
    });
    await clock.advance(5_000);
    disk.reserved = 48 * MiB;
    disk.othersBytes = 976 * MiB;
    await monitor.whenFull(full);
    assert.deepEqual([monitor.isFull, disk.reserved, disk.freeBytes], [true, MiB, 47 * MiB]);
    let again = false;
    const waiting = monitor.whenFull(full).then(() => {
      again = true;
    });
    await settle();
    assert.equal(again, false);
    await clock.advance(1_000);
    await waiting;
    await clock.advance(10_000);
    assert.deepEqual(events.slice(0, 3), ["full", "reclaim", "reclaim"]);
    // Space for only the floor is not enough: the disk would be full again at once.
    disk.othersBytes = 973 * MiB;
    await clock.advance(10_000);
    assert.equal(monitor.isFull, true);
    disk.othersBytes = 971 * MiB;
    await clock.advance(2_000);
    assert.deepEqual([monitor.isFull, monitor.usesReserve, disk.reserved], [false, true, 48 * MiB]);
    disk.othersBytes = 800 * MiB;
    await clock.advance(10_000);
    assert.deepEqual([monitor.usesReserve, disk.reserved, disk.reservesCreated], [false, 64 * MiB, 3]);
    assert.deepEqual([countLogs(/is full/), countLogs(/disk space recovered/)], [1, 1]);
  });

  it("does not resume while a write is too large for the free space", async () => {
    const { clock, disk, monitor, countLogs } = await startMonitor();
    await clock.advance(5_000);
    disk.reserved = 48 * MiB;
    disk.othersBytes = 965 * MiB;
    const write = async () => {
      while (disk.freeBytes < 60 * MiB) await monitor.whenFull(full);
    };
    const writing = write();
    await clock.advance(60_000);
    assert.deepEqual([monitor.isFull, countLogs(/is full/)], [true, 1]);

    disk.othersBytes = 950 * MiB;
    await clock.advance(4_000);
    await writing;
    assert.equal(monitor.isFull, false);
  });

  it("releases the rest of the reserve on a restart with a full disk", async () => {
    const { disk, monitor } = await startMonitor((before) => {
      before.reserved = MiB;
      before.hadReserve = true;
      before.othersBytes = 1023 * MiB;
    });
    assert.deepEqual([monitor.isFull, disk.reserved], [true, 0]);
  });

  it("lets a new member on a shared disk run without a reserve", async () => {
    const { clock, disk, monitor } = await startMonitor((before) => {
      before.othersBytes = 950 * MiB;
    });
    await clock.advance(600_000);
    assert.deepEqual([monitor.isFull, disk.reservesCreated], [false, 0]);
    disk.othersBytes = 1024 * MiB;
    await monitor.whenFull(full);
    await clock.advance(10_000);
    assert.equal(monitor.isFull, true);
    disk.othersBytes = 950 * MiB;
    await clock.advance(2_000);
    assert.equal(monitor.isFull, false);
  });

  it("lets it start and resume with a few megabytes, however large the disk is", async () => {
    const { clock, disk, monitor } = await startMonitor((before) => {
      before.othersBytes = 1019 * MiB;
    });
    assert.equal(monitor.isFull, false);
    disk.othersBytes = 1024 * MiB;
    await monitor.whenFull(full);
    disk.othersBytes = 1019 * MiB;
    await clock.advance(2_000);
    assert.equal(monitor.isFull, false);
  });

  it("makes the store leave space for the WAL", async () => {
    const { clock, disk, monitor } = await startMonitor();
    assert.equal(monitor.waitForWalHeadroom(500 * MiB), undefined);
    await monitor.whenFull(full);
    disk.othersBytes = 1022 * MiB;
    let written = false;
    const writing = monitor.waitForWalHeadroom(2 * MiB)!.then(() => {
      written = true;
    });
    await clock.advance(5_000);
    assert.equal(written, false);
    disk.othersBytes = 1000 * MiB;
    await clock.advance(1_000);
    await writing;
    disk.othersBytes = 1022 * MiB;
    const rejected = assert.rejects(monitor.waitForWalHeadroom(2 * MiB)!, /the disk is full/);
    await settle();
    monitor.stop();
    await rejected;
  });

  it("lets the store write at a stop, if space was freed during its wait", async () => {
    const { disk, monitor } = await startMonitor();
    await monitor.whenFull(full);
    disk.othersBytes = 1022 * MiB;
    const writing = monitor.waitForWalHeadroom(2 * MiB)!;
    await settle();
    assert.ok(monitor.isWaiting);

    disk.othersBytes = 1000 * MiB;
    monitor.stop();
    await writing;
  });

  it("aborts waits when stopped", async () => {
    const { monitor } = await startMonitor();
    await monitor.whenFull(full);
    const rejected = assert.rejects(monitor.whenFull(full), full);
    monitor.stop();
    await rejected;
    await assert.rejects(monitor.whenFull(full), full);
  });

  it("warns about low space once a day", async () => {
    const { clock, disk, monitor, countLogs } = await startMonitor();
    disk.othersBytes = 880 * MiB;
    await clock.advance(120_000);
    assert.equal(countLogs(/disk space is low/), 1);
    await clock.advance(24 * 3_600_000);
    assert.deepEqual([countLogs(/disk space is low/), monitor.isFull], [2, false]);
  });

  it("does not report a full disk if the reserve fails for another reason", async () => {
    const { clock, disk, monitor, countLogs } = await startMonitor();
    disk.broken = new Error("operation not permitted");
    await clock.advance(600_000);
    assert.deepEqual([monitor.isFull, countLogs(/failed to reserve/)], [false, 1]);
    await monitor.whenFull(full);
    await clock.advance(10_000);
    assert.equal(monitor.isFull, false);
  });
});

describe("a reserve that grows", () => {
  /** Starts with a reserve file of `reservedBytes`, or without one. */
  async function startGrowing(reservedBytes?: number, othersBytes = 0) {
    const clock = new FakeClock();
    const disk = new TestDisk();
    Object.assign(disk, {
      hadReserve: reservedBytes !== undefined,
      reserved: reservedBytes ?? 0,
      othersBytes,
    });
    const monitor = new DiskSpaceMonitor(clock, recordingLogger(), [disk], { growsReserve: true });
    await monitor.start();

    let databaseBytes = 0;
    monitor.subscribe({ databaseBytes: () => databaseBytes });
    const resize = (bytes: number) => {
      databaseBytes = bytes;
      monitor.pollIfOutgrown();
    };
    return { clock, disk, monitor, resize };
  }

  it("follows the database at once, up to the limit, but not in a short-lived store", async () => {
    const { clock, disk, monitor, resize } = await startGrowing();
    resize(100 * MiB);
    await clock.advance(4_000);
    assert.equal(disk.reservesCreated, 0);

    const sizes = [];
    for (const databaseMiB of [0, 1, 1.1, 5, 500, 0]) {
      resize(databaseMiB * MiB);
      await clock.advance(1_000);
      assert.equal(monitor.usesReserve, false);
      sizes.push(disk.reserved / MiB);
    }
    assert.deepEqual([sizes, disk.reservesCreated], [[4, 4, 8, 32, 64, 64], 4]);
  });

  it("creates one file at a time, and then catches up with the database", async () => {
    const { clock, disk, resize } = await startGrowing();
    await clock.advance(5_000);

    const slow = Promise.withResolvers<void>();
    const create = disk.createReserve.bind(disk);
    const attempts: number[] = [];
    disk.createReserve = (bytes) => {
      attempts.push(bytes / MiB);
      return slow.promise.then(() => create(bytes));
    };
    for (const databaseMiB of [2, 4, 8]) {
      resize(databaseMiB * MiB);
      await clock.advance(10);
    }

    slow.resolve();
    await settle();
    await clock.advance(10);
    assert.deepEqual(attempts, [8, 32]);
  });

  it("grows only as far as it leaves as much free, and lists no problem", async () => {
    const { clock, disk, monitor, resize } = await startGrowing(4 * MiB, 980 * MiB);
    resize(100 * MiB);
    await clock.advance(60_000);
    assert.deepEqual([disk.reserved, monitor.usesReserve, monitor.isFull], [16 * MiB, false, false]);
  });

  it("attempts a size that a hidden quota has rejected again only after a release", async () => {
    const { clock, disk, monitor, resize } = await startGrowing(4 * MiB, 980 * MiB);
    disk.reported = { availableBytes: 900 * MiB };
    resize(100 * MiB);
    await clock.advance(60_000);
    assert.equal(disk.reserved, 32 * MiB);

    await monitor.whenFull(full);
    disk.othersBytes = 0;
    await clock.advance(60_000);
    assert.equal(disk.reserved, 64 * MiB);
  });

  it("distinguishes a small reserve from a used or released one at a start", async () => {
    const states = [];
    for (const reservedMiB of [4, 16, 64, 3, 12, 1]) {
      const { monitor } = await startGrowing(reservedMiB * MiB, (1004 - reservedMiB) * MiB);
      const use = monitor.usesReserve ? "used" : "complete";
      states.push(monitor.isFull ? "full" : use);
    }
    assert.deepEqual(states, ["complete", "complete", "complete", "used", "used", "full"]);
  });

  it("replaces a released reserve with one for the database's size", async () => {
    const { clock, disk, monitor } = await startGrowing(MiB, 1004 * MiB);
    await clock.advance(1_000);
    assert.deepEqual([disk.reserved, monitor.usesReserve, monitor.isFull], [4 * MiB, false, false]);
  });
});
