/** Random simulations of two members and a witness. scenarios/witness.test.ts has the scripted ones. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { planOf } from "./faults.ts";
import { lies, runWithLie } from "./lying-witness.ts";
import { Simulation } from "./simulation.ts";
import { witnessBugs } from "./witness-bugs.ts";

/** The timeout is generous, for busy hosts. */
const timeout = 120_000;
const seedsMax = 40;

describe("a simulated pair with a witness", () => {
  for (const isAuto of [false, true]) {
    it(`upholds the guarantees${isAuto ? " with `auto`" : ""}`, { timeout }, async () => {
      const { elections } = await new Simulation({ seed: 1, hasWitness: true, isAuto }).run();
      assert.ok(elections > 2);
    });
  }

  for (const lie of [undefined, ...lies]) {
    it(lie ? `ends every split brain of a witness that ${lie}` : "reports no split brain without a lie", {
      timeout,
    }, async () => {
      let splits = 0;
      for (let seed = 1; seed <= 6; seed++) {
        const isSplit = await runWithLie(seed, lie).catch((cause: unknown) => {
          throw new Error(`seed ${seed}`, { cause });
        });
        if (isSplit) splits++;
      }
      assert.equal(splits > 0, lie !== undefined);
    });
  }

  for (const bug of witnessBugs) {
    it(`reveals ${bug.name}`, { timeout }, async () => {
      const { firstSeed = 1, witnessFaults } = bug;
      const options = { bug, hasWitness: true, isAuto: witnessFaults!.includes("member removed") };
      const plan = { ...planOf([]), everyMs: 10_000 };
      await assert.rejects(async () => {
        for (let seed = firstSeed; seed < firstSeed + seedsMax; seed++)
          await new Simulation({ ...options, seed, plan }).run();
      }, bug.found);
    });
  }
});
