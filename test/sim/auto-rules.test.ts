/** Checks that the simulation fails when any safety rule of `--initial-cluster-state auto` is disabled. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { disabledRules, disabledStartRules } from "./auto-rules.ts";
import { startSimulations } from "./auto-starts.ts";
import { planOf } from "./faults.ts";
import type { InjectedBug } from "./injected-bug.ts";
import { Simulation } from "./simulation.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 120_000;
const seedsMax = 20;

describe("the simulation fails when", () => {
  for (const rule of disabledRules) {
    it(rule.name, { timeout: limitMs }, async () => assert.match(await firstFailure(rule), rule.found));
  }
  for (const { name, simulate, found, patchAuto } of disabledStartRules) {
    it(name, { timeout: limitMs }, () =>
      assert.rejects(async () => {
        for (let seed = 1; seed <= seedsMax; seed++) await simulate({ seed, patchAuto });
      }, found),
    );
  }
});

it("foreign clusters, simultaneous starts, unmounted disks and lost sites are safe with all rules in place", {
  timeout: limitMs,
}, async () => {
  for (let seed = 1; seed <= 6; seed++) for (const simulate of startSimulations) await simulate({ seed });
});

async function firstFailure(bug: InjectedBug): Promise<string> {
  const { firstSeed = 1 } = bug;
  const short = { faultyMs: 12_000, calmMsMax: 30_000, settings: { strictReconfigCheck: false } };
  for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++) {
    try {
      await new Simulation({ seed, bug, isAuto: true, ...short, plan: planOf(bug.faults) }).run();
    } catch (error) {
      return (error as Error).message;
    }
  }
  return `nothing, in ${seedsMax} seeds from ${firstSeed}`;
}
