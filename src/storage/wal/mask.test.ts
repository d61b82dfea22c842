import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { applyMask, chooseMask, hasZeroSector } from "./mask.ts";

/** Builds a frame from a dummy header and `payload`. */
function frameOf(payload: Uint8Array): DataView {
  const bytes = new Uint8Array(32 + payload.length);
  bytes.fill(0xee, 0, 32);
  bytes.set(payload, 32);
  return new DataView(bytes.buffer);
}

/** Returns the minimum number of nonzero words in any sector. */
function minNonZeroWords(view: DataView, position: number): number {
  const counts = new Map<number, number>();
  for (let at = 0; at < view.byteLength; at += 4) {
    const sector = Math.floor((position + at) / 512);
    counts.set(sector, (counts.get(sector) ?? 0) + (view.getInt32(at, true) !== 0 ? 1 : 0));
  }
  return Math.min(...counts.values());
}

describe("chooseMask", () => {
  it("returns 0 if no sector is nearly zero", () => {
    const view = frameOf(new Uint8Array(4096).fill(7));
    assert.equal(chooseMask(view, view.byteLength, 64, 1), 0);
  });

  it("leaves no sector nearly zero, for any offset and payload", () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = new Prng(seed);
      const payload = new Uint8Array(32 * (1 + random.below(200)));
      const words = new Uint32Array(payload.buffer);
      // Long runs of one word: zeros and likely mask candidates.
      for (let at = 0; at < words.length;) {
        const word = random.pick([0, 0, 1, 0x9e3779b1, 0xffffffff, 0x01010101]);
        const end = Math.min(words.length, at + 1 + random.below(300));
        words.fill(word, at, end);
        at = end;
      }
      const view = frameOf(payload);
      const before = new Uint8Array(view.buffer).slice();
      const position = 32 * random.below(100);
      const mask = chooseMask(view, view.byteLength, position, seed);
      applyMask(view, view.byteLength, mask);
      assert.ok(minNonZeroWords(view, position) >= 4, `seed ${seed}`);
      assert.ok(!hasZeroSector(view, 0, view.byteLength, position), `seed ${seed}`);
      applyMask(view, view.byteLength, mask);
      assert.deepEqual(new Uint8Array(view.buffer), before, `seed ${seed}`);
    }
  });

  it("finds a mask even if each sector rules out the next candidate", () => {
    const payload = new Uint8Array(512 * 20);
    const words = new Uint32Array(payload.buffer);
    const seed = 77;
    let mask = 0;
    for (let sector = 0; sector < 20; sector++) {
      words.fill(mask, sector * 128, (sector + 1) * 128);
      mask = (Math.imul(mask, 0x9e3779b1) + (seed | 1)) >>> 0;
    }
    // Offset 480 aligns the payload to a sector, so that each run fills one sector.
    const view = frameOf(payload);
    const chosen = chooseMask(view, view.byteLength, 480, seed);
    applyMask(view, view.byteLength, chosen);
    assert.ok(minNonZeroWords(view, 480) >= 4);
  });
});

describe("hasZeroSector", () => {
  it("aligns sectors to the start of the file", () => {
    const view = new DataView(new Uint8Array(1024).fill(1).buffer);
    assert.equal(hasZeroSector(view, 0, 1024, 0), false);
    new Uint8Array(view.buffer).fill(0, 256, 768);
    assert.equal(hasZeroSector(view, 0, 1024, 0), false);
    assert.equal(hasZeroSector(view, 0, 1024, 256), true);
    assert.equal(hasZeroSector(view, 0, 1024, 768), true);
    // A partial sector at either end also counts.
    assert.equal(hasZeroSector(view, 256, 400, 256 + 512), true);
    assert.equal(hasZeroSector(view, 200, 400, 200), false);
  });
});
