import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "./eventually.ts";

describe("eventually", () => {
  it("polls until the condition is true", async () => {
    let attempts = 0;
    await eventually("the third attempt", () => ++attempts === 3);
    assert.equal(attempts, 3);
  });

  it("names the condition after the timeout", async () => {
    const waiting = eventually("it rains", () => false, { timeoutMs: 0 });
    await assert.rejects(waiting, { message: "timed out waiting: it rains" });
  });

  it("does not retry a failed assertion by default", async () => {
    let attempts = 0;
    const waiting = eventually("it rains", () => assert.fail(`attempt ${++attempts}`));
    await assert.rejects(waiting, { message: "attempt 1" });
  });

  it("returns the first result with retryOnError", async () => {
    let attempts = 0;
    const attempt = async () => {
      assert.equal(++attempts, 3);
      return "done";
    };
    assert.equal(await eventually("the third attempt", attempt, { retryOnError: true }), "done");
  });

  it("reports the last error after the timeout", async () => {
    const attempt = () => Promise.reject(new Error("dry"));
    const waiting = eventually("it rains", attempt, { retryOnError: true, timeoutMs: 0 });
    await assert.rejects(waiting, { message: "timed out waiting: it rains: Error: dry" });
  });
});
