import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { describe, it } from "node:test";
import { signAdHoc } from "../../scripts/sign-ad-hoc.ts";

const codeBytes = 10_000;

/** A Mach-O file with two segments, and a stale signature of 16 bytes. */
function executable(): Buffer {
  const file = Buffer.alloc(codeBytes + 16, "code").fill(0, 0, 192);
  const fields = { 0: 0xfeedfacf, 16: 3, 32: 0x19, 36: 72, 80: 8192, 104: 0x19, 108: 72, 144: 8192 };
  const signature = { 176: 0x1d, 180: 16, 184: codeBytes, 188: 16 };
  for (const [at, value] of Object.entries({ ...fields, ...signature }))
    file.writeUInt32LE(value, Number(at));
  file.write("__TEXT", 40);
  file.write("__LINKEDIT", 112);
  return file;
}

describe("an ad hoc signature", () => {
  it("covers every page of the file, including the updated load commands", () => {
    const file = signAdHoc(executable());
    assert.equal(codeBytes + file.readUInt32LE(188), file.length);
    assert.equal(8192 + file.readUInt32LE(152), file.length);
    const directory = file.subarray(codeBytes + file.readUInt32BE(codeBytes + 16));
    assert.deepEqual([directory.readUInt32BE(28), directory.readUInt32BE(32)], [3, codeBytes]);
    const code = file.subarray(0, codeBytes);
    const hashes = [0, 4096, 8192].map((at) =>
      createHash("sha256")
        .update(code.subarray(at, at + 4096))
        .digest(),
    );
    assert.deepEqual(directory.subarray(directory.readUInt32BE(16)), Buffer.concat(hashes));
  });

  it("is rejected if it would drop data after the old signature", () => {
    assert.throws(() => signAdHoc(Buffer.concat([executable(), Buffer.of(1)])), /does not end with/);
  });
});
