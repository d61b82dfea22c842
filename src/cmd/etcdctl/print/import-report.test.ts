import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ImportReport } from "./import-report.ts";

const deletion = (name: string) => ({ action: "delete", kind: "key", name }) as const;

function jsonReport() {
  const written: string[] = [];
  const keys = { changes: [], unchangedCount: 0, sparedCount: 0, leaseEnded: [] };
  const io = { out: (text: string) => written.push(text), err() {} };
  const report = new ImportReport(io, { keys, transactionCount: 2, isDryRun: false, isJson: true });
  return { report, output: () => written.join("") };
}

describe("the report of an import as JSON", () => {
  it("prints each change at once, but is no JSON before its end", () => {
    const { report, output } = jsonReport();
    report.add([deletion("/a"), deletion("/b")]);
    assert.match(output(), /"\/b"/);
    assert.throws(() => JSON.parse(output()));

    report.add([deletion("/c")]);
    report.end();
    const { changes, complete, keys } = JSON.parse(output());
    assert.deepEqual([changes, complete, keys.deleted], [["/a", "/b", "/c"].map(deletion), true, 3]);
  });

  it("is incomplete after a failure of the first step", () => {
    const { report, output } = jsonReport();
    report.endEarly([deletion("/a")]);
    const { changes, complete, uncertain } = JSON.parse(output());
    assert.deepEqual([changes, complete, uncertain], [[], false, [deletion("/a")]]);
  });
});
