import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { repository } from "../../framework/paths.ts";
import { applyEdit } from "./etcd-module.ts";
import { runEtcdSuite } from "./etcd-suite.ts";
import { expectations } from "./expectations.ts";
import { compareResults, type Expectation } from "./verdicts.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-conformance-"));
after(() => rmSync(dir, { recursive: true, force: true }));

/** Returns Go's output for results such as "PASS: TestA". */
const outputOf = (...results: string[]): string =>
  results.map((result) => `--- ${result} (0.01s)\n`).join("");

const listed = (outcome: Expectation["outcome"], path = "TestA"): Expectation => ({
  outcome,
  tests: [path],
  reason: "a reason",
});

const surprisesOf = (output: string, ...list: Expectation[]) =>
  compareResults("TestA", output, list).surprises;

describe("the verdict on one of etcd's tests", () => {
  it("requires an unlisted test to pass", () => {
    assert.deepEqual(surprisesOf(outputOf("PASS: TestA"), listed("fail", "TestAB")), []);
    assert.deepEqual(surprisesOf(outputOf("FAIL: TestA")), ["TestA: unexpected fail"]);
    assert.deepEqual(surprisesOf(outputOf("SKIP: TestA")), ["TestA: unexpected skip"]);
  });

  it("counts a crash as a failure", () => {
    assert.deepEqual(surprisesOf("panic: test timed out"), ["TestA: unexpected fail"]);
  });

  it("requires the listed outcome", () => {
    assert.deepEqual(surprisesOf(outputOf("FAIL: TestA"), listed("fail")), []);
    assert.deepEqual(surprisesOf(outputOf("PASS: TestA"), listed("fail")), ["TestA: unexpected pass"]);
    assert.deepEqual(surprisesOf(outputOf("PASS: TestA"), listed("skip")), ["TestA: unexpected pass"]);
    assert.deepEqual(surprisesOf(outputOf("SKIP: TestA"), listed("pass or skip")), []);
    assert.deepEqual(surprisesOf(outputOf("FAIL: TestA"), listed("pass or skip")), [
      "TestA: unexpected fail",
    ]);
  });

  it("rejects a listed failure that has another cause", () => {
    const expectation = { ...listed("fail"), message: "chunk count" };
    assert.deepEqual(surprisesOf(`chunk count\n${outputOf("FAIL: TestA")}`, expectation), []);
    assert.deepEqual(surprisesOf(`no leader\n${outputOf("FAIL: TestA")}`, expectation), [
      'TestA: failed without the message "chunk count"',
    ]);
  });

  it("checks each subtest", () => {
    const output = outputOf("FAIL: TestA", "FAIL: TestA/x", "PASS: TestA/y", "SKIP: TestA/z");
    assert.deepEqual(surprisesOf(output, listed("fail", "TestA/x")), []);
    assert.deepEqual(surprisesOf(output, listed("fail")), ["TestA/y: unexpected pass"]);
    assert.deepEqual(surprisesOf(output, listed("fail", "TestA/z")), [
      "TestA/x: unexpected fail",
      "TestA/z: is listed as a failure, but was skipped",
    ]);
    assert.deepEqual(surprisesOf(output, listed("fail", "TestA/x"), listed("fail", "TestA/gone")), [
      "TestA/gone: is listed, but did not run",
    ]);
  });

  it("notices a test that fails after its subtests have passed", () => {
    assert.deepEqual(surprisesOf(outputOf("FAIL: TestA", "PASS: TestA/x")), ["TestA: unexpected fail"]);
  });
});

describe("a run of one of etcd's suites", () => {
  /**
   * Runs a suite with one test, whose successive runs have the given labels. Returns the first word of each
   * line.
   */
  async function linesOf(labels: string[], rerunsAlone: boolean, ...list: Expectation[]): Promise<string[]> {
    const lines: string[] = [];
    const report = {
      pass: () => lines.push("PASS"),
      fail: () => lines.push("FAIL"),
      skipped: () => lines.push("SKIP"),
    };
    const print = (line: string) => lines.push(line.split(" ")[0]!);
    const tests = [{ name: "TestA", run: async () => outputOf(`${labels.shift()}: TestA`) }];

    const suite = { name: "summary", tests, expectations: list, concurrency: 2, rerunsAlone };
    const only = /./;
    await runEtcdSuite(suite, { dir, report, only, print });
    assert.deepEqual(labels, []);
    return lines.filter((word) => word !== "summary:");
  }

  it("announces a second run, and makes no third", async () => {
    assert.deepEqual(await linesOf(["FAIL", "PASS"], true), ["RERUN", "PASS"]);
    assert.deepEqual(await linesOf(["FAIL", "FAIL"], true), ["RERUN", "FAIL"]);
  });

  it("makes no second run unless the suite allows it", async () => {
    assert.deepEqual(await linesOf(["FAIL"], false), ["FAIL"]);
  });

  it("makes no second run of a listed test that has passed", async () => {
    assert.deepEqual(await linesOf(["PASS"], true, listed("fail")), ["FAIL"]);
  });

  it("does not run an omitted test", async () => {
    assert.deepEqual(await linesOf([], true, listed("omit")), ["SKIP"]);
  });

  it("fails if a listed test does not exist", async () => {
    assert.deepEqual(await linesOf(["PASS"], true, listed("omit", "TestGone")), ["FAIL", "PASS"]);
  });
});

describe("the expectations", () => {
  it("cite only rows and sentences that differences.md has", () => {
    const page = readFileSync(join(repository, "docs", "reference", "differences.md"), "utf8");
    const lineStarts = (text: string) => [`\n| ${text} |`, `\n- ${text}`, `\n${text}`];
    const missing = Object.values(expectations)
      .flat()
      .flatMap((expectation) => ("difference" in expectation ? [expectation.difference] : []))
      .filter((text) => !lineStarts(text).some((start) => page.includes(start)));
    assert.deepEqual(missing, []);
  });

  it("list no test twice", () => {
    for (const list of Object.values(expectations)) {
      const paths = list.flatMap(({ tests }) => tests);
      assert.deepEqual(paths, [...new Set(paths)]);
    }
  });
});

describe("an edit of etcd's tests", () => {
  it("applies only with the expected number of matches", () => {
    const file = join(dir, "a.go");
    writeFileSync(file, "old old");
    const edit = { purpose: "rename", path: ".", find: /old/g, replacement: "new" };

    assert.throws(() => applyEdit(dir, { ...edit, count: 1 }), /cannot rename: .* has 2 matches/);
    applyEdit(dir, { ...edit, count: 2 });
    assert.equal(readFileSync(file, "utf8"), "new new");
    assert.throws(() => applyEdit(dir, { ...edit, count: 2 }), /has 0 matches/);
  });
});
