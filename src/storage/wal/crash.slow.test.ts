import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { crashTrial } from "./testing/crash-trial.ts";

describe("power failure", () => {
  it("preserves all acknowledged batches, whichever unsynced writes are lost", async () => {
    let crashes = 0;
    for (let seed = 1; seed <= 12; seed++) {
      crashes += (await crashTrial({ seed, batches: 40, step: 3, losses: 2 })).crashes;
    }
    assert.ok(crashes > 200, `only ${crashes} crashes were simulated`);
  });

  it("preserves them when the disk is also intermittently full", async () => {
    const total = { crashes: 0, diskFullErrors: 0 };
    for (let seed = 1; seed <= 4; seed++) {
      const result = await crashTrial({ seed, batches: 30, step: 5, losses: 2, diskFullProbability: 0.3 });
      total.crashes += result.crashes;
      total.diskFullErrors += result.diskFullErrors;
    }
    assert.ok(total.crashes > 50 && total.diskFullErrors > 50, JSON.stringify(total));
  });

  it("preserves them when the recovered commit index is below the applied index", async () => {
    await crashTrial({ seed: 3499254045, batches: 60, step: 2, losses: 2, diskFullProbability: 0.2 });
  });
});
