import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { type KeyPermission, PermissionType } from "../../codec/auth-row.ts";
import { fromBinaryKey, toBinaryKey } from "../../lib/binary-key.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { PermissionTree } from "./permission-tree.ts";
import { isValidRange } from "./roles.ts";
import { randomRanges } from "./testing/random-ranges.ts";

const bytes = (text: string) => fromBinaryKey(text);
const permission = (key: string, rangeEnd = "", type: number = PermissionType.readWrite): KeyPermission => ({
  type,
  key: bytes(key),
  rangeEnd: bytes(rangeEnd),
});

/**
 * The tests use all keys of up to three letters from this alphabet, which is enough to distinguish ranges
 * over it.
 */
const letters = ["\0", "a", "b", "c"];
const shortKeys = ["", ...letters, ...letters.flatMap((a) => letters.map((b) => a + b))];
const keys = [
  ...shortKeys,
  ...shortKeys.flatMap((randomKey) => letters.map((letter) => randomKey + letter)),
].filter((key) => key !== "");

const inRange = (key: string, from: string, end: string) =>
  end === "" ? key === from : key >= from && (end === "\0" || key < end);

/** Whether a single read permission contains the range. */
function isCoveredBySingle(permissions: KeyPermission[], from: string, end: string): boolean {
  return permissions.some(({ type, key, rangeEnd }) => {
    if (type === PermissionType.write) return false;
    const [first, last] = [toBinaryKey(key), toBinaryKey(rangeEnd)];
    if (end === "") return inRange(from, first, last);
    if (last === "") return false;
    return first <= from && (last === "\0" || end <= last);
  });
}

/** Builds a tree of random permissions, and checks its result for 30 random ranges. */
function checkRandomTree(random: Prng, seed: number): void {
  const permissions = Array.from({ length: random.below(5) }, () =>
    permission(random.pick(shortKeys.slice(1)), random.pick(shortKeys), random.below(3)),
  ).filter(isValidRange);
  const tree = new PermissionTree(permissions, "read");
  const allowed = (key: string) =>
    permissions.some(
      ({ type, key: from, rangeEnd }) =>
        type !== PermissionType.write && inRange(key, toBinaryKey(from), toBinaryKey(rangeEnd)),
    );

  for (let query = 0; query < 30; query++) {
    const [from, end] = [random.pick(shortKeys.slice(1)), random.pick(shortKeys)];
    const keysInRange = keys.filter((key) => inRange(key, from, end));
    if (keysInRange.length === 0) continue;

    const covered = tree.covers(bytes(from), bytes(end));
    const context = `seed ${seed}: [${JSON.stringify(from)}, ${JSON.stringify(end)}) of ${JSON.stringify(
      permissions.map(({ type, key, rangeEnd }) => [type, toBinaryKey(key), toBinaryKey(rangeEnd)]),
    )}`;
    // A covered range must contain only allowed keys. The converse may fail for keys outside the
    // alphabet, so it is checked for single permissions only.
    if (covered) assert.ok(keysInRange.every(allowed), context);
    else if (end !== "\0" && keysInRange.every(allowed))
      assert.ok(!isCoveredBySingle(permissions, from, end), context);
  }
}

describe("PermissionTree", () => {
  it("covers exactly the union of the permissions", () => {
    const seed = 7;
    const random = new Prng(seed);
    for (let round = 0; round < 300; round++) checkRandomTree(random, seed);
  });

  it("matches etcd, including for reversed ranges in requests and permissions", () => {
    // etcd 3.7.4's results for the same queries: one line per user, four results per hexadecimal digit.
    const results = readFileSync(new URL("./testdata/etcd-3.7.4-ranges.txt", import.meta.url), "utf8");
    const seed = 11;
    const random = new Prng(seed);
    for (const [user, line] of results.trim().split("\n").entries()) {
      const { permissions, queries } = randomRanges(random, line.length * 4);
      const tree = new PermissionTree(permissions, "read");
      const bits = queries.map(([key, rangeEnd]) => (tree.covers(key, rangeEnd) ? "1" : "0")).join("");
      const digits = bits.replace(/..../g, (four) => Number.parseInt(four, 2).toString(16));
      assert.equal(digits, line, `seed ${seed}, user ${user}`);
    }
  });

  it("merges adjacent ranges", () => {
    const tree = new PermissionTree([permission("b", "c"), permission("a", "b"), permission("c")], "write");
    assert.equal(tree.covers(bytes("a"), bytes("c")), true);
    assert.equal(tree.covers(bytes("a"), bytes("c\0")), true);
    assert.equal(tree.covers(bytes("a"), bytes("ca")), false);
    assert.equal(tree.covers(bytes("c"), bytes("")), true);
  });

  it("distinguishes a single key from an open-ended range", () => {
    const one = new PermissionTree([permission("k")], "read");
    assert.equal(one.covers(bytes("k"), bytes("")), true);
    assert.equal(one.covers(bytes("k"), bytes("\0")), false);
    assert.equal(one.covers(bytes("k"), bytes("l")), false);
    const all = new PermissionTree([permission("\0", "\0")], "read");
    assert.equal(all.covers(bytes("k"), bytes("\0")), true);
    assert.equal(all.covers(bytes("\0"), bytes("\0")), true);
  });

  it("keeps read and write permissions separate", () => {
    const permissions = [
      permission("r", "s", PermissionType.read),
      permission("w", "x", PermissionType.write),
    ];
    assert.equal(new PermissionTree(permissions, "read").covers(bytes("r"), bytes("")), true);
    assert.equal(new PermissionTree(permissions, "write").covers(bytes("r"), bytes("")), false);
    assert.equal(new PermissionTree(permissions, "write").covers(bytes("w"), bytes("wa")), true);
    assert.equal(new PermissionTree([permission("a", "b", 9)], "read").covers(bytes("a"), bytes("")), false);
  });

  it("rejects permissions with an empty key or range", () => {
    assert.equal(isValidRange(permission("", "")), false);
    assert.equal(isValidRange(permission("b", "a")), false);
    assert.equal(isValidRange(permission("b", "b")), false);
    assert.equal(isValidRange(permission("b", "\0")), true);
    assert.equal(isValidRange(permission("b", "")), true);
  });
});
