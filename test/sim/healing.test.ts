/** The simulation of healing must detect each bug in healing-bugs.ts. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { HealingSimulation } from "./healing.ts";
import { healingBugs } from "./healing-bugs.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 300_000;
const seedsMax = 300;

/** These reproduce their bugs only while the order of random draws is unchanged. */
const seedsWithBugs = {
  "stale data advances through a recovery point that is not the latest": 101092,
  "a member takes back its uploads after an operator has given up later writes": 998726297,
};

describe("the simulation of healing loses nothing if", () => {
  for (const [name, seed] of Object.entries(seedsWithBugs))
    it(`${name} (seed ${seed})`, { timeout: limitMs }, () => new HealingSimulation({ seed }).run());
});

describe("the simulation of healing detects that", () => {
  for (const { name, recovery, size, faults, patchHost, found, firstSeed } of healingBugs) {
    it(name, { timeout: limitMs }, async () => {
      for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++) {
        const buggy = new HealingSimulation({ seed, recovery, size, faults, patchHost });
        const failure = await buggy.run().then(
          () => undefined,
          (error: Error) => error.message,
        );
        if (failure === undefined) continue;

        assert.match(failure, found);
        // Only the bug may cause the failure.
        return new HealingSimulation({ seed, recovery, size, faults }).run();
      }
      assert.fail(`not detected in ${seedsMax} seeds from ${firstSeed}`);
    });
  }
});
