import assert from "node:assert/strict";
import { describe, it } from "node:test";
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

  get freeBytes(): number {
    return 1024 * MiB - this.othersBytes - this.reserved;
  }

  async space() {
    return { availableBytes: this.freeBytes, totalBytes: 1024 * MiB };
  }

  async reservedBytes() {
    return this.hadReserve ? this.reserved : undefined;
  }

  async createReserve() {
    if (this.broken) throw this.broken;
    if (this.freeBytes < this.reserveBytes - this.reserved) return false;
    this.reservesCreated++;
    this.hadReserve = true;
    this.reserved = this.reserveBytes;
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

  it("releases the reserve for the first failed write and makes later ones wait", async () => {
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
    disk.othersBytes = 960 * MiB;
    await monitor.whenFull(full);
    assert.deepEqual([monitor.isFull, disk.reserved, disk.freeBytes], [true, MiB, 63 * MiB]);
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
    // Space for only the reserve is not enough: the disk would be full again at once.
    disk.othersBytes = 900 * MiB;
    await clock.advance(10_000);
    assert.equal(monitor.isFull, true);
    disk.othersBytes = 800 * MiB;
    await clock.advance(2_000);
    assert.deepEqual([monitor.isFull, disk.reserved, disk.reservesCreated], [false, 64 * MiB, 2]);
    assert.deepEqual([countLogs(/is full/), countLogs(/disk space recovered/)], [1, 1]);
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
