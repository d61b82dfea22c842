import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { isSameRange, parseRange, rangeText } from "./permission-text.ts";

describe("the range of a permission", () => {
  it("is the same prefix with and without the final star", () => {
    assert.deepEqual(parseRange("x/*", true), parseRange("x/", true));
    assert.equal(rangeText(parseRange("*", true)), "all keys");
  });

  it("is read back from its text, and shares that text with no other range", () => {
    const keys = ["x", "x/", "x\\x2a", "x\\x2a\\x2a", "x*y", "x\\\\", "\\x2a"];
    const texts = new Set();
    for (const isPrefix of [true, false]) {
      for (const key of keys) {
        const range = parseRange(key, isPrefix);
        texts.add(rangeText(range));
        assert.ok(isSameRange(parseRange(rangeText(range), isPrefix), range), key);
      }
    }
    assert.equal(texts.size, 2 * keys.length);
  });
});
