import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { FlushQueue } from "./output.ts";

describe("FlushQueue", () => {
  it("flushes everything after the callback that filled it", async () => {
    const queue = new FlushQueue(new FakeClock());
    const flushed: number[] = [];
    for (let index = 0; index < 100; index++) queue.add({ flush: () => flushed.push(index) });
    assert.deepEqual(flushed, []);
    await Promise.resolve();
    assert.deepEqual(
      flushed,
      Array.from({ length: 100 }, (_, index) => index),
    );
  });

  it("flushes a limited number of priority entries first", async () => {
    const queue = new FlushQueue(new FakeClock());
    const flushed: string[] = [];
    const add = (name: string, isPriority: boolean) =>
      queue.add({ flush: () => flushed.push(name) }, isPriority);
    add("response", false);
    for (let index = 0; index < 20; index++) add("event", true);
    await Promise.resolve();
    assert.equal(flushed.length, 21);
    assert.equal(flushed.indexOf("response"), 16);
  });

  it("yields to the event loop when flushing takes too long", async () => {
    const clock = new FakeClock();
    const queue = new FlushQueue(clock);
    const flushed: number[] = [];
    for (let index = 0; index < 100; index++) {
      queue.add({
        flush() {
          flushed.push(index);
          clock.pause(1);
        },
      });
    }
    await Promise.resolve();
    assert.ok(
      flushed.length >= 5 && flushed.length <= 32,
      `${flushed.length} flushed in the first iteration`,
    );
    for (let turns = 0; clock.pendingTurns > 0; turns++) {
      assert.ok(turns < 20);
      clock.turn();
      await Promise.resolve();
    }
    assert.deepEqual(
      flushed,
      Array.from({ length: 100 }, (_, index) => index),
    );
  });
});
