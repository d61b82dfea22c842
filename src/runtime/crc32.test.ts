import assert from "node:assert/strict";
import { it } from "node:test";
import { crc32 as zlibCrc32 } from "node:zlib";
import { crc32 } from "./crc32.ts";

it("crc32 equals zlib's, with which existing databases were written", () => {
  assert.equal(crc32("123456789"), 0xcbf43926);
  const bytes = Uint8Array.from({ length: 10_000 }, (_, at) => at * 7);
  for (const data of ["k\u00e9y\0\u{1f511}", bytes, bytes.subarray(3, 20)]) {
    for (const previous of [0, 1, 0x8000_0001, 0xffff_ffff]) {
      assert.equal(crc32(data, previous), zlibCrc32(data, previous));
    }
  }
});
