/** Every test belongs to a tier, and the fast tier leaves out no part of the product. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname, join, relative } from "node:path";
import { describe, it } from "node:test";
import { repository } from "../framework/paths.ts";
import { suites } from "../framework/suites.ts";
import { testFiles } from "../tiers/files.ts";
import { allVariants, takesBinary, tierVariants } from "../tiers/variants.ts";
import { directories } from "./layers.ts";
import { allSources } from "./sources.ts";

const paths = allSources().map(({ path }) => path);

describe("the tiers", () => {
  it("contain every test file", () => {
    const found = paths.filter((path) => path.endsWith(".test.ts"));
    assert.deepEqual(new Set(testFiles()), new Set(found));
  });

  it("have a fast test in every top-level directory of src", () => {
    const fast = testFiles("fast");
    const untested = directories.filter((dir) => !fast.some((file) => file.startsWith(`src/${dir}/`)));
    assert.deepEqual(untested, []);
  });

  it("contain every suite", () => {
    assert.deepEqual(new Set(tierVariants().map(({ suite }) => suite)), new Set(suites.keys()));
  });

  it("read every list of variants", () => {
    const suiteDirs = [...suites.values()].map((entry) => relative(repository, dirname(entry)));
    const lists = paths.filter((path) => path.endsWith("/variants.json"));
    const unread = lists.filter((path) => !suiteDirs.includes(join(dirname(path))));
    assert.deepEqual(unread, []);
  });

  it("give each variant a name of its own", () => {
    const names = allVariants().map(({ name }) => name);
    assert.deepEqual(names, [...new Set(names)]);
  });

  it("claim to test a binary only if the suite takes one, and the source only if it needs none", () => {
    for (const variant of allVariants()) {
      const entry = readFileSync(suites.get(variant.suite)!, "utf8");
      const needsBinary = /setUpSuite\(|suite-environment/.test(entry);
      const acceptsBinary = needsBinary || /serverBinary\(/.test(entry);
      assert.ok(takesBinary(variant) ? acceptsBinary : !needsBinary, variant.name);
    }
  });
});
