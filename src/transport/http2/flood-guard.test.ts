import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FloodGuard } from "./flood-guard.ts";
import { defaultConnectionLimits } from "./limits.ts";

const limits = {
  ...defaultConnectionLimits,
  maxResets: 3,
  resetRefillPerSecond: 2,
  resetAgeMs: 10,
  maxControlFrames: 3,
  controlRefillPerSecond: 2,
  sentBytesPerControlFrame: 100,
  maxPendingAcks: 3,
};

function times(count: number, run: () => void): void {
  for (let index = 0; index < count; index++) run();
}

describe("FloodGuard", () => {
  it("allows a burst of maxResets resets, then limits them to the refill rate", () => {
    const guard = new FloodGuard(limits, 0);
    times(3, () => guard.onReset(0));
    assert.equal(guard.waitMs(0, 0), 0);
    times(2, () => guard.onReset(9));
    assert.equal(guard.waitMs(0, 0), 1000);
    assert.equal(guard.waitMs(400, 0), 600);
    assert.equal(guard.waitMs(1000, 0), 0);
    guard.onReset(0);
    assert.equal(guard.waitMs(1000, 0), 500);
  });

  it("credits completed streams against resets, up to the bucket size", () => {
    const guard = new FloodGuard(limits, 0);
    times(100, () => guard.onStreamDone());
    times(4, () => guard.onReset(0));
    assert.equal(guard.waitMs(0, 0), 500);
    guard.onStreamDone();
    assert.equal(guard.waitMs(0, 0), 0);
  });

  it("counts the reset of a long-running stream as a control frame", () => {
    const guard = new FloodGuard({ ...limits, maxControlFrames: 1000 }, 0);
    times(1000, () => guard.onReset(10));
    assert.equal(guard.waitMs(0, 0), 0);
    guard.onReset(10);
    assert.equal(guard.waitMs(0, 0), 500);
  });

  it("limits bursts of control frames but allows a slow steady rate", () => {
    const guard = new FloodGuard(limits, 0);
    times(3, () => guard.onControlFrame());
    assert.equal(guard.waitMs(0, 0), 0);
    for (let halfSecond = 1; halfSecond < 100; halfSecond++) {
      guard.onControlFrame();
      assert.equal(guard.waitMs(500 * halfSecond, 0), 0);
    }
    guard.onControlFrame(2);
    assert.equal(guard.waitMs(500 * 99, 0), 1000);
  });

  it("credits sent bytes against control frames", () => {
    const guard = new FloodGuard(limits, 0);
    for (let sent = 1; sent < 100; sent++) {
      times(3, () => guard.onControlFrame());
      assert.equal(guard.waitMs(0, 300 * sent), 0);
    }
    // Simulate one-byte frames.
    times(10, () => guard.onControlFrame());
    assert.equal(guard.waitMs(0, 300 * 99 + 100), 3000);
  });

  it("limits unread acknowledgements", () => {
    const guard = new FloodGuard(limits, 0);
    times(9, () => guard.onAck());
    assert.ok(guard.allowsOutput(90, 0));
    times(3, () => guard.onAck());
    assert.ok(guard.allowsOutput(120, 31));
    guard.onAck();
    assert.ok(!guard.allowsOutput(130, 41));
  });

  it("tolerates output that is always partly in flight", () => {
    const guard = new FloodGuard(limits, 0);
    for (let iteration = 1; iteration < 100; iteration++) {
      times(2, () => guard.onAck());
      assert.ok(guard.allowsOutput(20 * iteration, 20));
    }
  });
});
