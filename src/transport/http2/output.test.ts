import assert from "node:assert/strict";
import type { Duplex } from "node:stream";
import { describe, it } from "node:test";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { BufferPool, FlushQueue, Output } from "./output.ts";

describe("Output", () => {
  /** Returns an output to a socket that accepts nothing, and the chunks that the socket retains. */
  function stalledOutput() {
    const chunks: Uint8Array[] = [];
    const socket = {
      writableLength: 0,
      write(chunk: Uint8Array) {
        chunks.push(chunk);
        socket.writableLength += chunk.length;
      },
    };
    const options = { pool: new BufferPool(), highWaterBytes: 1_000_000, onFirstByte() {} };
    return { chunks, output: new Output({ socket: socket as unknown as Duplex, ...options }) };
  }

  it("sends a large output in few writes, and does not overwrite what the socket retains", () => {
    const { chunks, output } = stalledOutput();
    const bytes = Buffer.alloc(600_000, "0123456789a");
    output.append(bytes);
    output.send();
    assert.equal(chunks.length, 3);
    assert.ok(Buffer.concat(chunks).equals(bytes));
  });

  it("keeps few copies of an event for many connections, and batches again after their flush", () => {
    const socket = { writableLength: 0, write() {} } as unknown as Duplex;
    const options = { socket, pool: new BufferPool(), highWaterBytes: 1_000_000, onFirstByte() {} };
    const outputs = Array.from({ length: 200 }, () => new Output(options));
    for (const finish of ["send", "close", "send"] as const) {
      for (const output of outputs) {
        output.append(new Uint8Array(60_000));
        output.sendIfCrowded();
      }
      assert.equal(outputs.filter(({ length }) => length > 0).length, 8);
      for (const output of outputs) output[finish]();
    }
  });

  it("does not leave a pooled buffer in a stalled socket for each small write", () => {
    const { chunks, output } = stalledOutput();
    for (let count = 0; count < 100; count++) {
      output.append(Uint8Array.of(count));
      output.send();
    }
    assert.deepEqual([...Buffer.concat(chunks)], [...Array(100).keys()]);
    assert.ok(chunks.reduce((sum, { buffer }) => sum + buffer.byteLength, 0) < 64 * 1024);
  });
});

describe("FlushQueue", () => {
  it("flushes everything after the callback that filled it", async () => {
    const queue = new FlushQueue(new FakeClock());
    const flushed: number[] = [];
    for (let index = 0; index < 100; index++) queue.add({ flush: () => flushed.push(index) });
    assert.deepEqual(flushed, []);
    await Promise.resolve();
    assert.deepEqual(
      flushed,
      Array.from({ length: 100 }, (_, index) => index),
    );
  });

  it("flushes a limited number of priority entries first", async () => {
    const queue = new FlushQueue(new FakeClock());
    const flushed: string[] = [];
    const add = (name: string, isPriority: boolean) =>
      queue.add({ flush: () => flushed.push(name) }, isPriority);
    add("response", false);
    for (let index = 0; index < 20; index++) add("event", true);
    await Promise.resolve();
    assert.equal(flushed.length, 21);
    assert.equal(flushed.indexOf("response"), 16);
  });

  it("yields to the event loop when flushing takes too long", async () => {
    const clock = new FakeClock();
    const queue = new FlushQueue(clock);
    const flushed: number[] = [];
    for (let index = 0; index < 100; index++) {
      queue.add({
        flush() {
          flushed.push(index);
          clock.pause(1);
        },
      });
    }
    await Promise.resolve();
    assert.ok(
      flushed.length >= 5 && flushed.length <= 32,
      `${flushed.length} flushed in the first iteration`,
    );
    for (let iterations = 0; clock.pendingCallbacks > 0; iterations++) {
      assert.ok(iterations < 20);
      clock.runIteration();
      await Promise.resolve();
    }
    assert.deepEqual(
      flushed,
      Array.from({ length: 100 }, (_, index) => index),
    );
  });
});
