import assert from "node:assert/strict";
import { it } from "node:test";
import { toBytes } from "./text.ts";

it("toBytes encodes short and long text as TextEncoder does", () => {
  for (const length of [0, 1, 63, 64, 65]) {
    for (const end of ["", "\0", "\x7f", "\x80", "\u0100", "\ud800", "\u{1f600}"]) {
      const text = "a".repeat(length) + end;
      assert.deepEqual(toBytes(text), new TextEncoder().encode(text));
    }
  }
});
