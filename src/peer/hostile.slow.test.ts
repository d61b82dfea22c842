/** Peers that violate the protocol or are malicious. The member must keep running with bounded memory. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { connect, createServer, type Server, type Socket } from "node:net";
import { describe, it } from "node:test";
import { encodeMessage } from "../codec/raft-message.ts";
import type { MemberId } from "../lib/ids.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { Prng } from "../lib/testing/prng.ts";
import { defaultHttp1Limits } from "../transport/http1/limits.ts";
import {
  heartbeat,
  peerOf,
  snapshotMessage,
  startMembers,
  TestMember,
  untilConnected,
} from "./testing/test-member.ts";

const identity =
  "Host: a\r\nX-Server-From: 2\r\nX-Server-Version: 3.7.4\r\nX-Min-Cluster-Version: 3.0.0\r\nX-Etcd-Cluster-ID: c1\r\n";

interface RawResponse {
  readonly text: string;
  readonly socket: Socket;
  isClosed: boolean;
}

/** Sends raw bytes and collects the response. */
function raw(member: TestMember, text: string | Uint8Array): RawResponse & { text: string } {
  const socket = connect(member.port, "127.0.0.1");
  const response = { text: "", socket, isClosed: false };
  socket.on("data", (bytes: Buffer) => {
    response.text += bytes.toString("latin1");
  });
  socket.on("error", () => {});
  socket.on("close", () => {
    response.isClosed = true;
  });
  socket.write(text);
  return response;
}

/** A fake peer that calls `serve` for each connection once the request head has arrived. */
async function fakePeer(
  serve: (socket: Socket, head: string) => void,
): Promise<{ url: string; server: Server }> {
  const server = createServer((socket) => {
    let head = "";
    socket.on("error", () => {});
    socket.on("data", (bytes: Buffer) => {
      if (head.includes("\r\n\r\n")) return;
      head += bytes.toString("latin1");
      if (head.includes("\r\n\r\n")) serve(socket, head);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return { url: `http://127.0.0.1:${(server.address() as { port: number }).port}`, server };
}

const streamHead = "HTTP/1.1 200 OK\r\nX-Server-Version: 3.7.4\r\nTransfer-Encoding: chunked\r\n\r\n";
const chunk = (bytes: Uint8Array) =>
  Buffer.concat([Buffer.from(`${bytes.length.toString(16)}\r\n`), bytes, Buffer.from("\r\n")]);

/**
 * Once a member has seen its peer, it aborts a dial that takes longer than `redialMinMs`, and the peer logs a
 * lost stream.
 */
const slowRedial = { redialMinMs: 2_000, redialMaxMs: 2_000 };

describe("hostile requests", () => {
  it("that fill the port neither lock a member out nor close its streams", async () => {
    const a = await TestMember.start({ id: 1, admission: { connectionsMax: 12 }, limits: slowRedial });
    const b = await TestMember.start({ id: 2, limits: slowRedial });
    const fill = async () => {
      const stalled = `POST /raft HTTP/1.1\r\n${identity}Content-Length: 100\r\n\r\nx`;
      const flood = Array.from({ length: 40 }, (_, index) => raw(a, index % 4 === 0 ? "" : stalled));
      await eventually("the excess is closed", () => flood.filter(({ isClosed }) => !isClosed).length <= 12);
      return flood;
    };
    const first = await fill();
    a.transport.add(peerOf(b));
    b.transport.add(peerOf(a));
    await untilConnected([a, b]);
    const second = await fill();
    a.transport.send([heartbeat(a, b)]);
    await eventually("the heartbeat arrives", () => b.received.length === 1);
    assert.equal(a.logged(/lost TCP streaming connection.*stream-writer-type/), undefined);
    for (const { socket } of [...first, ...second]) socket.destroy();
    await Promise.all([a.stop(), b.stop()]);
  });

  it("that are not valid HTTP close only their own connection", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    const responses = [
      raw(a, "GET /raft HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n"),
      raw(a, `POST /raft HTTP/1.1\r\n${identity}Transfer-Encoding: chunked\r\n\r\nxyz\r\n`),
      raw(a, `GET /raft/probing HTTP/1.1\r\nHost: a\r\n${"A: b\r\n".repeat(2_000)}\r\n`),
      raw(a, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
      raw(a, new Uint8Array(9_000).fill(0xee)),
    ];
    await eventually("all are closed", () => responses.every(({ isClosed }) => isClosed));
    for (const { text } of responses.slice(0, 2)) assert.match(text, /^HTTP\/1\.1 400 |^$/);
    assert.match(responses[2]!.text, /^HTTP\/1\.1 431 |^$/);
    a.transport.send([heartbeat(a, b, 5)]);
    await eventually("the members still exchange messages", () => b.received.length === 1);
    await Promise.all(members.map((member) => member.stop()));
  });

  it("that hold more than the budget of strangers are closed, and members are not", async () => {
    const a = await TestMember.start({
      id: 1,
      admission: { anonymousBytes: 100_000 },
      limits: slowRedial,
    });
    const b = await TestMember.start({ id: 2, limits: slowRedial });
    a.transport.add(peerOf(b));
    b.transport.add(peerOf(a));
    await untilConnected([a, b]);
    const flood = Array.from({ length: 30 }, () => raw(a, `GET / HTTP/1.1\r\nA: ${"a".repeat(15_000)}`));
    await eventually("most are closed", () => flood.filter(({ isClosed }) => !isClosed).length <= 6);
    assert.ok(a.logged(/closed connection on peer endpoint/));
    assert.equal(a.logged(/lost TCP streaming connection/), undefined);
    for (const { socket } of flood) socket.destroy();
    await Promise.all([a.stop(), b.stop()]);
  });

  it("that never complete time out", async () => {
    const limits = { http: { ...defaultHttp1Limits, headTimeoutMs: 100, bodyTimeoutMs: 100 } };
    const a = await TestMember.start({ id: 1, limits });
    const responses = [
      raw(a, ""),
      raw(a, "GET /raft/probing HTTP/1.1\r\nHost:"),
      raw(a, `POST /raft HTTP/1.1\r\n${identity}Content-Length: 100\r\n\r\nabc`),
      raw(a, `POST /raft/snapshot HTTP/1.1\r\n${identity}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n`),
    ];
    await eventually("all are closed", () => responses.every(({ isClosed }) => isClosed));
    await eventually("no connection is left", () => a.server.openConnections === 0);
    assert.equal(a.received.length, 0);
    await a.stop();
  });

  it("that are rejected get no 100 Continue, and lose the connection", async () => {
    const a = await TestMember.start({ id: 1 });
    const head = `HTTP/1.1\r\n${identity}Expect: 100-continue\r\nContent-Length: 1000000\r\n\r\n`;
    const [accepted, rejected] = [raw(a, `POST /raft ${head}`), raw(a, `PUT /raft ${head}`)];
    await eventually("both have a response", () => accepted.text !== "" && rejected.text !== "");
    assert.equal(accepted.text, "HTTP/1.1 100 Continue\r\n\r\n");
    assert.match(rejected.text, /^HTTP\/1\.1 405 [\s\S]*connection: close/);
    await eventually("it is closed", () => rejected.isClosed);
    accepted.socket.destroy();
    await a.stop();
  });

  it("for a stream are not charged, whatever its backlog", async () => {
    const a = await TestMember.start({ id: 1, admission: { requestBytes: 1_000 } });
    const b = await TestMember.start({ id: 2 });
    a.transport.add(peerOf(b));
    const response = raw(a, `GET /raft/stream/message/2 HTTP/1.1\r\n${identity}X-Raft-To: 1\r\n\r\n`);
    await eventually("the stream is open", () => response.text.includes("200 OK"));
    response.socket.pause();
    const context = new Uint8Array(1_000_000);
    a.transport.send(Array.from({ length: 16 }, () => ({ ...heartbeat(a, b), context })));
    const probe = raw(a, `GET /raft/probing HTTP/1.1\r\n${identity}Connection: close\r\n\r\n`);
    await eventually("another request is served", () => probe.isClosed);
    response.socket.resume();
    await eventually("all of it arrives", () => response.text.length > 16_000_000 || response.isClosed);
    assert.equal(response.isClosed, false);
    response.socket.destroy();
    await Promise.all([a.stop(), b.stop()]);
  });

  it("that abort a snapshot leave no files", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    const message = encodeMessage(snapshotMessage(b, a, 7));
    const length = Buffer.alloc(8);
    length.writeBigUInt64BE(BigInt(message.length));
    const response = raw(
      a,
      Buffer.concat([
        Buffer.from(`POST /raft/snapshot HTTP/1.1\r\n${identity}Transfer-Encoding: chunked\r\n\r\n`),
        chunk(Buffer.concat([length, message])),
        chunk(new Uint8Array(2_000_000)),
      ]),
    );
    await eventually(
      "the snapshot is being received",
      () => a.logged(/receiving database snapshot/) !== undefined,
    );
    response.socket.destroy();
    await eventually(
      "the snapshot is abandoned",
      () => a.logged(/failed to save incoming database snapshot/) !== undefined,
    );
    assert.deepEqual([a.received, a.snapshots.size, a.disk.paths()], [[], 0, []]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("with a database that does not match its digest are rejected", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    const message = encodeMessage(snapshotMessage(b, a, 7));
    const length = Buffer.alloc(8);
    length.writeBigUInt64BE(BigInt(message.length));
    const response = raw(
      a,
      Buffer.concat([
        Buffer.from(
          `POST /raft/snapshot HTTP/1.1\r\n${identity}Trailer: X-Etclite-Snapshot-Sha256\r\nTransfer-Encoding: chunked\r\n\r\n`,
        ),
        chunk(Buffer.concat([length, message, new Uint8Array(1_000)])),
        Buffer.from(`0\r\nX-Etclite-Snapshot-Sha256: ${"0".repeat(64)}\r\n\r\n`),
      ]),
    );
    await eventually("the response arrives", () => response.text !== "");
    assert.match(response.text, /^HTTP\/1\.1 500 [\s\S]*snapshot digest mismatch/);
    assert.deepEqual([a.received, a.snapshots.size, a.disk.paths()], [[], 0, []]);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("that send extra data on a stream's connection lose the stream", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    a.transport.add(peerOf(b));
    const response = raw(a, `GET /raft/stream/message/2 HTTP/1.1\r\n${identity}X-Raft-To: 1\r\n\r\n`);
    await eventually("the stream is open", () => response.text.includes("200 OK"));
    response.socket.write("GET / HTTP/1.1\r\n\r\n");
    await eventually("it is closed", () => response.isClosed);
    await Promise.all([a.stop(), b.stop()]);
  });

  it("from many unknown senders are tracked only up to a limit", async () => {
    const a = await TestMember.start({ id: 1, limits: { remotes: 5 } });
    const b = await TestMember.start({ id: 2 });
    for (let id = 100; id < 150; id++) {
      const from = identity.replace("From: 2", `From: ${id.toString(16)}`);
      const body = Buffer.from(encodeMessage(heartbeat(b, a)));
      const head = `POST /raft HTTP/1.1\r\n${from}X-PeerURLs: http://127.0.0.1:1\r\nContent-Length: ${body.length}\r\n\r\n`;
      raw(a, Buffer.concat([Buffer.from(head), body]));
    }
    await eventually("all messages arrive", () => a.received.length === 50);
    assert.equal(a.log.filter(({ message }) => message === "added new remote peer").length, 5);
    assert.equal((a.metrics.expose().match(/^etcd_network_peer_received_bytes_total/gm) ?? []).length, 6);
    await Promise.all([a.stop(), b.stop()]);
  });
});

describe("hostile streams", () => {
  /** Starts a member whose peer sends `bytes` on its streams. */
  async function reading(bytes: Uint8Array): Promise<TestMember> {
    const a = await TestMember.start({ id: 1 });
    const { url, server } = await fakePeer((socket) => {
      socket.write(streamHead);
      socket.write(bytes);
    });
    a.transport.add({ id: 2n as MemberId, peerUrls: [url] });
    await eventually(
      "the stream is closed",
      () => a.logged(/lost TCP streaming connection with remote peer/) !== undefined,
    );
    server.close();
    return a;
  }

  const bad: readonly (readonly [string, Uint8Array, RegExp])[] = [
    [
      "announce a message of 2^63 bytes",
      chunk(Buffer.from("7fffffffffffffff", "hex")),
      /limit exceeded|failed to parse/,
    ],
    ["announce a chunk of 2^60 bytes", Buffer.from("fffffffffffffff\r\n"), /malformed chunk size/],
    [
      "send malformed frames",
      chunk(new Uint8Array(100).fill(0x99)),
      /failed to parse type 153|limit exceeded/,
    ],
    ["send malformed chunks", Buffer.from("hello\r\n\r\n"), /malformed chunk size/],
    ["send nothing", new Uint8Array(0), /i\/o timeout/],
  ];
  for (const [name, bytes, reason] of bad) {
    it(`that ${name} are closed`, async () => {
      const a = await reading(bytes);
      assert.deepEqual(a.received, []);
      assert.ok(a.logged(reason), JSON.stringify(a.log.at(-1)));
      await a.stop();
    });
  }

  it("that announce a large frame but send little use little memory", async () => {
    const a = await TestMember.start({ id: 1, limits: { streamTimeoutMs: 60_000 } });
    const sockets: Socket[] = [];
    const { url, server } = await fakePeer((socket, head) => {
      socket.write(streamHead);
      // Announce a 60 MiB frame, then send it one byte at a time. Only the append stream has frame types.
      const type = Buffer.from(head.includes("/stream/message/") ? [] : [2]);
      socket.write(chunk(Buffer.concat([type, uint64(60 * 1024 * 1024)])));
      sockets.push(socket);
    });
    a.transport.add({ id: 2n as MemberId, peerUrls: [url] });
    await eventually("both streams are open", () => sockets.length === 2);
    const before = process.memoryUsage().rss;
    for (let i = 0; i < 500; i++) {
      for (const socket of sockets) socket.write(chunk(new Uint8Array([2])));
      if (i % 50 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    assert.ok(process.memoryUsage().rss - before < 50 * 1024 * 1024);
    assert.equal(a.logged(/lost TCP streaming/), undefined);
    await a.stop();
    for (const socket of sockets) socket.destroy();
    server.close();
  });

  it("with random bytes never crash the member", async () => {
    for (let seed = 1; seed <= 30; seed++) {
      const random = new Prng(seed);
      const bytes = Uint8Array.from({ length: 1 + random.below(200) }, () =>
        random.below(random.chance(0.5) ? 3 : 256),
      );
      const a = await TestMember.start({ id: 1, limits: { streamTimeoutMs: 100 } });
      const { url, server } = await fakePeer((socket) => {
        if (random.chance(0.2)) socket.end(bytes);
        else socket.end(Buffer.concat([Buffer.from(streamHead), chunk(bytes), Buffer.from("0\r\n\r\n")]));
      });
      a.transport.add({ id: 2n as MemberId, peerUrls: [url] });
      const failed = /lost TCP streaming|peer deactivated again|unsupported/;
      await eventually(
        `seed ${seed} is done`,
        () => a.log.filter((line) => failed.test(line.message)).length >= 2,
      );
      await a.stop();
      server.close();
    }
  });

  it("from an unsupported older server are ignored and redialed", async () => {
    const a = await TestMember.start({ id: 1 });
    let dials = 0;
    const { url, server } = await fakePeer((socket) => {
      dials++;
      socket.end("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi");
    });
    a.transport.add({ id: 2n as MemberId, peerUrls: [url] });
    await eventually("the peer is redialed", () => dials > 4);
    assert.equal(a.transport.activePeers, 0);
    assert.equal(a.logged(/established TCP/), undefined);
    await a.stop();
    server.close();
  });
});

function uint64(value: number): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(value));
  return bytes;
}
