/** Checks that each injected bug is detected by the expected checker. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { bugs } from "./bugs.ts";
import { planOf } from "./faults.ts";
import type { InjectedBug } from "./injected-bug.ts";
import { Simulation } from "./simulation.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 120_000;
/** Maximum seeds per bug, since some appear only by chance. */
const seedsMax = 60;

describe("the simulation detects", () => {
  for (const bug of bugs) {
    it(bug.name, { timeout: limitMs }, async () => {
      const found = await firstFailure(bug);
      assert.match(found, bug.found, `the bug "${bug.name}" was found as: ${found}`);
    });
  }
});

async function firstFailure(bug: InjectedBug): Promise<string> {
  const { firstSeed = 1 } = bug;
  for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++) {
    try {
      await new Simulation({ seed, bug, faultyMs: 6_000, plan: planOf(bug.faults) }).run();
    } catch (error) {
      return (error as Error).message;
    }
  }
  return `nothing, in ${seedsMax} seeds from ${firstSeed}`;
}
