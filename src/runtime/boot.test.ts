import assert from "node:assert/strict";
import { it } from "node:test";
import { currentBoot, isSameBoot } from "./boot.ts";

it("recognizes the current boot", () => {
  assert.ok(isSameBoot(currentBoot(), currentBoot()));
  assert.ok(!isSameBoot(currentBoot(), "another"));
});

it("allows for the error in the time of a boot", () => {
  assert.ok(isSameBoot("time:1000000", "time:1001000"));
  assert.ok(!isSameBoot("time:1000000", "time:1020000"));
  assert.ok(!isSameBoot("time:1020000", "time:1000000"));
});

it("takes an unknown boot for a different one", () => {
  assert.ok(!isSameBoot("unknown", "unknown"));
});
