import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeUtf8 } from "../../../../lib/utf8.ts";
import { FactSums, type Sign } from "./fact-sums.ts";

type Fact = readonly [key: string, kind: number, ...fields: number[]];

function select(sums: FactSums, key: string): void {
  sums.selectKey(encodeUtf8(`<${key}>`), 1, 1 + key.length);
}

function sumsOf(added: readonly Fact[], subtracted: readonly Fact[]): FactSums {
  const sums = new FactSums();
  const add = (sign: Sign, [key, kind, ...fields]: Fact) => {
    select(sums, key);
    sums.start(kind);
    for (const field of fields) sums.mix(field);
    sums.add(sign);
  };
  for (const fact of added) add(1, fact);
  for (const fact of subtracted) add(-1, fact);
  return sums;
}

it("balances equal facts in any order", () => {
  const facts = Array.from({ length: 100 }, (_, n): Fact => [`key ${n % 7}`, n % 3, n, 2 ** 40 + n]);
  assert.ok(sumsOf(facts, facts.toReversed()).isBalanced);
});

it("does not balance facts that differ in any part", () => {
  const others: readonly Fact[] = [
    ["bbcde", 1, 2, 3],
    ["abcdf", 1, 2, 3],
    ["abcd\0e", 1, 2, 3],
    ["abcde", 2, 2, 3],
    ["abcde", 1, 3, 2],
    ["abcde", 1, 2, 3 + 2 ** 32],
  ];
  for (const other of others) assert.ok(!sumsOf([["abcde", 1, 2, 3]], [other]).isBalanced, String(other));
});

it("does not balance two facts that have exchanged a field, as a linear hash could", () => {
  const factOf = (first: number, second: number): Fact => ["key", 1, first, second];
  for (let bit = 0; bit < 53; bit++) {
    const sums = sumsOf([factOf(0, 0), factOf(1, 2 ** bit)], [factOf(0, 2 ** bit), factOf(1, 0)]);
    assert.ok(!sums.isBalanced, `bit ${bit}`);
  }
});

it("attributes a mismatch to its key, and to few others", () => {
  const sums = sumsOf([["key 0", 1]], []);
  const suspects = Array.from({ length: 1000 }, (_, n) => `key ${n}`).filter((key) => {
    select(sums, key);
    return !sums.isKeyBalanced;
  });
  assert.equal(suspects[0], "key 0");
  assert.ok(suspects.length < 5, suspects.join());
});
