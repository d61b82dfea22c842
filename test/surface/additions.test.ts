/**
 * Makes every change of etclite's surface visible in a review. WRITE_TABLES=1 regenerates
 * docs/internals/additions.md.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { repository } from "../framework/paths.ts";
import { additions } from "./additions.ts";

const page = join(repository, "docs/internals/additions.md");
const marker = "<!-- Generated. Update with: WRITE_TABLES=1 npx bun test ./test/surface -->\n";

function sectionOf([title, items]: [string, readonly string[]]): string {
  const lines = items.toSorted().map((item) => `- \`${item}\`\n`);
  return `\n## ${title} (${items.length})\n\n${lines.join("")}`;
}

it("adds to etcd exactly what docs/internals/additions.md lists", () => {
  const [introduction, listed] = readFileSync(page, "utf8").replaceAll("\r\n", "\n").split(marker);
  const found = Object.entries(additions).map(sectionOf).join("");

  if (process.env["WRITE_TABLES"] === "1") {
    writeFileSync(page, introduction + marker + found);
    return;
  }

  const [now, before] = [found.split("\n"), listed!.split("\n")];
  const isChanged = (line: string) => now.includes(line) !== before.includes(line);
  const changes = [...before, ...now].filter(isChanged).join("\n");

  const advice = 'See "Additions to etcd" in CONTRIBUTING.md, and then run this test with WRITE_TABLES=1.';
  assert.equal(found, listed, `These lines differ:\n${changes}\n${advice}`);
});
