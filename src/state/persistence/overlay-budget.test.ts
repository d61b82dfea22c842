import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { OverlayBudget } from "./overlay-budget.ts";

const bytesMax = 1_000;

/**
 * Returns a budget whose overlay has grown to `overlayBytes` in steps too small to count as large entries.
 */
function grownTo(overlayBytes: number): OverlayBudget {
  const budget = new OverlayBudget(bytesMax);
  for (let bytes = 100; bytes <= overlayBytes; bytes += 100) budget.grown(bytes);
  return budget;
}

describe("OverlayBudget", () => {
  it("reports once that the overlay has exceeded its limit", () => {
    const budget = grownTo(1_000);
    assert.equal(budget.isFull, false);

    assert.equal(budget.grown(1_001), true);
    assert.equal(budget.grown(1_002), false);
    assert.equal(budget.isFull, true);
  });

  it("stays full until the overlay has shrunk to half of the limit", () => {
    const budget = grownTo(1_100);

    budget.shrunk(501);
    assert.equal(budget.relax(501), false);
    assert.equal(budget.isFull, true);

    budget.shrunk(500);
    assert.equal(budget.relax(500), true);
    assert.equal(budget.isFull, false);
    assert.equal(budget.relax(500), false);
  });

  it("exempts the largest entry that adds more than a quarter of the limit", () => {
    const budget = new OverlayBudget(bytesMax);
    budget.grown(250);
    assert.equal(budget.capacityBytes(250), 750);

    assert.equal(budget.grown(5_250), false);
    assert.equal(budget.capacityBytes(5_250), 750);
    assert.equal(budget.blocksApply, false);

    assert.equal(budget.grown(6_250), true);
  });

  it("withdraws the exemption as the large entry leaves the overlay", () => {
    const budget = new OverlayBudget(bytesMax);
    budget.grown(5_000);

    budget.shrunk(400);
    assert.equal(budget.capacityBytes(400), 1_000);

    budget.relax(400);
    assert.equal(budget.capacityBytes(400), 600);
  });

  it("blocks committed entries above twice the limit, until a memtable has left", async () => {
    const budget = grownTo(2_000);
    assert.equal(budget.blocksApply, false);

    budget.grown(2_001);
    assert.equal(budget.blocksApply, true);
    const wait = budget.applyWait();
    assert.equal(await Promise.race([wait, "waiting"]), "waiting");

    budget.shrunk(2_000);
    assert.equal(await Promise.race([wait, "waiting"]), undefined);
    assert.equal(budget.blocksApply, false);
    assert.equal(await Promise.race([budget.applyWait(), "waiting"]), "waiting");
  });
});
