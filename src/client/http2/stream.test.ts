import assert from "node:assert/strict";
import { it } from "node:test";
import { Prng } from "../../lib/testing/prng.ts";
import { ClientStream, type StreamConnection } from "./stream.ts";

const connection = { frames: { windowUpdate() {} } } as unknown as StreamConnection;

function framed(message: Buffer): Buffer {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

for (const seed of [1, 2, 3]) {
  it(`delivers the same messages, however the frames split them and the reader pauses (seed ${seed})`, () => {
    const random = new Prng(seed);
    const sent = Array.from({ length: 200 }, (_, at) =>
      Buffer.alloc(random.below(random.pick([3, 300, 40_000])), at),
    );
    const received: Uint8Array[] = [];
    const onMessage = (message: Uint8Array) => received.push(message) > 0 && random.chance(0.8);
    const stream = new ClientStream(connection, new Uint8Array(0), { onMessage, onEnd() {} });

    const bytes = Buffer.concat(sent.map(framed));
    for (let at = 0; at < bytes.length;) {
      const frame = bytes.subarray(at, at + random.below(random.pick([8, 16_384])));
      stream.onData(frame, frame.length, false);
      at += frame.length;
      if (random.chance(0.5)) stream.resume();
    }
    for (const _ of sent) stream.resume();

    assert.equal(received.length, sent.length);
    assert.ok(sent.every((message, at) => message.equals(received[at]!)));
  });
}
