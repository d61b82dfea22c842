import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../framework/paths.ts";
import { type FuzzResult, recordedResult, tableOf } from "./page.ts";
import { isOver } from "./progress.ts";
import { targetDescriptions } from "./targets.ts";

const result: FuzzResult = {
  progress: { executions: 12_345, seconds: 1809, lastNewSeconds: 1509, slowestMs: 12, memoryMiB: 1024 },
  date: "2026-12-23",
  commit: "1234567",
};

describe("the fuzzing table", () => {
  it("round-trips a target's result, rounded to minutes", () => {
    const table = tableOf({ a: "a file", b: "frames" }, new Map([["a", result]]));
    const progress = { ...result.progress, seconds: 1800, lastNewSeconds: 1500 };
    assert.deepEqual(recordedResult(table, "a"), { ...result, progress });
    assert.ok(isOver(progress, { seconds: 1800, quietSeconds: 300 }));
    assert.equal(recordedResult(table, "b"), undefined);
  });

  it("is in test/fuzz/RESULTS.md, with all targets", () => {
    const document = readFileSync(join(repository, "test/fuzz/RESULTS.md"), "utf8");
    for (const [target, about] of Object.entries(targetDescriptions))
      assert.ok(document.includes(`| \`${target}\` | ${about} | `), target);
  });
});
