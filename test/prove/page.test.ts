import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../support/paths.ts";
import { commitOf, proofIn, proofOf, tableOf, withTable } from "./page.ts";
import { promises } from "./promises.ts";

const guarantee = {
  promise: "Writes are durable.",
  how: "The disk is pulled.",
  command: "npm run suite -- pull",
  pattern: /^(\d+) pulls/m,
  words: "$1 pulls",
};
const run = { commit: "1234567", date: "2026-12-23", output: "x\n12000 pulls\n" };

describe("the table of guarantees", () => {
  it("writes the figures of a run and reads them back", () => {
    const proof = proofOf(guarantee, run);
    assert.equal(proof, "12,000 pulls; 2026-12-23, 1234567");
    assert.equal(commitOf(proof), "1234567");
    const table = tableOf([guarantee], new Map([[guarantee, proof]]), () => true);
    assert.ok(table.includes(` | ${proof} |`));
    assert.equal(proofIn(table, guarantee), proof);
  });

  it("marks a result as outdated when the sources have changed", () => {
    const proof = proofOf(guarantee, run);
    const table = tableOf([guarantee], new Map([[guarantee, proof]]), () => false);
    assert.ok(table.includes(` | not verified; earlier: ${proof} |`));
    assert.equal(proofIn(table, guarantee), proof);
  });

  it("has no result without a run, or for a different command", () => {
    const table = tableOf([guarantee], new Map(), () => false);
    assert.equal(proofIn(table, guarantee), "not verified");
    assert.equal(commitOf("not verified"), undefined);
    const proven = tableOf([guarantee], new Map([[guarantee, proofOf(guarantee, run)]]), () => true);
    assert.equal(proofIn(proven, { ...guarantee, command: "npm run suite -- push" }), "not verified");
  });

  it("is in docs/reliability.md, with all guarantees", () => {
    const document = readFileSync(join(repository, "docs", "reliability.md"), "utf8");
    const table = tableOf(promises, new Map(), () => false);
    assert.ok(withTable(document, table).includes(table));
    for (const { promise, how, command } of promises)
      assert.ok(
        document.includes(`| ${promise} | ${how} | \`${command}\` | `),
        `npm run prove -- --page: ${promise}`,
      );
  });
});
