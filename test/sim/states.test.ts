/** A short search of each variant must reach its common states. Each search stops as soon as it has. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { variants } from "./variants.ts";

/** The timeout is generous, for busy hosts. */
const limitMs = 600_000;
const seedsMax = 60;

describe("the search reaches its common states", () => {
  for (const [flags, { required, simulate }] of variants) {
    it(flags === "" ? "without flags" : `with ${flags}`, { timeout: limitMs }, async () => {
      const missing = new Set(required.common);
      for (let seed = 1; seed <= seedsMax && missing.size > 0; seed++) {
        const { states } = await simulate({ seed });
        for (const state of states) missing.delete(state);
      }
      assert.deepEqual([...missing], []);
    });
  }
});
