import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { frameBytes } from "../testing/raw-client.ts";
import { FrameReader } from "./frame-reader.ts";
import { ErrorCode, Http2ConnectionError } from "./protocol.ts";

interface Seen {
  type: number;
  flags: number;
  streamId: number;
  payload: Buffer;
}

class Recorder {
  readonly seen: Seen[] = [];
  /** Number of times that `shouldYield` will return true. */
  yields = 0;

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    this.seen.push({ type, flags, streamId, payload: bytes.subarray(start, end) });
  }

  shouldYield(): boolean {
    return this.yields-- > 0;
  }
}

describe("FrameReader", () => {
  it("returns the same frames regardless of chunk boundaries, and never overwrites a payload", () => {
    const seed = randomSeed();
    const prng = new Prng(seed);
    const random = (below: number) => prng.below(below);
    for (let round = 0; round < 200; round++) {
      const frames: Seen[] = Array.from({ length: 1 + random(8) }, () => ({
        type: random(12),
        flags: random(256),
        streamId: random(2 ** 31),
        payload: Buffer.from(
          Array.from({ length: random(4) === 0 ? random(3000) : random(12) }, () => random(256)),
        ),
      }));
      const all = Buffer.concat(
        frames.map(({ type, flags, streamId, payload }) => frameBytes(type, flags, streamId, payload)),
      );
      const recorder = new Recorder();
      const reader = new FrameReader(recorder, 16_384);
      for (let at = 0; at < all.length;) {
        const end = Math.min(all.length, at + 1 + random(random(3) === 0 ? 2000 : 20));
        const chunk = Buffer.from(all.subarray(at, end));
        assert.equal(reader.read(chunk, 0), chunk.length, `seed ${seed}`);
        at = end;
      }
      assert.deepEqual(recorder.seen, frames, `seed ${seed}, round ${round}`);
    }
  });

  it("delivers a large DATA frame chunk by chunk without copying, unless it is padded", () => {
    const payload = Buffer.alloc(10_000, "abcdefg");
    const all = Buffer.concat([frameBytes(0, 1, 5, payload), frameBytes(0, 9, 7, payload)]);
    const recorder = new Recorder();
    const reader = new FrameReader(recorder, 16_384);
    const cuts = [0, 4, 9, 1009, 4009, 12_000, all.length];
    for (const [index, end] of cuts.slice(1).entries()) reader.read(all.subarray(cuts[index], end), 0);
    assert.deepEqual(recorder.seen, [
      { type: 0, flags: 0, streamId: 5, payload: payload.subarray(0, 1000) },
      { type: 0, flags: 0, streamId: 5, payload: payload.subarray(1000, 4000) },
      { type: 0, flags: 1, streamId: 5, payload: payload.subarray(4000) },
      { type: 0, flags: 9, streamId: 7, payload },
    ]);
    assert.equal(recorder.seen[1]!.payload.buffer, all.buffer);
  });

  it("rejects an oversized frame before its payload arrives", () => {
    const tooLarge = frameBytes(0, 0, 1, Buffer.alloc(101));
    for (const cut of [tooLarge.length, 20, 9]) {
      const reader = new FrameReader(new Recorder(), 100);
      assert.throws(
        () => reader.read(tooLarge.subarray(0, cut), 0),
        (cause) => cause instanceof Http2ConnectionError && cause.code === ErrorCode.frameSizeError,
      );
    }
  });

  it("stops when the sink yields, and resumes at a given offset", () => {
    const chunk = Buffer.concat([1, 2, 3].map((streamId) => frameBytes(0, 0, streamId, Buffer.of(7))));
    const recorder = new Recorder();
    const reader = new FrameReader(recorder, 100);
    recorder.yields = 1;
    assert.equal(reader.read(chunk, 0), 0);
    assert.equal(reader.read(chunk, 10), 30);
    assert.deepEqual(
      recorder.seen.map(({ streamId }) => streamId),
      [2, 3],
    );
  });
});
