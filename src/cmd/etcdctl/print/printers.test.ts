import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../../../test/framework/random.ts";
import { goQuote } from "../../../lib/go-quote.ts";
import { tryDecodeUtf8 } from "../../../lib/utf8.ts";
import type { CtlIo } from "../io.ts";
import { goQuoteBytes, hexText } from "./go-bytes.ts";
import { goJson, goJsonChunks } from "./go-json.ts";
import { writeChunks } from "./write-chunks.ts";

const hexOf = (byte: number): string => `\\x${byte.toString(16).padStart(2, "0")}`;

/** Go's definition: decode one character at a time, and escape a byte that starts none. */
function quoteSlowly(bytes: Uint8Array): string {
  let quoted = "";
  for (let at = 0; at < bytes.length;) {
    const decode = (length: number) => tryDecodeUtf8(bytes.subarray(at, at + length));
    const length = [1, 2, 3, 4].find((candidate) => decode(candidate) !== undefined);
    quoted += length === undefined ? hexOf(bytes[at]!) : goQuote(decode(length)!).slice(1, -1);
    at += length ?? 1;
  }
  return `"${quoted}"`;
}

describe("the printers' building blocks", () => {
  it("quote characters, and bytes that only resemble one", () => {
    const text = Buffer.from('a"\\\n\x7f\u0080 \u00a0ü\ufeff€\u{e0001}😀');
    assert.equal(goQuoteBytes(text), String.raw`"a\"\\\n\x7f\u0080 \u00a0ü\ufeff€\U000e0001😀"`);

    // Overlong, a surrogate, above U+10FFFF, five bytes, and cut off.
    for (const hex of ["c080", "e08080", "eda080", "f4908080", "f888808080", "e282"]) {
      const bytes = Buffer.from(hex, "hex");
      assert.equal(goQuoteBytes(bytes), `"${[...bytes].map(hexOf).join("")}"`);
    }
  });

  it("quote random bytes as a decoder of single characters does", () => {
    const random = new Random(1);
    const character = () => Buffer.from(String.fromCodePoint(random.below(random.pick([0x100, 0x110000]))));
    for (let round = 0; round < 1000; round++) {
      const parts = Array.from({ length: random.below(10) }, () =>
        random.chance(0.5) ? character() : random.bytes(2),
      );
      const bytes = Buffer.concat(parts);
      assert.equal(goQuoteBytes(bytes), quoteSlowly(bytes));
      assert.equal(hexText(bytes), [...bytes].map(hexOf).join(""));
    }
  });

  it("write JSON as Go does, whole and in pieces", () => {
    const item = { id: 2n ** 64n - 1n, small: -1n, text: "<\u2028", bytes: Buffer.from("abc").subarray(1) };
    const itemText = String.raw`{"id":18446744073709551615,"small":-1,"text":"\u003c\u2028","bytes":"YmM="}`;
    for (const length of [0, 1, 128, 129, 300]) {
      const value = { absent: undefined, none: null, items: Array(length).fill(item) };
      const expected = `{"none":null,"items":[${Array(length).fill(itemText).join()}]}`;
      assert.equal(goJson(value), expected);
      assert.equal([...goJsonChunks(value)].join(""), expected);
    }
  });

  it("write chunks of any size in order", () => {
    const random = new Random(2);
    const chunks = Array.from({ length: 300 }, () => {
      const length = random.below(random.pick([10, 30_000, 100_000]));
      return random.chance(0.5) ? "€".repeat(length) : Buffer.alloc(length, random.below(256));
    });
    const written: Buffer[] = [];
    const out = (data: Uint8Array): void => void written.push(Buffer.from(data));
    writeChunks({ out } as CtlIo, chunks);
    assert.ok(Buffer.concat(written).equals(Buffer.concat(chunks.map((chunk) => Buffer.from(chunk)))));
  });
});
