import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { describe, it } from "node:test";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { Metrics } from "../../lib/metrics.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { parseResponseHead } from "../../transport/http1/head.ts";
import { HttpParser } from "../../transport/http1/parser.ts";
import type { OutgoingStream } from "../exchange.ts";
import { MessageDecoder } from "../frames/message-frames.ts";
import { defaultPeerLimits } from "../limits.ts";
import { PeerMetrics } from "../peer-metrics.ts";
import { PeerStatus } from "../peer-status.ts";
import { StreamWriter } from "./stream-writer.ts";

const local = 1n as MemberId;
const peerId = 2n as MemberId;

/** A socket that accepts one write per `drain` call. */
class SlowStream implements OutgoingStream {
  readonly writes: number[] = [];
  readonly received: Message[] = [];
  isEnded = false;
  isDestroyed = false;
  isFast = false;
  waitingBytes = 0;
  drain = () => {};
  close = () => {};
  bodyBytes = 0;
  readonly #decoder = new MessageDecoder(defaultPeerLimits);
  readonly #parser: HttpParser<ReturnType<typeof parseResponseHead>>;

  constructor() {
    this.#parser = new HttpParser(parseResponseHead, defaultPeerLimits.http, {
      onHead: () => {},
      onBody: (bytes) => {
        this.bodyBytes += bytes.length;
        this.#decoder.push(bytes, this.received);
      },
      onEnd: () => {},
    });
    this.#parser.push(Buffer.from("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"));
  }

  write(bytes: Uint8Array): boolean {
    this.writes.push(bytes.length);
    this.#parser.push(new Uint8Array(bytes));
    return this.isFast;
  }
  onDrain(callback: () => void): void {
    this.drain = callback;
  }
  onClose(callback: () => void): void {
    this.close = callback;
  }
  end(): void {
    this.isEnded = true;
  }
  destroy(): void {
    this.isDestroyed = true;
  }
}

function writerOn(clock: FakeClock) {
  const series = new PeerMetrics(new Metrics(), local).of(peerId);
  const status = new PeerStatus(peerId, clock, silentLogger, series);
  const lost = { times: 0 };
  const writer = new StreamWriter({
    type: "message",
    localId: local,
    peerId,
    status,
    series,
    limits: { ...defaultPeerLimits, streamMessages: 100, writeBytes: 100_000 },
    clock,
    logger: silentLogger,
    onLost: () => {
      lost.times++;
    },
  });
  return { writer, status, lost };
}

const heartbeat = createMessage({ type: MessageType.heartbeat, from: local, to: peerId });
const append = (index: number, bytes: number): Message =>
  createMessage({
    type: MessageType.app,
    from: local,
    to: peerId,
    term: 1 as Term,
    logTerm: 1 as Term,
    index: index as RaftIndex,
    entries: [{ type: 0, term: 1 as Term, index: (index + 1) as RaftIndex, data: new Uint8Array(bytes) }],
  });

describe("StreamWriter", () => {
  it("coalesces queued messages into one write", () => {
    const clock = new FakeClock();
    const { writer } = writerOn(clock);
    const stream = new SlowStream();
    writer.attach(stream);
    for (let i = 0; i < 10; i++) assert.ok(writer.send(heartbeat));
    assert.equal(stream.writes.length, 0);
    writer.flush();
    assert.equal(stream.writes.length, 1);
    assert.equal(stream.received.length, 10);
  });

  it("delays a heartbeat only by the message being written", () => {
    const clock = new FakeClock();
    const { writer } = writerOn(clock);
    const stream = new SlowStream();
    writer.attach(stream);
    for (let i = 1; i <= 20; i++) assert.ok(writer.send(append(i, 1_000_000)));
    writer.flush();
    assert.ok(writer.send(heartbeat));
    for (let drains = 0; drains < 11; drains++) stream.drain();
    assert.ok(stream.writes.every((bytes) => bytes <= 100_000));
    assert.deepEqual(
      stream.received.map(({ type }) => type),
      [MessageType.app, MessageType.heartbeat],
    );
    for (let drains = 0; drains < 250; drains++) stream.drain();
    assert.equal(stream.received.length, 21);
  });

  it("does not overwrite bytes that a socket still holds", () => {
    const { writer } = writerOn(new FakeClock());
    const stream = new SlowStream();
    stream.isFast = true;
    writer.attach(stream);
    const held: Uint8Array[] = [];
    const write = stream.write.bind(stream);
    const sent = [1, 2, 3, 4].map((index) => append(index, 50_000));
    for (const message of sent) {
      writer.send(message);
      writer.flush();
      stream.write = (bytes) => {
        held.push(bytes);
        stream.waitingBytes += bytes.length;
        return true;
      };
    }
    for (const bytes of held) write(bytes);
    assert.deepEqual(stream.received, sent);
  });

  it("sends link heartbeats while idle", async () => {
    const clock = new FakeClock();
    const { writer } = writerOn(clock);
    const stream = new SlowStream();
    stream.isFast = true;
    writer.attach(stream);
    for (let i = 0; i < 3; i++) {
      await clock.advance(defaultPeerLimits.linkHeartbeatMs + 1);
      clock.runIteration();
    }
    assert.equal(stream.writes.length, 3);
    // Link heartbeats are not Raft messages.
    assert.deepEqual(stream.received, []);
    assert.ok(stream.bodyBytes > 0);
    writer.stop();
    await clock.advance(100_000);
    assert.equal(stream.writes.length, 3);
    assert.equal(clock.pendingTimers, 0);
    assert.ok(stream.isEnded);
  });

  it("sends no link heartbeats between frequent messages", async () => {
    const clock = new FakeClock();
    const { writer } = writerOn(clock);
    const stream = new SlowStream();
    stream.isFast = true;
    writer.attach(stream);
    for (let i = 0; i < 10; i++) {
      writer.send(heartbeat);
      writer.flush();
      await clock.advance(1000);
      clock.runIteration();
    }
    assert.equal(stream.writes.length, 10);
  });

  it("keeps a blocked stream while the peer is alive", async () => {
    const clock = new FakeClock();
    const { writer } = writerOn(clock);
    const stream = new SlowStream();
    writer.attach(stream);
    writer.send(append(1, 1_000_000));
    writer.flush();
    for (let i = 0; i < 60; i++) {
      await clock.advance(1000);
      clock.runIteration();
      writer.peerIsAlive();
    }
    assert.ok(writer.isWorking);
  });

  it("closes a stalled stream and reports the loss", async () => {
    const clock = new FakeClock();
    const { writer, status, lost } = writerOn(clock);
    const stream = new SlowStream();
    writer.attach(stream);
    assert.ok(status.isActive);
    writer.send(heartbeat);
    writer.flush();
    writer.send(heartbeat);
    await clock.advance(defaultPeerLimits.streamTimeoutMs + 1);
    clock.runIteration();
    assert.ok(stream.isDestroyed);
    assert.deepEqual([writer.isWorking, status.isActive, lost.times], [false, false, 1]);
  });

  it("rejects messages at the queue limit, and resets the queue for a new stream", () => {
    const clock = new FakeClock();
    const { writer, lost } = writerOn(clock);
    const first = new SlowStream();
    writer.attach(first);
    writer.send(append(1, 10));
    writer.flush();
    for (let i = 0; i < 100; i++) assert.ok(writer.send(heartbeat));
    assert.equal(writer.send(heartbeat), false);
    const second = new SlowStream();
    writer.attach(second);
    assert.deepEqual([first.isEnded, lost.times], [true, 1]);
    assert.ok(writer.send(append(2, 10)));
    writer.flush();
    assert.deepEqual(second.received, [append(2, 10)]);
    // Closing the replaced stream has no effect.
    first.close();
    assert.ok(writer.isWorking);
    second.close();
    assert.equal(writer.isWorking, false);
  });
});
