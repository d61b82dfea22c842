import assert from "node:assert/strict";
import { it } from "node:test";
import { verdictOf } from "./status.ts";

it("reports `No problems` only if the status succeeds", () => {
  assert.equal(verdictOf(0, "", 3), "No problems. Any one member may stop.");
  assert.equal(verdictOf(0, "Both voters are needed.", 2), "Both voters are needed.");
  assert.equal(verdictOf(1, "", 5), "1 problem. The quorum is not at risk.");
});
