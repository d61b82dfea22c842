import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type PasswordPath, PasswordScheduler } from "./password-scheduler.ts";

const guesser: PasswordPath = ["10.0.0.1", "root"];

function take(scheduler: PasswordScheduler<string>, count: number): (string | undefined)[] {
  return Array.from({ length: count }, () => scheduler.take());
}

describe("PasswordScheduler", () => {
  it("gives callers with a recent failure one slot in eight", () => {
    const scheduler = new PasswordScheduler<string>();
    scheduler.put(guesser, "guess 1");
    scheduler.recordResult(guesser, false);
    scheduler.put(guesser, "guess 2");
    for (let n = 0; n < 20; n++) scheduler.put(["10.0.0.1", `user ${n}`], "right");
    assert.equal(scheduler.sizeUnder(guesser), 2);
    assert.equal(scheduler.sizeUnder(["10.0.0.1"]), 22);
    const order = take(scheduler, 22);
    assert.deepEqual([order.indexOf("guess 1"), order.indexOf("guess 2")], [7, 15]);
    assert.equal(scheduler.size, 0);
  });

  it("restores priority after a correct password", () => {
    const scheduler = new PasswordScheduler<string>();
    scheduler.recordResult(guesser, false);
    scheduler.put(guesser, "a");
    scheduler.put(guesser, "b");
    scheduler.recordResult(guesser, true);
    scheduler.put(["10.0.0.2", "root"], "c");
    assert.deepEqual(take(scheduler, 4), ["a", "c", "b", undefined]);
  });

  it("does not penalize the same user on another host, or other users on the same host", () => {
    const scheduler = new PasswordScheduler<string>();
    scheduler.recordResult(guesser, false);
    scheduler.put(guesser, "guess");
    scheduler.put(["10.0.0.2", "root"], "elsewhere");
    scheduler.put(["10.0.0.1", "alice"], "other");
    assert.deepEqual(take(scheduler, 3), ["elsewhere", "other", "guess"]);
  });

  it("removes an item from either queue", () => {
    const scheduler = new PasswordScheduler<string>();
    scheduler.put(guesser, "a");
    scheduler.recordResult(guesser, false);
    // Evict the failure record while the item is still in the low-priority queue.
    for (let n = 0; n < 10_000; n++) scheduler.recordResult(["10.0.0.3", `${n}`], false);
    assert.equal(scheduler.remove(guesser, "a"), true);
    assert.equal(scheduler.remove(guesser, "a"), false);
    assert.equal(scheduler.size, 0);
  });
});
