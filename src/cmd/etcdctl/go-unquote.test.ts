import assert from "node:assert/strict";
import { it } from "node:test";
import { goQuote } from "../../lib/go-quote.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { splitLine, takeQuoted } from "./go-unquote.ts";

it("reads back what goQuote writes (seed 1)", () => {
  const random = new Prng(1);
  const parts = ["a", " ", '"', "'", "\\", "\n", "\0", "é", "😀", "\u2028", "x".repeat(5000)];
  for (let trial = 0; trial < 300; trial++) {
    const text = Array.from({ length: random.below(12) }, () => random.pick(parts)).join("");
    assert.deepEqual(splitLine(`put key ${goQuote(text)} --prev-kv`), ["put", "key", text, "--prev-kv"]);
  }
});

it("rejects a malformed escape after other text", () => {
  for (const literal of ['"text\\q"', '"text\\x4"', '"text\\400"', '"text\\ud800"', '"text']) {
    assert.equal(takeQuoted(literal), undefined, literal);
  }
});

it("splits only at ASCII white space, as etcdctl does", () => {
  for (const space of ["\u00a0", "\u3000", "\u2028", "\ufeff", "\v"]) {
    assert.deepEqual(splitLine(`del\ta${space}b ${space}`), ["del", `a${space}b`, space]);
  }
});

it("rejects a backslash before a line separator in quotes", () => {
  assert.throws(() => splitLine('del "a\\\u2028 b"'), /bad quoted string/);
});
