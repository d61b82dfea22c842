import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DiskPacer } from "./disk-pacer.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

/** A disk on a simulated clock. */
function simulate() {
  const time = { nowMs: 0 };
  const wal = { idleMs: 0 };
  const pacer = new DiskPacer(wal, () => time.nowMs);

  /**
   * Writes 32 MiB, and returns the longest chunk and the part of the time in which the disk was transferring
   * data.
   */
  const write = (megabytesPerSecond: number, latencyMs = 0) => {
    const startMs = time.nowMs;
    let longestMs = 0;
    let transferMs = 0;
    pacer.start();
    for (let left = 32 * MiB; left > 0;) {
      const bytes = pacer.nextBytes();
      const tookMs = latencyMs + bytes / (1000 * megabytesPerSecond);
      time.nowMs += tookMs;
      time.nowMs += pacer.pauseAfter(bytes, tookMs);

      longestMs = Math.max(longestMs, tookMs);
      transferMs += tookMs - latencyMs;
      left -= bytes;
    }
    return { longestMs, utilization: transferMs / (time.nowMs - startMs) };
  };
  return { time, wal, pacer, write };
}

describe("DiskPacer", () => {
  it("leaves half of a slow card's time to the WAL", () => {
    const { longestMs, utilization } = simulate().write(4);
    assert.ok(longestMs < 35, `${longestMs} ms`);
    assert.ok(Math.abs(utilization - 0.5) < 0.01, `${utilization}`);
  });

  it("keeps a fast disk busy, although each chunk has a latency", () => {
    const { longestMs, utilization } = simulate().write(125, 1);
    assert.ok(longestMs <= 10, `${longestMs} ms`);
    assert.ok(utilization > 0.85, `${utilization}`);
  });

  it("shrinks the chunks as soon as one is slow", () => {
    const { pacer, write } = simulate();
    write(2000);
    assert.equal(pacer.chunkBytes, 2 * MiB);
    pacer.pauseAfter(2 * MiB, 500);
    assert.equal(pacer.chunkBytes, 128 * KiB);
  });

  it("starts with small chunks after an idle time", () => {
    const { time, write } = simulate();
    write(2000);
    time.nowMs += 2000;
    assert.ok(write(4).longestMs < 35);
  });

  it("does not pause while the WAL is idle, but keeps the chunks small for its next sync", () => {
    const { wal, write } = simulate();
    wal.idleMs = 2000;
    const { longestMs, utilization } = write(4);
    assert.ok(longestMs < 35, `${longestMs} ms`);
    assert.ok(utilization > 0.99, `${utilization}`);
  });

  it("does not take latency for low bandwidth", () => {
    for (const latencyMs of [5, 10, 20]) {
      const { utilization } = simulate().write(25, latencyMs);
      assert.ok(utilization > 1 / 1.5, `${utilization} at ${latencyMs} ms`);
    }
  });

  it("does not take waits behind the WAL for latency", () => {
    const { pacer, write } = simulate();
    write(4);
    pacer.start();
    for (const tookMs of [30, 12, 1]) pacer.pauseAfter(pacer.nextBytes(), tookMs);
    assert.ok(pacer.pauseAfter(pacer.nextBytes(), 33) > 30);
    assert.equal(pacer.chunkBytes, 128 * KiB);
  });

  it("follows a latency that has risen", () => {
    const { write } = simulate();
    write(2000);
    assert.ok(write(25, 10).utilization > 1 / 1.5);
  });

  it("does not infer a fast disk from one quick chunk or from a short write", () => {
    const { pacer, write } = simulate();
    write(4);
    assert.equal(pacer.pauseAfter(pacer.chunkBytes, 0.002), 0);
    assert.equal(pacer.chunkBytes, 128 * KiB);

    pacer.start();
    pacer.pauseAfter(4 * KiB, 0);
    pacer.pauseAfter(128 * KiB, 0);
    assert.equal(pacer.chunkBytes, 256 * KiB);
  });

  it("keeps the size after the short last chunk of a write", () => {
    const { pacer, write } = simulate();
    write(125, 10);
    pacer.pauseAfter(8 * KiB, 10);
    assert.equal(pacer.chunkBytes, 2 * MiB);
  });

  it("does not double the time of a stalled write", () => {
    const { pacer, write } = simulate();
    write(4);
    assert.equal(pacer.pauseAfter(128 * KiB, 30_000), 100);
  });
});
