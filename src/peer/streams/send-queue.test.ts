import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { PeerSendQueue } from "./send-queue.ts";

const app = (index: number, bytes: number): Message =>
  createMessage({
    type: MessageType.app,
    index: index as RaftIndex,
    entries: [{ type: 0, term: 1 as Term, index: (index + 1) as RaftIndex, data: new Uint8Array(bytes) }],
  });
const heartbeat = createMessage({ type: MessageType.heartbeat });

describe("PeerSendQueue", () => {
  it("puts heartbeats ahead of appends, keeping the order within each class", () => {
    const queue = new PeerSendQueue({ streamMessages: 10, streamBytes: 10_000 });
    const vote = createMessage({ type: MessageType.vote });
    for (const message of [app(1, 10), app(2, 10), heartbeat, app(3, 10), vote])
      assert.ok(queue.push(message));
    const order = Array.from({ length: 5 }, () => queue.shift());
    assert.deepEqual(order, [heartbeat, vote, app(1, 10), app(2, 10), app(3, 10)]);
    assert.equal(queue.shift(), undefined);
  });

  it("keeps only the last of consecutive empty appends", () => {
    const queue = new PeerSendQueue({ streamMessages: 3, streamBytes: 10_000 });
    const empty = (commit: number) => ({ ...app(2, 0), entries: [], commit: commit as RaftIndex });
    queue.push(app(1, 10));
    for (let commit = 1; commit <= 1000; commit++) assert.ok(queue.push(empty(commit)));
    assert.deepEqual([queue.shift(), queue.shift(), queue.shift()], [app(1, 10), empty(1000), undefined]);
  });

  it("limits the number of messages", () => {
    const queue = new PeerSendQueue({ streamMessages: 3, streamBytes: 10_000 });
    for (let i = 0; i < 3; i++) assert.ok(queue.push(heartbeat));
    assert.equal(queue.push(heartbeat), false);
    queue.shift();
    assert.ok(queue.push(heartbeat));
  });

  it("limits bytes, but accepts any single message", () => {
    const queue = new PeerSendQueue({ streamMessages: 100, streamBytes: 1000 });
    assert.ok(queue.push(app(1, 5000)));
    assert.equal(queue.push(app(2, 1)), false);
    queue.shift();
    assert.ok(queue.push(app(2, 700)));
    assert.equal(queue.push(app(3, 700)), false);
    assert.equal(queue.length, 1);
    queue.clear();
    assert.ok(queue.push(app(3, 700)));
  });

  it("releases capacity as messages are removed", () => {
    const queue = new PeerSendQueue({ streamMessages: 5000, streamBytes: 1_000_000 });
    let next = 0;
    let expected = 0;
    for (let round = 0; round < 50; round++) {
      for (let i = 0; i < 100; i++) assert.ok(queue.push(app(next++, 100)));
      for (let i = 0; i < 100; i++) assert.equal(queue.shift()!.index, expected++);
    }
    assert.equal(queue.length, 0);
  });
});
