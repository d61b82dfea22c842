import assert from "node:assert/strict";
import type { Duplex } from "node:stream";
import { describe, it } from "node:test";
import { FrameWriter } from "./frame-writer.ts";
import { BufferPool, Output } from "./output.ts";

/** Runs `write` and returns the resulting DATA frames. */
function framesOf(
  write: (data: (streamId: number, text: string, isEnd?: boolean) => void, output: Output) => void,
) {
  const written: Buffer[] = [];
  const socket = { writableLength: 0, write: (bytes: Buffer) => written.push(Buffer.from(bytes)) };
  const output = new Output({
    socket: socket as unknown as Duplex,
    pool: new BufferPool(),
    highWaterBytes: 1_000_000,
    onFirstByte: () => {},
  });
  const frames = new FrameWriter(output, 100);
  write((streamId, text, isEnd = false) => {
    const at = frames.data(streamId, text.length, isEnd);
    output.bytes.write(text, at, "latin1");
  }, output);
  output.send();
  const bytes = Buffer.concat(written);
  const found: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    const endMarker = bytes[at + 4] === 1 ? "." : "";
    found.push(`${bytes.readUInt32BE(at + 5)} ${bytes.toString("latin1", at + 9, end)}${endMarker}`);
    at = end;
  }
  return found;
}

describe("DATA frames", () => {
  it("are never merged", () => {
    const frames = framesOf((data) => {
      data(1, "a");
      data(1, "b");
      data(3, "c");
      data(1, "d", true);
    });
    assert.deepEqual(frames, ["1 a", "1 b", "3 c", "1 d."]);
  });
});
