import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { DiskPacer } from "./disk-pacer.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

/** A disk on a simulated clock. */
function simulate() {
  const time = { nowMs: 0 };
  const pacer = new DiskPacer(() => time.nowMs);

  /**
   * Writes 32 MiB, and returns the longest chunk and the part of the time in which the disk was transferring
   * data.
   */
  const write = (megabytesPerSecond: number, latencyMs = 0) => {
    const startMs = time.nowMs;
    let longestMs = 0;
    let transferMs = 0;
    for (let left = 32 * MiB; left > 0; ) {
      const bytes = pacer.chunkBytes;
      const tookMs = latencyMs + bytes / (1000 * megabytesPerSecond);
      time.nowMs += tookMs;
      pacer.measured(bytes, tookMs);
      time.nowMs += pacer.pauseAfter(bytes, tookMs);

      longestMs = Math.max(longestMs, tookMs);
      transferMs += tookMs - latencyMs;
      left -= bytes;
    }
    return { longestMs, utilization: transferMs / (time.nowMs - startMs) };
  };
  return { time, pacer, write };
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

  it("does not infer a fast disk from clean chunks or from a short write", () => {
    const { pacer } = simulate();
    for (let i = 0; i < 100; i++) assert.equal(pacer.pauseAfter(pacer.chunkBytes, 0.002), 0);
    assert.equal(pacer.chunkBytes, 128 * KiB);

    pacer.measured(128 * KiB, 0);
    assert.equal(pacer.chunkBytes, 256 * KiB);
  });

  it("does not double the time of a stalled write", () => {
    assert.equal(simulate().pacer.pauseAfter(128 * KiB, 30_000), 100);
  });
});
