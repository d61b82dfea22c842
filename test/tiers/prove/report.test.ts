import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Variant } from "../variants.ts";
import {
  durationsText,
  type Result,
  readReport,
  releaseBlockers,
  reportText,
  writeReport,
} from "./report.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-report-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const variant: Variant = {
  suite: "pull",
  tier: "robustness",
  name: "pull --rounds 12",
  args: "--rounds 12",
  nightlyArgs: "",
  subject: "binary",
};
const candidate = {
  commit: "123456789",
  binary: { archive: "default.tar.gz", sha256: "aaaa" },
  jitBinary: { archive: "jit.tar.gz", sha256: "bbbb" },
};
const passed: Result = { status: 0, date: "2026-12-23", commit: "987654321", failures: 0, seconds: 1 };
const reportWith = (changes: Partial<Result> = {}) => ({
  candidate,
  results: { [variant.name]: { ...passed, ...changes } },
  phaseSeconds: { shared: 61 },
});

describe("the report of the proof", () => {
  it("allows a release of only the binaries that it has tested", () => {
    writeReport(dir, reportWith(), [variant]);
    assert.deepEqual(releaseBlockers(readReport(dir, candidate), [variant]), []);

    for (const field of ["binary", "jitBinary"] as const) {
      const other = { ...candidate, [field]: { ...candidate[field], sha256: "cccc" } };
      assert.match(releaseBlockers(readReport(dir, other), [variant]).join(), /12: no result/);
    }
  });

  it("blocks a release if a variant has changed or has failed", () => {
    const changed = { ...variant, name: "pull --rounds 13" };
    assert.match(releaseBlockers(reportWith(), [changed]).join(), /13: no result/);
    assert.match(releaseBlockers(reportWith({ status: 1 }), [variant]).join(), /12: failed/);
    assert.match(releaseBlockers(reportWith({ status: -1 }), [variant]).join(), /12: failed/);
  });

  it("shows the checksums, and whether a row has tested the binary or the source", () => {
    assert.match(
      reportText(reportWith(), [variant]),
      /`aaaa`.*`bbbb`.*\| binary \| Passed \| 2026-12-23, 1 s.*2 minutes/s,
    );
    assert.match(
      reportText(reportWith(), [{ ...variant, subject: "source" }]),
      /\| source \| .* 987654321 \|/,
    );
    assert.match(reportText({ candidate, results: {}, phaseSeconds: {} }, [variant]), /Not verified/);
  });

  it("shows the time of each phase, and the ten slowest variants", () => {
    const shared = Array.from({ length: 11 }, (_, at) => ({ ...variant, name: `pull ${at + 1}` }));
    const results = Object.fromEntries(
      shared.map(({ name }, at) => [name, { ...passed, seconds: 60 * (at + 1) }]),
    );
    results["first"] = { ...passed, seconds: 630 };
    const variants: Variant[] = [...shared, variant, { ...variant, name: "first", schedule: "exclusive" }];

    const text = durationsText(
      { candidate, results, phaseSeconds: { exclusive: 630, shared: 1_200 } },
      variants,
    );
    assert.match(text, /ran for 31 minutes/);
    assert.match(text, /^\| exclusive \| 1 \| 10.5 min \| 10.5 min \|$/m);
    assert.match(text, /^\| shared \| 11 \| 20.0 min \| 66.0 min \|$/m);
    assert.deepEqual(text.match(/(?<=`)[\w ]+(?=`)/g), [
      "pull 11",
      "first",
      ...[10, 9, 8, 7, 6, 5, 4, 3].map((number) => `pull ${number}`),
    ]);
  });

  it("shows the checks that a suite has skipped", () => {
    const counts = { passed: 3, failed: 0, skipped: 2 };
    assert.match(reportText(reportWith({ counts }), [variant]), /\| Passed checks: 3; skipped: 2 \|/);
  });

  it("shows every failure, also after a later pass", () => {
    assert.match(reportText(reportWith({ status: 1, failures: 1 }), [variant]), /\| \*\*Failed\*\*/);
    assert.match(reportText(reportWith({ failures: 1 }), [variant]), /Passed; \*\*failed runs: 1/);
  });
});
