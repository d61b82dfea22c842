import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { releaseBlockers } from "./gate.ts";
import { guarantees } from "./guarantees.ts";
import { isPageStale, resultsTable, summaryOf } from "./page.ts";
import { codeHash, type Result, readResults } from "./results.ts";

const guarantee = {
  title: "Durability",
  statement: "Writes are durable.",
  method: "The disk is pulled.",
  command: "npm run suite -- pull",
  pattern: /^(\d+) pulls/m,
  summary: "$1 pulls",
};
const passed: Result = {
  summary: "12 pulls",
  date: "2026-12-23",
  commit: "12345678",
  code: "a",
  failures: 0,
  seconds: 1,
};
const proof = { guarantees: [guarantee], results: { [guarantee.command]: passed } };
const listed = "A write can be lost. <!-- failed: Durability -->";
const readmeWith = (limitation: string) =>
  `## Correctness\n${listed}\n## Status and limitations\n- ${limitation}\n## Links\n${listed}\n`;

describe("the results of the proof", () => {
  it("have figures only for a complete run", () => {
    assert.equal(summaryOf(guarantee, "x\n12000 pulls\n"), "12,000 pulls");
    assert.equal(summaryOf(guarantee, "12000 pulls\n1 skipped\n"), null);
    assert.equal(summaryOf(guarantee, "12000 pulls\n 1 skip\n"), null);
    assert.equal(summaryOf(guarantee, "nothing\n"), null);
  });

  it("are shown with their date and commit", () => {
    assert.match(resultsTable(proof), /\| 12 pulls \| 2026-12-23, 12345678 \|/);
    assert.match(resultsTable({ ...proof, results: {} }), /Not verified/);
  });

  it("block a release after a change of the code or of the command, even if listed as a limitation", () => {
    assert.deepEqual(releaseBlockers(proof, "a", ""), []);
    const readme = readmeWith(listed);
    assert.match(releaseBlockers(proof, "b", readme).join(), /Durability: no result/);
    const otherCommand = { ...proof, guarantees: [{ ...guarantee, command: "npm run suite -- push" }] };
    assert.match(releaseBlockers(otherCommand, "a", readme).join(), /Durability: no result/);
  });

  it("block a release after a failed run, unless the README lists it as a limitation", () => {
    for (const summary of [null, "12 pulls"]) {
      const failed = { ...proof, results: { [guarantee.command]: { ...passed, summary, failures: 1 } } };
      assert.deepEqual(releaseBlockers(failed, "a", readmeWith(listed)), []);
      for (const other of [
        "Durability depends on the disk.",
        "<!-- failed: Durability -->",
        "It fails. <!-- failed: Durability, simulated -->",
      ])
        assert.match(releaseBlockers(failed, "a", readmeWith(other)).join(), /Durability: failed/);
    }
  });

  it("show every failure", () => {
    const tableAfter = (summary: string | null) =>
      resultsTable({ ...proof, results: { [guarantee.command]: { ...passed, summary, failures: 1 } } });
    assert.match(tableAfter(null), /\| \*\*Failed\*\*/);
    assert.match(tableAfter("12 pulls"), /12 pulls; \*\*failed runs: 1/);
  });

  it("cover the product's code and dependencies, but not tests, documents or line endings", () => {
    const lock = (version: string) => JSON.stringify({ packages: { "node_modules/hono": { version } } });
    const files = { "src/a.ts": "a\n", "package-lock.json": lock("1") };
    const hashWith = (changes: Record<string, string>) =>
      codeHash(Object.entries({ ...files, ...changes }).map(([path, text]) => ({ path, text })));
    for (const path of ["src/a.ts", "src/codec/gen/b.ts", "src/console/a.css", "proto/a.proto", "compile.ts"])
      assert.notEqual(hashWith({ [path]: "b" }), hashWith({}), path);
    assert.notEqual(hashWith({ "package-lock.json": lock("2") }), hashWith({}));
    for (const path of [
      "src/a.test.ts",
      "src/a.ts.orig",
      "src/DESIGN.md",
      "src/a/testing/b.ts",
      "test/a.ts",
      "README.md",
    ])
      assert.equal(hashWith({ [path]: "b" }), hashWith({}), path);
    assert.equal(hashWith({ "src/a.ts": "a\r\n" }), hashWith({}));
  });

  it("are what the documents claim", () => {
    assert.ok(!isPageStale({ guarantees, results: readResults() }), "run npm run prove -- --page");
  });
});
