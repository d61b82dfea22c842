import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { sleep } from "./sleep.ts";
import { FakeClock, settle } from "./testing/fake-clock.ts";

describe("sleep", () => {
  const reason = new Error("canceled");
  const isReason = (error: unknown) => error === reason;

  it("resolves when the delay has passed", async () => {
    const clock = new FakeClock();
    let isDone = false;
    void sleep(clock, 100).then(() => (isDone = true));

    await clock.advance(99);
    await settle();
    assert.equal(isDone, false);

    await clock.advance(1);
    await settle();
    assert.equal(isDone, true);
  });

  it("rejects with the signal's reason, and cancels its timer", async () => {
    let cancels = 0;
    const clock = { after: () => ({ cancel: () => void cancels++ }) };
    const stop = new AbortController();

    const slept = sleep(clock, 100, stop.signal);
    stop.abort(reason);
    await assert.rejects(slept, isReason);
    assert.equal(cancels, 1);
  });

  it("starts no timer if the signal has aborted", async () => {
    const clock = { after: () => assert.fail("a timer was started") };
    await assert.rejects(sleep(clock, 100, AbortSignal.abort(reason)), isReason);
  });

  it("removes its listener from the signal when it resolves", async () => {
    let cancels = 0;
    const fired = Promise.withResolvers<() => void>();
    const after = (_delayMs: number, callback: () => void) => {
      fired.resolve(callback);
      return { cancel: () => void cancels++ };
    };
    const stop = new AbortController();

    const slept = sleep({ after }, 100, stop.signal);
    (await fired.promise)();
    await slept;
    stop.abort();
    assert.equal(cancels, 0);
  });
});
