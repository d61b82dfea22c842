import assert from "node:assert/strict";
import { Duplex } from "node:stream";
import { describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { FrameSocket, FrameType } from "./frames.ts";

function openSocket() {
  const writes: Uint8Array[] = [];
  const socket = new Duplex({
    read() {},
    write(chunk, _encoding, done) {
      writes.push(chunk);
      done();
    },
  });
  return { writes, frames: new FrameSocket(socket, recordingLogger(), { onFrame() {}, onClose() {} }) };
}

describe("FrameSocket", () => {
  it("writes the frames of concurrent calls together, within the iteration", async () => {
    const { writes, frames } = openSocket();
    frames.send(FrameType.open, 1);
    frames.send(FrameType.open, 2);

    await Promise.resolve();
    assert.deepEqual([writes.length, frames.writtenIdMax], [1, 2]);
  });

  it("delays a frame until a poll, although an earlier frame is about to be written", async () => {
    const { writes, frames } = openSocket();
    frames.send(FrameType.open, 1);
    frames.delayUntilPoll();
    frames.send(FrameType.open, 2);

    await nextIteration();
    assert.deepEqual([writes.length, frames.writtenIdMax], [0, 0]);
    await nextIteration();
    assert.deepEqual([writes.length, frames.writtenIdMax], [1, 2]);
  });
});
