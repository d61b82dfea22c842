import assert from "node:assert/strict";
import { it } from "node:test";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { storeFixture } from "../testing/fixture.ts";
import { bytes, term } from "../testing/requests.ts";

it("hashes the rows of a bucket alike, whichever layers hold them", () => {
  const random = new Prng(3);
  const [layered, flat] = [storeFixture(), storeFixture()];

  for (let round = 0; round < 4; round++) {
    const changes = Array.from({ length: 700 }, () => ({
      bucket: "lease",
      key: `${random.below(1500)}`,
      value: random.chance(0.2) ? undefined : bytes(`${round}`),
    }));
    for (const { store, next } of [layered, flat]) store.applyMeta(changes, next(), term);
    flat.flush();
    assert.equal(finish(layered.store.hash(["lease"])), finish(flat.store.hash(["lease"])), `round ${round}`);

    if (round < 2) layered.flush();
    else if (round === 2) layered.store.seal();
  }
});
