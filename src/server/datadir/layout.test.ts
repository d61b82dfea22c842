import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { it } from "node:test";
import { kindOf, layout, names, stagingNames } from "./layout.ts";

it("the design lists every name, with its kind", () => {
  const page = readFileSync(new URL("DESIGN.md", import.meta.url), "utf8");
  for (const name of Object.values({ ...names, ...stagingNames }))
    assert.ok(page.includes(`\`${name}\``), name);
  const rows = page.split("\n").map((line) => line.split(" | "));
  for (const [name, , kind] of Object.values(layout))
    assert.equal(rows.find(([entries]) => entries!.includes(`\`${name}\``))?.[1]?.toLowerCase(), kind, name);
});

it("a renamed entry, or one in another directory, is foreign", () => {
  const parents = { stores: "stores", log: "wal" };
  for (const name of Object.values(names)) assert.equal(kindOf(parents, "stores", `${name}.old`), "foreign");
  assert.equal(kindOf(parents, "wal", names.snapshots), "foreign");
});
