import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { withHeadline } from "../../bench/headline.ts";
import { repository } from "../framework/paths.ts";

const read = (path: string) => readFileSync(join(repository, path), "utf8").replaceAll("\r\n", "\n");

it("has the figures of the recorded benchmarks in the README", () => {
  const readme = read("README.md");
  const expected = withHeadline(readme, JSON.parse(read("bench/recorded.json")));
  assert.ok(readme === expected, "run bun bench/publish.ts");
});
