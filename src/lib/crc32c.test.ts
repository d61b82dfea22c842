import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { combineCrc32c, crc32c, crc32cOfView } from "./crc32c.ts";
import { createFold } from "./crc32c-fold.ts";

/** Bit-by-bit reference implementation. */
function bitwise(bytes: Uint8Array): number {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  }
  return ~crc >>> 0;
}

const ascii = (text: string) => new TextEncoder().encode(text);

/** Deterministic pseudorandom bytes. */
function pattern(length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, i) => (Math.imul(i + 1, 0x9e3779b1) >>> 11) & 255);
}

describe("crc32c", () => {
  it("matches the published test vectors", () => {
    assert.equal(crc32c(ascii("")), 0);
    assert.equal(crc32c(ascii("123456789")), 0xe3069283); // the usual check value
    // RFC 3720, appendix B.4
    assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa);
    assert.equal(crc32c(new Uint8Array(32).fill(0xff)), 0x62a8ab43);
    assert.equal(crc32c(Uint8Array.from({ length: 32 }, (_, i) => i)), 0x46dd794e);
    assert.equal(crc32c(Uint8Array.from({ length: 32 }, (_, i) => 31 - i)), 0x113fdb5c);
    assert.equal(crc32c(ascii("The quick brown fox jumps over the lazy dog")), 0x22620404);
  });

  it("matches the reference at every length and alignment around a step", () => {
    const bytes = pattern(200);
    for (let start = 0; start < 20; start++) {
      for (let end = start; end < 120; end++) {
        const part = bytes.subarray(start, end);
        assert.equal(crc32c(part), bitwise(part), `${start}..${end}`);
      }
    }
  });

  it("can be computed incrementally", () => {
    const bytes = pattern(100);
    const view = new DataView(bytes.buffer);
    const whole = crc32c(bytes);
    for (let cut = 0; cut <= bytes.length; cut++) {
      assert.equal(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut))), whole);
      assert.equal(crc32cOfView(view, cut, 100, crc32cOfView(view, 0, cut)), whole);
    }
  });

  it("matches the reference on long inputs, which are folded first", () => {
    assert.notEqual(createFold(), undefined);
    // Enough input for the folding kernel to be compiled.
    crc32c(new Uint8Array(16 * 1024 * 1024));
    const bytes = pattern(80_000);
    for (const length of [6143, 6144, 6145, 24_575, 24_576, 24_577, 24_591, 24_592, 49_152, 79_990]) {
      for (const start of [0, 5]) {
        const previous = crc32c(bytes.subarray(0, start));
        const end = start + length;
        assert.equal(
          crc32c(bytes.subarray(start, end), previous),
          bitwise(bytes.subarray(0, end)),
          `${start}..${end}`,
        );
      }
    }
  });

  it("combines the checksums of two inputs", () => {
    const bytes = pattern(70_000);
    for (const cut of [0, 1, 4464, 4465, 69_999, 70_000]) {
      const [first, second] = [bytes.subarray(0, cut), bytes.subarray(cut)];
      assert.equal(
        combineCrc32c(crc32c(first), crc32c(second), second.length),
        bitwise(bytes),
        `cut at ${cut}`,
      );
    }
  });

  it("detects every single-bit flip", () => {
    const bytes = pattern(64);
    const whole = crc32c(bytes);
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      bytes[bit >> 3] = bytes[bit >> 3]! ^ (1 << (bit & 7));
      assert.notEqual(crc32c(bytes), whole);
      bytes[bit >> 3] = bytes[bit >> 3]! ^ (1 << (bit & 7));
    }
  });
});
