import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { grpcMessage } from "../testing/raw-client.ts";
import { Deframer } from "./deframer.ts";

/** Appends `all` in chunks of random sizes, and takes the messages at random times. */
function deframeInChunks(deframer: Deframer, all: Buffer, prng: Prng): Uint8Array[] {
  const taken: Uint8Array[] = [];
  for (let at = 0; at < all.length;) {
    const end = Math.min(all.length, at + 1 + prng.below(prng.below(2) === 0 ? 10 : 5_000));
    deframer.append(all, at, end);
    at = end;
    while (prng.below(4) > 0 && deframer.hasMessage) taken.push(deframer.take());
  }
  while (deframer.hasMessage) taken.push(deframer.take());
  return taken;
}

describe("Deframer", () => {
  it("returns the same messages regardless of chunk boundaries, and never overwrites one", () => {
    const seed = randomSeed();
    const prng = new Prng(seed);
    const random = (below: number) => prng.below(below);
    for (let round = 0; round < 100; round++) {
      const messages = Array.from({ length: 1 + random(10) }, () =>
        Buffer.from(Array.from({ length: random(3) === 0 ? random(20_000) : random(20) }, () => random(256))),
      );
      const all = Buffer.concat(messages.map((message) => grpcMessage(message)));
      const deframer = new Deframer();
      const taken = deframeInChunks(deframer, all, prng);
      assert.deepEqual(
        taken.map((bytes) => Buffer.from(bytes)),
        messages,
        `seed ${seed}, round ${round}`,
      );
      assert.equal(deframer.heldBytes, 0);
    }
  });

  it("does not allocate the length that a prefix declares", () => {
    const deframer = new Deframer();
    deframer.append(Buffer.from([0, 0x7f, 0xff, 0xff, 0xff]), 0, 5);
    deframer.append(Buffer.alloc(10_000), 0, 10_000);
    assert.ok(deframer.allocatedBytes <= 2 * 10_005);
  });
});
