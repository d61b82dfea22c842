import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { repository } from "../../framework/paths.ts";
import { suites } from "../../framework/suites.ts";
import { type Guarantee, guarantees } from "./guarantees.ts";
import {
  type Result,
  readReport,
  releaseBlockers,
  reportText,
  summaryOf,
  withReport,
  writeReport,
} from "./report.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-report-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const guarantee: Guarantee = {
  title: "Durability",
  statement: "Writes are durable.",
  method: "The disk is pulled.",
  command: "npm run suite -- pull",
  pattern: /^(\d+) pulls/m,
  summary: "$1 pulls",
};
const candidate = {
  commit: "123456789",
  binary: { archive: "default.tar.gz", sha256: "aaaa" },
  jitBinary: { archive: "jit.tar.gz", sha256: "bbbb" },
};
const passed: Result = {
  summary: "12 pulls",
  date: "2026-12-23",
  commit: "987654321",
  failures: 0,
  seconds: 1,
};
const reportWith = (changes: Partial<Result> = {}) => ({
  candidate,
  results: { [guarantee.command]: { ...passed, ...changes } },
});

describe("the report of the proof", () => {
  it("has figures only for a complete run", () => {
    assert.equal(summaryOf(guarantee, "x\n12000 pulls\n"), "12,000 pulls");
    assert.equal(summaryOf(guarantee, "12000 pulls\n1 skipped\n"), null);
    assert.equal(summaryOf(guarantee, "12000 pulls\n 1 skip\n"), null);
    assert.equal(summaryOf(guarantee, "nothing\n"), null);
  });

  it("allows a release of only the binaries that it has tested", () => {
    writeReport(dir, reportWith(), [guarantee]);
    assert.deepEqual(releaseBlockers(readReport(dir, candidate), [guarantee]), []);

    for (const field of ["binary", "jitBinary"] as const) {
      const other = { ...candidate, [field]: { ...candidate[field], sha256: "cccc" } };
      assert.match(releaseBlockers(readReport(dir, other), [guarantee]).join(), /Durability: no result/);
    }
  });

  it("blocks a release if a command has changed or has failed", () => {
    const changed = { ...guarantee, command: "npm run suite -- push" };
    assert.match(releaseBlockers(reportWith(), [changed]).join(), /Durability: no result/);
    assert.match(releaseBlockers(reportWith({ summary: null }), [guarantee]).join(), /Durability: failed/);
  });

  it("shows the checksums, and whether a row has tested the binary or the source", () => {
    assert.match(
      reportText(reportWith(), [guarantee]),
      /`aaaa`.*`bbbb`.*\| 12 pulls \| Binary, 2026-12-23 \|/s,
    );
    assert.match(reportText(reportWith(), [{ ...guarantee, subject: "source" }]), /\| Source of 987654321, /);
    assert.match(reportText({ candidate, results: {} }, [guarantee]), /Not verified/);
  });

  it("shows every failure, also after a later pass", () => {
    assert.match(reportText(reportWith({ summary: null, failures: 1 }), [guarantee]), /\| \*\*Failed\*\*/);
    assert.match(reportText(reportWith({ failures: 1 }), [guarantee]), /12 pulls; \*\*failed runs: 1/);
  });

  it("replaces one section of the reliability page", () => {
    const page = readFileSync(join(repository, "docs/reference/reliability.md"), "utf8").replaceAll(
      "\r\n",
      "\n",
    );
    const changed = withReport(page, "New results.\n");

    assert.deepEqual(changed.match(/^#+ .*/gm), page.match(/^#+ .*/gm));
    assert.match(changed, /candidate\n\nNew results\.\n\n## /);
  });
});

describe("the guarantees", () => {
  it("have a command of their own", () => {
    assert.equal(new Set(guarantees.map(({ command }) => command)).size, guarantees.length);
  });

  it("claim to test a binary exactly if their suite takes one", () => {
    for (const { title, command, subject } of guarantees) {
      const script = suites.get(/npm run suite -- (\S+)/.exec(command)?.[1] ?? "");
      const takesBinary =
        script !== undefined && /setUpSuite\(|serverBinary\(/.test(readFileSync(script, "utf8"));
      assert.equal(subject !== "source", takesBinary, title);
    }
  });
});
