import assert from "node:assert/strict";
import { it } from "node:test";
import { covers, rangesIn } from "./store.ts";

const readable = (prefix: string, ...ranges: [string, string][]) => {
  const permissions = ranges.map(([key, rangeEnd]) => ({ key, rangeEnd, mayRead: true, mayWrite: false }));
  assert.deepEqual(rangesIn(prefix, permissions, "mayWrite"), []);
  return rangesIn(prefix, permissions, "mayRead");
};

it("clips permissions to a prefix, and merges those that overlap", () => {
  assert.deepEqual(
    readable("b", ["bx", "\0"], ["a", "bc"], ["bb", "bd"], ["bk", ""], ["c", "d"], ["by", "bz"]),
    [
      { key: "b", rangeEnd: "bd" },
      { key: "bk", rangeEnd: "bk\0" },
      { key: "bx", rangeEnd: "c" },
    ],
  );
  assert.deepEqual(readable("", ["m", "\0"], ["x", "y"], ["a", "m"]), [{ key: "a", rangeEnd: "\0" }]);
});

it("finds whether permissions cover a prefix", () => {
  assert.equal(covers(readable("b", ["a", "bm"], ["bm", "d"]), "b"), true);
  assert.equal(covers(readable("b", ["a", "bm"], ["bn", "d"]), "b"), false);
  assert.equal(covers(readable("", ["\0", "\0"]), ""), true);
  assert.equal(covers(readable("b"), "b"), false);
});
