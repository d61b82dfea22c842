import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { finish } from "../../lib/steps.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { SubstringSearch } from "./substring-search.ts";

describe("SubstringSearch", () => {
  it("agrees with indexOf", () => {
    const seed = 77;
    const prng = new Prng(seed);
    const word = (length: number) => Array.from({ length }, () => "aAb"[prng.below(3)]).join("");
    for (let round = 0; round < 2_000; round++) {
      const [pattern, text, from] = [word(1 + prng.below(5)), word(prng.below(40)), prng.below(4)];
      const exact = finish(SubstringSearch.of(pattern));
      const folded = finish(SubstringSearch.of(pattern, { ignoreCase: true }));
      assert.deepEqual(
        [finish(exact.indexIn(text, from)), finish(folded.indexIn(text, from))],
        [text.indexOf(pattern, from), text.toLowerCase().indexOf(pattern.toLowerCase(), from)],
        `seed ${seed}: ${pattern} in ${text}`,
      );
    }
  });

  it("pauses inside a long text and finds a match that spans the pauses", () => {
    const steps = finish(SubstringSearch.of(`${"x".repeat(100_000)}y`)).indexIn(`${"x".repeat(400_000)}y`);
    let pauses = 0;
    let step = steps.next();
    for (; !step.done; step = steps.next()) pauses++;
    assert.equal(step.value, 300_000);
    assert.ok(pauses >= 10, `${pauses} pauses`);
  });
});
