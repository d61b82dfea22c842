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
  made = 0;
  /** If set, `createReserve` throws this error. */
  broken: Error | undefined;

  get left(): number {
    return 1024 * MiB - this.othersBytes - this.reserved;
  }

  async space() {
    return { availableBytes: this.left, totalBytes: 1024 * MiB };
  }

  async reservedBytes() {
    return this.hadReserve ? this.reserved : undefined;
  }

  async createReserve() {
    if (this.broken) throw this.broken;
    if (this.left < this.reserveBytes - this.reserved) return false;
    this.made++;
    this.hadReserve = true;
    this.reserved = this.reserveBytes;
    return true;
  }

  async shrinkReserve(toBytes: number) {
    this.reserved = Math.min(this.reserved, toBytes);
  }
}

async function started(prepare: (disk: TestDisk) => void = () => {}) {
  const clock = new FakeClock();
  const logger = recordingLogger();
  const disk = new TestDisk();
  prepare(disk);
  const room = new DiskSpaceMonitor(clock, logger, [disk]);
  await room.start();
  const said = (words: RegExp) => logger.lines.filter(({ message }) => words.test(message)).length;
  return { clock, disk, room, said };
}

const full = new Error("no space left on device");

describe("DiskSpaceMonitor", () => {
  it("creates the reserve once, and not for a short-lived server", async () => {
    const { clock, disk, room } = await started();
    await clock.advance(4_000);
    assert.equal(disk.made, 0);
    await clock.advance(600_000);
    assert.deepEqual([disk.made, disk.reserved, room.isFull], [1, 64 * MiB, false]);
    room.stop();
    const again = new DiskSpaceMonitor(clock, recordingLogger(), [disk]);
    await again.start();
    await clock.advance(600_000);
    assert.deepEqual([disk.made, again.isFull], [1, false]);
  });

  it("releases the reserve for the first failed write and makes later ones wait", async () => {
    const { clock, disk, room, said } = await started();
    const told: string[] = [];
    room.onFull = () => told.push("full");
    room.reclaim = async () => {
      told.push("reclaim");
      return false;
    };
    await clock.advance(5_000);
    disk.othersBytes = 960 * MiB;
    await room.whenFull(full);
    assert.deepEqual([room.isFull, disk.reserved, disk.left], [true, MiB, 63 * MiB]);
    let again = false;
    const waiting = room.whenFull(full).then(() => {
      again = true;
    });
    await settle();
    assert.equal(again, false);
    await clock.advance(1_000);
    await waiting;
    await clock.advance(10_000);
    assert.deepEqual(told.slice(0, 3), ["full", "reclaim", "reclaim"]);
    // Space for only the reserve is not enough: the disk would be full again at once.
    disk.othersBytes = 900 * MiB;
    await clock.advance(10_000);
    assert.equal(room.isFull, true);
    disk.othersBytes = 800 * MiB;
    await clock.advance(2_000);
    assert.deepEqual([room.isFull, disk.reserved, disk.made], [false, 64 * MiB, 2]);
    assert.deepEqual([said(/is full/), said(/disk space recovered/)], [1, 1]);
  });

  it("releases the rest of the reserve on a restart with a full disk", async () => {
    const { disk, room } = await started((before) => {
      before.reserved = MiB;
      before.hadReserve = true;
      before.othersBytes = 1023 * MiB;
    });
    assert.deepEqual([room.isFull, disk.reserved], [true, 0]);
  });

  it("lets a new member on a shared disk run without a reserve", async () => {
    const { clock, disk, room } = await started((before) => {
      before.othersBytes = 950 * MiB;
    });
    await clock.advance(600_000);
    assert.deepEqual([room.isFull, disk.made], [false, 0]);
    disk.othersBytes = 1024 * MiB;
    await room.whenFull(full);
    await clock.advance(10_000);
    assert.equal(room.isFull, true);
    disk.othersBytes = 950 * MiB;
    await clock.advance(2_000);
    assert.equal(room.isFull, false);
  });

  it("makes the store leave space for the WAL", async () => {
    const { clock, disk, room } = await started();
    assert.equal(room.waitForWalHeadroom(500 * MiB), undefined);
    await room.whenFull(full);
    disk.othersBytes = 1022 * MiB;
    let written = false;
    const writing = room.waitForWalHeadroom(2 * MiB)!.then(() => {
      written = true;
    });
    await clock.advance(5_000);
    assert.equal(written, false);
    disk.othersBytes = 1000 * MiB;
    await clock.advance(1_000);
    await writing;
    disk.othersBytes = 1022 * MiB;
    const refused = assert.rejects(room.waitForWalHeadroom(2 * MiB)!, /the disk is full/);
    await settle();
    room.stop();
    await refused;
  });

  it("aborts waits when stopped", async () => {
    const { room } = await started();
    await room.whenFull(full);
    const refused = assert.rejects(room.whenFull(full), full);
    room.stop();
    await refused;
    await assert.rejects(room.whenFull(full), full);
  });

  it("warns about low space once a day", async () => {
    const { clock, disk, room, said } = await started();
    disk.othersBytes = 880 * MiB;
    await clock.advance(120_000);
    assert.equal(said(/disk space is low/), 1);
    await clock.advance(24 * 3_600_000);
    assert.deepEqual([said(/disk space is low/), room.isFull], [2, false]);
  });

  it("does not report a full disk if the reserve fails for another reason", async () => {
    const { clock, disk, room, said } = await started();
    disk.broken = new Error("operation not permitted");
    await clock.advance(600_000);
    assert.deepEqual([room.isFull, said(/failed to reserve/)], [false, 1]);
    await room.whenFull(full);
    await clock.advance(10_000);
    assert.equal(room.isFull, false);
  });
});
