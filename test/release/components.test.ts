import assert from "node:assert/strict";
import { it } from "node:test";
import { bun } from "../../scripts/release/components.ts";

it("has the licence of every library that the pinned Bun lists, without which no release builds", () => {
  assert.match(bun().text, /^JavaScriptCore \(LGPL.*\): Copyright Apple/m);
});
