import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { pagePath, recoveryPage } from "../../../scripts/recovery-table.ts";

it("the table of recovery decisions matches the code", () => {
  const page = readFileSync(pagePath, "utf8").replaceAll("\r\n", "\n");
  assert.equal(page, recoveryPage(), "run `npx bun scripts/recovery-table.ts`");
});
