import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { type PasswordPath, PasswordTurns } from "./password-turns.ts";

const guesser: PasswordPath = ["10.0.0.1", "root"];

function take(turns: PasswordTurns<string>, count: number): (string | undefined)[] {
  return Array.from({ length: count }, () => turns.take());
}

describe("PasswordScheduler", () => {
  it("gives callers with a recent failure one slot in eight", () => {
    const turns = new PasswordTurns<string>();
    turns.put(guesser, "guess 1");
    turns.found(guesser, false);
    turns.put(guesser, "guess 2");
    for (let n = 0; n < 20; n++) turns.put(["10.0.0.1", `user ${n}`], "right");
    assert.equal(turns.sizeUnder(guesser), 2);
    assert.equal(turns.sizeUnder(["10.0.0.1"]), 22);
    const order = take(turns, 22);
    assert.deepEqual([order.indexOf("guess 1"), order.indexOf("guess 2")], [7, 15]);
    assert.equal(turns.size, 0);
  });

  it("restores priority after a correct password", () => {
    const turns = new PasswordTurns<string>();
    turns.found(guesser, false);
    turns.put(guesser, "a");
    turns.put(guesser, "b");
    turns.found(guesser, true);
    turns.put(["10.0.0.2", "root"], "c");
    assert.deepEqual(take(turns, 4), ["a", "c", "b", undefined]);
  });

  it("does not penalize the same user on another host, or other users on the same host", () => {
    const turns = new PasswordTurns<string>();
    turns.found(guesser, false);
    turns.put(guesser, "guess");
    turns.put(["10.0.0.2", "root"], "elsewhere");
    turns.put(["10.0.0.1", "alice"], "other");
    assert.deepEqual(take(turns, 3), ["elsewhere", "other", "guess"]);
  });

  it("removes an item from either queue", () => {
    const turns = new PasswordTurns<string>();
    turns.put(guesser, "a");
    turns.found(guesser, false);
    // Evict the failure record while the item is still in the low-priority queue.
    for (let n = 0; n < 10_000; n++) turns.found(["10.0.0.3", `${n}`], false);
    assert.equal(turns.remove(guesser, "a"), true);
    assert.equal(turns.remove(guesser, "a"), false);
    assert.equal(turns.size, 0);
  });
});
