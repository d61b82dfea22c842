import assert from "node:assert/strict";
import { it } from "node:test";
import { kindOf, names } from "./layout.ts";

it("a renamed entry, or one in another directory, is foreign", () => {
  const parents = { stores: "stores", log: "wal" };
  for (const name of Object.values(names)) assert.equal(kindOf(parents, "stores", `${name}.old`), "foreign");
  assert.equal(kindOf(parents, "wal", names.snapshots), "foreign");
});
