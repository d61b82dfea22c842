import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { describe, it } from "node:test";
import { FrameReader } from "../../transport/http2/frame-reader.ts";
import { FrameWriter, putFrameHeader } from "../../transport/http2/frame-writer.ts";
import { BufferPool, Output } from "../../transport/http2/output.ts";
import {
  clientPreface,
  flagEndStream,
  frameData,
  frameHeaderBytes,
  frameHeaders,
  frameWindowUpdate,
  settingInitialWindowSize,
  settingMaxConcurrentStreams,
} from "../../transport/http2/protocol.ts";
import { ClientConnection } from "./connection.ts";

const headerBlock = Buffer.from([0x83, 0x86]);
const noopListener = { onMessage: () => true, onEnd: () => {} };
const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

interface Frame {
  readonly type: number;
  readonly flags: number;
  readonly id: number;
  readonly bytes: number;
}

/** A fake socket that records every write. */
class Wire extends Duplex {
  readonly writes: Buffer[] = [];
  /** While false, writes are accepted but do not complete. */
  isReading = true;
  #finish: (() => void)[] = [];

  override _read(): void {}
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.writes.push(Buffer.from(chunk));
    if (this.isReading) done();
    else this.#finish.push(done);
  }

  resumeReading(): void {
    this.isReading = true;
    for (const done of this.#finish.splice(0)) done();
  }

  /** The frames of all writes so far. */
  get frames(): Frame[] {
    const frames: Frame[] = [];
    const onFrame = (type: number, flags: number, id: number, _b: Buffer, start: number, end: number) =>
      void frames.push({ type, flags, id, bytes: end - start });
    const reader = new FrameReader({ onFrame, shouldYield: () => false }, 16_384);
    reader.read(Buffer.concat(this.writes).subarray(clientPreface.length), 0);
    return frames;
  }

  /** Delivers frames as if the server had sent them. */
  receive(write: (frames: FrameWriter) => void): void {
    const other = new Duplex({
      read() {},
      write: (chunk, _encoding, done) => {
        this.push(chunk);
        done();
      },
    });
    const pool = new BufferPool();
    const output = new Output({ socket: other, pool, highWaterBytes: 1e9, onFirstByte: () => {} });
    write(new FrameWriter(output, 16_384));
    output.send();
  }
}

async function connected(): Promise<{ wire: Wire; connection: ClientConnection }> {
  const wire = new Wire();
  const connection = new ClientConnection(
    wire as unknown as Socket,
    { timeMs: 0, timeoutMs: 1_000 },
    () => {},
  );
  wire.receive((frames) => frames.settings([]));
  await connection.ready;
  await nextIteration();
  return { wire, connection };
}

describe("ClientConnection", () => {
  it("starts queued streams when the server raises its stream limit", async () => {
    const { wire, connection } = await connected();
    const setLimit = async (limit: number) => {
      wire.receive((frames) => frames.settings([[settingMaxConcurrentStreams, limit]]));
      await nextIteration();
    };
    await setLimit(1);
    const streams = [1, 2, 3].map(() => connection.open(headerBlock, noopListener));
    await setLimit(2);
    assert.deepEqual(
      streams.map(({ id }) => id),
      [1, 3, 0],
    );
    connection.close();
  });

  it("batches the output of one event-loop iteration into one write", async () => {
    const { wire, connection } = await connected();
    const before = wire.writes.length;
    for (let call = 0; call < 50; call++) {
      const stream = connection.open(headerBlock, noopListener);
      stream.send(new Uint8Array(100));
      stream.halfClose();
    }
    await nextIteration();
    assert.equal(wire.writes.length, before + 1);
    const calls = wire.frames.filter(({ id }) => id > 0);
    assert.equal(calls.filter(({ type }) => type === frameHeaders).length, 50);
    // Calls are sent in order and are not interleaved.
    const ids = calls.map(({ id }) => id);
    assert.deepEqual(
      ids,
      ids.toSorted((a, b) => a - b),
    );
    connection.close();
  });

  it("flushes pending frames on close", async () => {
    const { wire, connection } = await connected();
    connection.open(headerBlock, noopListener);
    connection.close();
    assert.equal(wire.frames.at(-1)?.type, frameHeaders);
  });

  it("respects the stream and connection windows, and resumes when they open", async () => {
    const { wire, connection } = await connected();
    wire.receive((frames) => frames.settings([[settingInitialWindowSize, 40_000]]));
    await nextIteration();
    const streams = [connection.open(headerBlock, noopListener), connection.open(headerBlock, noopListener)];
    for (const stream of streams) {
      stream.send(new Uint8Array(50_000 - 5));
      stream.halfClose();
    }
    await nextIteration();
    const sent = (id: number) =>
      wire.frames
        .filter((frame) => frame.type === frameData && frame.id === id)
        .reduce((sum, { bytes }) => sum + bytes, 0);
    // The connection's window is 65,535 bytes.
    assert.deepEqual([sent(1), sent(3)], [40_000, 25_535]);
    wire.receive((frames) => frames.windowUpdate(0, 100_000));
    await nextIteration();
    assert.deepEqual([sent(1), sent(3)], [40_000, 40_000]);
    wire.receive((frames) => frames.windowUpdate(3, 100_000));
    await nextIteration();
    assert.deepEqual([sent(1), sent(3)], [40_000, 50_000]);
    assert.equal(wire.frames.at(-1)?.flags, flagEndStream);
    connection.close();
  });

  it("keeps data in the stream while the socket is full, and sends it on drain", async () => {
    const { wire, connection } = await connected();
    wire.receive((frames) => {
      frames.settings([[settingInitialWindowSize, 0x7fffffff]]);
      frames.windowUpdate(0, 0x7fff0000 - 65_535);
    });
    await nextIteration();
    wire.isReading = false;
    const stream = connection.open(headerBlock, noopListener);
    const message = new Uint8Array(4 * 1024 * 1024);
    stream.send(message);
    stream.halfClose();
    await nextIteration();
    assert.ok(wire.writableLength < 512 * 1024, `${wire.writableLength} bytes are buffered in the socket`);
    wire.resumeReading();
    while (wire.frames.at(-1)?.flags !== flagEndStream) await nextIteration();
    const sent = wire.frames
      .filter(({ type }) => type === frameData)
      .reduce((sum, { bytes }) => sum + bytes, 0);
    assert.equal(sent, message.length + 5);
    connection.close();
  });

  it("batches window updates and withholds them while the reader is paused", async () => {
    const { wire, connection } = await connected();
    let isReading = true;
    const stream = connection.open(headerBlock, { onMessage: () => isReading, onEnd: () => {} });
    // A DATA frame with one message.
    const part = Buffer.alloc(frameHeaderBytes + 16_384);
    putFrameHeader(part, 0, 16_384, frameData, 0, 1);
    part.writeUInt32BE(16_384 - 5, frameHeaderBytes + 1);
    const receiveFrames = async (count: number) => {
      for (let at = 0; at < count; at++) wire.push(part);
      await nextIteration();
      await nextIteration();
    };
    const updates = () => wire.frames.filter(({ type, id }) => type === frameWindowUpdate && id === 1).length;
    await receiveFrames(15);
    assert.equal(updates(), 0);
    await receiveFrames(1);
    assert.equal(updates(), 1);
    isReading = false;
    await receiveFrames(40);
    assert.equal(updates(), 1);
    isReading = true;
    stream.resume();
    await nextIteration();
    assert.equal(updates(), 2);
    connection.close();
  });
});
