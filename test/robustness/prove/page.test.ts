import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../../framework/paths.ts";
import { guarantees } from "./guarantees.ts";
import { commitOf, formatResult, recordedResult, tableOf, withTable } from "./page.ts";

const guarantee = {
  statement: "Writes are durable.",
  method: "The disk is pulled.",
  command: "npm run suite -- pull",
  pattern: /^(\d+) pulls/m,
  summary: "$1 pulls",
};
const run = { commit: "1234567", date: "2026-12-23", output: "x\n12000 pulls\n" };

describe("the table of guarantees", () => {
  it("writes the figures of a run and reads them back", () => {
    const result = formatResult(guarantee, run);
    assert.equal(result, "12,000 pulls; 2026-12-23, 1234567");
    assert.equal(commitOf(result), "1234567");
    const table = tableOf([guarantee], new Map([[guarantee, result]]), () => true);
    assert.ok(table.includes(` | ${result} |`));
    assert.equal(recordedResult(table, guarantee), result);
  });

  it("marks a result as outdated when the sources have changed", () => {
    const result = formatResult(guarantee, run);
    const table = tableOf([guarantee], new Map([[guarantee, result]]), () => false);
    assert.ok(table.includes(` | not verified; earlier: ${result} |`));
    assert.equal(recordedResult(table, guarantee), result);
  });

  it("has no result without a run, or for a different command", () => {
    const table = tableOf([guarantee], new Map(), () => false);
    assert.equal(recordedResult(table, guarantee), "not verified");
    assert.equal(commitOf("not verified"), undefined);
    const verified = tableOf([guarantee], new Map([[guarantee, formatResult(guarantee, run)]]), () => true);
    assert.equal(
      recordedResult(verified, { ...guarantee, command: "npm run suite -- push" }),
      "not verified",
    );
  });

  it("is in docs/reference/reliability.md, with all guarantees", () => {
    const document = readFileSync(join(repository, "docs/reference/reliability.md"), "utf8");
    const table = tableOf(guarantees, new Map(), () => false);
    assert.ok(withTable(document, table).includes(table));
    for (const { statement, method, command } of guarantees)
      assert.ok(
        document.includes(`| ${statement} | ${method} | \`${command}\` | `),
        `npm run prove -- --page: ${statement}`,
      );
  });
});
