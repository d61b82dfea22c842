import assert from "node:assert/strict";
import { it } from "node:test";
import { RecentMinimum } from "./recent-minimum.ts";

it("keeps a low value for one to two windows, also without values in between", () => {
  const minimumAt = (nowMs: number) => {
    const minimum = new RecentMinimum(1000);
    minimum.add(1, 999);
    minimum.add(2, nowMs);
    return minimum.value;
  };
  assert.deepEqual([999, 1000, 1999, 2000, 60_000].map(minimumAt), [1, 1, 1, 2, 2]);
});
