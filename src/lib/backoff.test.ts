import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { backoffMs, transferRetryMs } from "./backoff.ts";

describe("backoff", () => {
  it("grows from the first delay to the limit", () => {
    const delays = [1, 2, 3, 4, 10_000].map((failures) => backoffMs(failures, 10, 200));
    assert.deepEqual(delays, [10, 40, 160, 200, 200]);
  });

  it("retries a cheap failure within a minute, and limits the traffic of costly ones", () => {
    const attemptsOnFirstDay = (bytes: number) => {
      let attempts = 0;
      for (let ms = 0; ms < 86_400_000; ms += transferRetryMs(attempts, bytes)) attempts++;
      return attempts;
    };
    assert.ok(transferRetryMs(1, 0) <= 1000);
    assert.equal(transferRetryMs(10_000, 0), 60_000);
    assert.ok(attemptsOnFirstDay(1e6) * 1e6 <= 105e6);
    assert.equal(attemptsOnFirstDay(1e9), 4);
    assert.equal(transferRetryMs(4, 1e9), 86_400_000);
  });
});
