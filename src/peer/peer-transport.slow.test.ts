import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { mkdtemp, rm } from "node:fs/promises";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { MessageType } from "../codec/raftpb/message.ts";
import { concatBytes } from "../lib/bytes.ts";
import type { Disk, DiskFile } from "../lib/disk.ts";
import type { MemberId } from "../lib/ids.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { testCertificates as certificates } from "../transport/testing/certificates.ts";
import {
  append,
  heartbeat,
  introduce,
  peerOf,
  snapshotMessage,
  startMembers,
  TestMember,
  untilConnected,
} from "./testing/test-member.ts";

async function stopAll(members: readonly TestMember[]): Promise<void> {
  await Promise.all(members.map((member) => member.stop()));
}

describe("members", () => {
  it("deliver messages to each other, each type on its own stream", async () => {
    const members = await startMembers(3);
    const [a, b, c] = members as [TestMember, TestMember, TestMember];
    await untilConnected(members);
    a.transport.send([
      append(a, b, 1, 3, 100),
      heartbeat(a, b, 7),
      heartbeat(a, c, 8),
      append(a, b, 4, 2, 10),
    ]);
    await eventually("b has received its messages", () => b.received.length === 3);
    await eventually("c has received its message", () => c.received.length === 1);
    const appends = b.received.filter(({ type }) => type === MessageType.app);
    assert.deepEqual(appends, [append(a, b, 1, 3, 100), append(a, b, 4, 2, 10)]);
    assert.deepEqual(c.received, [heartbeat(a, c, 8)]);
    b.transport.send([heartbeat(b, a, 9), heartbeat(b, c, 10)]);
    await eventually(
      "a and c have received b's messages",
      () => a.received.length === 1 && c.received.length === 2,
    );
    assert.equal(a.transport.activePeers, 2);
    assert.ok(a.transport.activeSinceMs(b.id)! <= performance.now());
    assert.equal(a.transport.activeSinceMs(77n as MemberId), undefined);
    assert.deepEqual(a.unreachable, []);
    const text = a.metrics.expose();
    assert.match(text, /^etcd_network_active_peers\{Local="1",Remote="2"\} 1$/m);
    assert.match(text, /^etcd_network_peer_sent_bytes_total\{To="2"\} [1-9]\d*$/m);
    assert.match(b.metrics.expose(), /^etcd_network_peer_received_bytes_total\{From="1"\} [1-9]\d*$/m);
    await stopAll(members);
    assert.match(a.metrics.expose(), /^etcd_network_active_peers\{Local="1",Remote="2"\} 0$/m);
  });

  it("lose no messages within the queue limits while a stream is open", async () => {
    const members = await startMembers(2, {
      limits: { streamBytes: 1024 * 1024 * 1024, streamMessages: 100_000 },
    });
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    let index = 1;
    for (let i = 0; i < 2_000; i++) {
      const count = i % 7;
      a.transport.send([append(a, b, index, count, i % 100 === 0 ? 100_000 : 100), heartbeat(a, b, i)]);
      index += count;
      if (i % 50 === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    await eventually("all messages arrive", () => b.received.length === 4_000);
    let next = 1;
    for (const message of b.received.filter(({ type }) => type === MessageType.app)) {
      assert.equal(message.index, next);
      next += message.entries.length;
    }
    assert.equal(next, index);
    assert.deepEqual(a.unreachable, []);
    await stopAll(members);
  });

  it("reconnect after one restarts", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    await b.stop();
    await eventually("a has noticed", () => a.transport.activePeers === 0);
    assert.ok(a.logged(/peer became inactive/));
    a.transport.send([heartbeat(a, b, 1)]);
    await eventually("the loss is reported to a", () => a.unreachable.includes(b.id));
    const again = await TestMember.start({ id: 2, port: b.port });
    introduce(again, [a]);
    await untilConnected([again], 2);
    await eventually("a reaches it", () => a.transport.activePeers === 1);
    a.transport.send([append(a, again, 1, 1, 10), heartbeat(a, again, 2)]);
    await eventually("the restarted member receives messages", () => again.received.length === 2);
    await stopAll([a, again]);
  });

  it("redial a peer that comes up after a middlebox dropped the first dial", async () => {
    const b = await TestMember.start({ id: 2 });
    const between: Socket[] = [];
    let isUp = false;
    const keep = (socket: Socket): Socket => {
      // Either end may close while the other still sends.
      socket.on("error", () => {});
      between.push(socket);
      return socket;
    };
    const proxy = createServer((socket) => {
      keep(socket);
      if (!isUp) return;
      const onwards = keep(connect(b.port, "127.0.0.1"));
      socket.pipe(onwards).pipe(socket);
    });
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    const { port } = proxy.address() as AddressInfo;
    const a = await TestMember.start({ id: 1, dialTimeoutMs: 600_000 });
    a.transport.add({ id: b.id, peerUrls: [`http://127.0.0.1:${port}`] });
    await eventually("both dials hang", () => between.length >= 2);
    isUp = true;
    introduce(b, [a]);
    await untilConnected([a, b], 2);
    assert.equal(a.logged(/peer became inactive/), undefined);
    await stopAll([a, b]);
    for (const socket of between) socket.destroy();
    proxy.close();
  });

  it("lose no message on a slow link when both replace their streams", async () => {
    const a = await TestMember.start({ id: 1, dialTimeoutMs: 600_000 });
    const b = await TestMember.start({ id: 2 });
    const sockets: Socket[] = [];
    /** While this is pending, the proxy holds back b's responses on new connections. */
    let delay = Promise.resolve();
    const proxy = createServer((socket) => {
      const onwards = connect(b.port, "127.0.0.1");
      for (const end of [socket, onwards]) sockets.push(end.on("error", () => {}));
      socket.pipe(onwards);
      void delay.then(() => onwards.pipe(socket));
    });
    await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    const { port } = proxy.address() as AddressInfo;

    const count = (member: TestMember, role: "reader" | "writer") =>
      member.log.filter(({ message, fields }) =>
        `${message} ${JSON.stringify(fields)}`.match(`^established.*stream-${role}-type`),
      ).length;
    const replaceStreamsOf = async (member: TestMember) => {
      const before = count(member, "writer");
      member.transport.reconnect();
      await eventually("the member has new streams", () => count(member, "writer") >= before + 2);
    };

    try {
      a.transport.add({ id: b.id, peerUrls: [`http://127.0.0.1:${port}`] });
      introduce(b, [a]);
      await eventually("the streams are open", () => count(a, "reader") >= 2 && count(b, "reader") >= 2);

      const release = Promise.withResolvers<void>();
      delay = release.promise;
      await replaceStreamsOf(b);
      b.transport.send([heartbeat(b, a, 1)]);
      await replaceStreamsOf(a);

      // This timer fires after the one with which a would abort its dials.
      systemClock.after(2 * a.transport.limits.redialMinMs, release.resolve);
      await eventually("the message arrives", () => a.received.length === 1);
    } finally {
      await stopAll([a, b]);
      for (const socket of sockets) socket.destroy();
      proxy.close();
    }
  });

  it("connect although a response takes longer than the shortest redial interval", async () => {
    const members = [await TestMember.start({ id: 1 }), await TestMember.start({ id: 2 })];
    const proxies = members.map(({ port }) =>
      createServer((socket) => {
        const onwards = connect(port, "127.0.0.1");
        for (const end of [socket, onwards]) end.on("error", () => {});
        socket.pipe(onwards);
        setTimeout(() => onwards.pipe(socket), 200);
      }),
    );
    for (const proxy of proxies) await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
    for (const [at, proxy] of proxies.entries()) {
      const peerUrls = [`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`];
      members[1 - at]!.transport.add({ id: members[at]!.id, peerUrls });
    }
    const isReading = (member: TestMember) => member.logged(/established TCP.*stream-reader-type/);
    await eventually("both members read a stream", () => members.every(isReading), { timeoutMs: 10_000 });
    await stopAll(members);
    for (const proxy of proxies) proxy.close();
  });

  it("use POST requests when there are no streams", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    // b does not know a, so it opens no stream and rejects a's.
    a.transport.add(peerOf(b));
    a.transport.send([heartbeat(a, b, 1), append(a, b, 1, 2, 10)]);
    await eventually("both messages arrive", () => b.received.length === 2);
    assert.ok(b.logged(/failed to find remote peer in cluster/));
    await stopAll([a, b]);
  });

  it("keep appends in order in POST requests", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    a.transport.add(peerOf(b));
    a.transport.send([append(a, b, 1, 1, 2_000_000), append(a, b, 2, 1, 10), append(a, b, 3, 0, 0)]);
    await eventually("all messages arrive", () => b.received.length === 3);
    await stopAll([a, b]);
    assert.deepEqual(
      b.received.map(({ index }) => index),
      [1, 2, 3],
    );
  });

  it("report a peer from which a large message or a snapshot is arriving", async () => {
    const senders: MemberId[] = [];
    const members = await startMembers(2, { member: { reportReceiving: (id) => void senders.push(id) } });
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    a.transport.send([heartbeat(a, b)]);
    await eventually("the heartbeat arrives", () => b.received.length === 1);
    const afterHeartbeat = new Set(senders.splice(0));
    a.transport.send([append(a, b, 1, 1, 4_000_000)]);
    await eventually("the append arrives", () => b.received.length === 2);
    const afterAppend = new Set(senders.splice(0));
    await a.sendSnapshot(snapshotMessage(a, b, 42), [new Uint8Array(4_000_000)]);
    await stopAll(members);
    assert.deepEqual([[...afterHeartbeat], [...afterAppend], [...new Set(senders)]], [[], [a.id], [a.id]]);
  });

  it("reply to a member that they do not know yet", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    const urls = { localUrls: [a.url] };
    const port = a.port;
    await a.stop();
    const known = await TestMember.start({ id: 1, port, ...urls });
    known.transport.add(peerOf(b));
    known.transport.send([heartbeat(known, b, 1)]);
    await eventually("b has it", () => b.received.length === 1);
    await eventually(
      "b has recorded the sender's URL",
      () => b.logged(/added new remote peer/) !== undefined,
    );
    b.transport.send([heartbeat(b, known, 2)]);
    await eventually("the reply arrives", () => known.received.length === 1);
    await stopAll([known, b]);
  });

  it("use another URL when one does not work", async () => {
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2 });
    const dead = await TestMember.start({ id: 3 });
    await dead.stop();
    a.transport.add({ id: b.id, peerUrls: [dead.url, b.url] });
    b.transport.add(peerOf(a));
    await untilConnected([a, b]);
    a.transport.send([heartbeat(a, b)]);
    await eventually("the message arrives", () => b.received.length === 1);
    await stopAll([a, b]);
  });

  it("follow a member to its new URL", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    await b.stop();
    const moved = await TestMember.start({ id: 2 });
    introduce(moved, [a]);
    a.transport.add(peerOf(moved));
    await untilConnected([moved], 2);
    await eventually("a reaches it", () => a.transport.activePeers === 1);
    a.transport.send([heartbeat(a, moved)]);
    await eventually("it gets messages", () => moved.received.length === 1);
    await stopAll([a, moved]);
  });

  it("mark a peer active on receiving from it, despite earlier failures", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    // The streams stay open, while new requests go to a dead address.
    a.transport.add({ id: b.id, peerUrls: ["http://127.0.0.1:1"] });
    assert.equal(await a.sendSnapshot(snapshotMessage(a, b, 5), []), false);
    b.transport.send([heartbeat(b, a, 9)]);
    await eventually("a has received b's message", () => a.received.length === 1);
    assert.notEqual(a.transport.activeSinceMs(b.id), undefined);
    await stopAll(members);
  });

  it("reject messages from a removed member, and notify it", async () => {
    const members = await startMembers(3);
    const [a, b, c] = members as [TestMember, TestMember, TestMember];
    await untilConnected(members);
    for (const member of [a, b]) {
      member.removed.add(c.id);
      member.transport.remove(c.id);
    }
    await eventually("c is notified", () => c.localRemoved === 1);
    const before = a.received.length;
    c.transport.send([heartbeat(c, a, 1)]);
    a.transport.send([heartbeat(a, c, 1)]);
    await eventually(
      "c's message is rejected",
      () => a.logged(/rejected Raft message from removed member/) !== undefined,
    );
    assert.equal(a.received.length, before);
    assert.equal(a.transport.activeSinceMs(c.id), undefined);
    assert.equal(c.localRemoved, 1);
    await stopAll(members);
  });

  it("do not take the rejection of a removed member's request for the removal of its forwarder", async () => {
    const members = await Promise.all([1, 2, 3].map((id) => TestMember.start({ id })));
    const [forwarder, leader, removed] = members as [TestMember, TestMember, TestMember];
    leader.removed.add(removed.id);

    // The leader opens no stream, so the message takes the pipeline.
    forwarder.transport.add(peerOf(leader));
    forwarder.transport.send([{ ...append(removed, leader, 1, 1, 10), type: MessageType.prop }]);
    await eventually("the leader has rejected it", () => forwarder.unreachable.length > 0);
    await stopAll(members);

    assert.ok(leader.logged(/rejected Raft message from removed member/));
    assert.equal(forwarder.localRemoved, 0);
  });

  it("apply backpressure while appends are paused, without losing any", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    b.transport.pauseAppends();
    for (let i = 0; i < 40; i++) a.transport.send([append(a, b, i + 1, 1, 1_000_000)]);
    a.transport.send([heartbeat(a, b, 1)]);
    await eventually("the heartbeat arrives", () =>
      b.received.some(({ type }) => type === MessageType.heartbeat),
    );
    assert.equal(b.received.length, 1);
    b.transport.resumeAppends();
    await eventually("all appends arrive", () => b.received.length === 41);
    assert.deepEqual(a.unreachable, []);
    await stopAll(members);
  });

  it("drop and report messages when the queue is full, then continue", async () => {
    const members = await startMembers(2, { limits: { streamBytes: 1_000_000, streamTimeoutMs: 60_000 } });
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    b.transport.pauseAppends();
    let sent = 0;
    while (a.unreachable.length === 0 && sent < 2_000) {
      a.transport.send([append(a, b, ++sent, 1, 100_000)]);
      if (sent % 10 === 0) await new Promise((resolve) => setTimeout(resolve, 1));
    }
    assert.deepEqual(a.unreachable, [b.id]);
    assert.ok(a.logged(/dropped internal Raft message since sending buffer is full.*MsgApp.*streamMsgAppV2/));
    b.transport.resumeAppends();
    const probe = append(a, b, 1_000_000, 1, 10);
    const arrived = () => b.received.some(({ index }) => index === probe.index);
    await eventually("a later append arrives", () => {
      if (!arrived()) a.transport.send([probe]);
      return arrived();
    });
    await stopAll(members);
  });

  it("close a stream whose writes stall while the peer is silent", { timeout: 60_000 }, async () => {
    // Only the stall can close a stream here, however slow the host is.
    const limits = { streamStallTimeoutMs: 300, linkHeartbeatMs: 60_000, streamTimeoutMs: 60_000 };
    const members = await startMembers(2, { limits });
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    b.transport.pauseAppends();
    for (let i = 0; i < 60; i++) a.transport.send([append(a, b, i + 1, 1, 1_000_000)]);
    await eventually(
      "a times out",
      () => a.logged(/failed to write 2 on stream MsgApp v2 \(i\/o timeout\)/) !== undefined,
    );
    await eventually("the loss is reported to a", () => a.unreachable.includes(b.id));
    await stopAll(members);
  });

  it("communicate over mutual TLS", async () => {
    const ca = certificates.authority;
    const options = (server: { cert: string; key: string }) => ({
      serverTls: { ...server, ca, requestCert: true, rejectUnauthorized: true },
      tls: { clientOptions: () => ({ ...certificates.client, ca }) },
    });
    const a = await TestMember.start({ id: 1, ...options(certificates.server1) });
    const b = await TestMember.start({ id: 2, ...options(certificates.server2) });
    const stranger = await TestMember.start({ id: 3, tls: { clientOptions: () => ({ ca }) } });
    assert.match(a.url, /^https:/);
    for (const member of [a, b]) introduce(member, [a, b]);
    stranger.transport.add(peerOf(a));
    a.transport.add(peerOf(stranger));
    await untilConnected([b], 2);
    a.transport.send([append(a, b, 1, 10, 1_000)]);
    void b.sendSnapshot(snapshotMessage(b, a, 9), [new Uint8Array(500_000).fill(3)]);
    b.transport.send([heartbeat(b, a)]);
    await eventually("all messages arrive", () => b.received.length === 1 && a.received.length === 2);
    assert.deepEqual(a.snapshots.get(9), new Uint8Array(500_000).fill(3));
    await eventually(
      "the member without a certificate fails",
      () => stranger.logged(/peer deactivated again/) !== undefined,
    );
    assert.equal(stranger.transport.activePeers, 0);
    await stopAll([a, b, stranger]);
  });

  it("communicate over Unix sockets", async () => {
    const dir = await mkdtemp(join(tmpdir(), "etclite-peer-"));
    const members: TestMember[] = [];
    for (const id of [1, 2])
      members.push(await TestMember.start({ id, listenUrl: `unix://${dir}/${id}.sock` }));
    const [a, b] = members as [TestMember, TestMember];
    for (const member of members) introduce(member, members);
    await untilConnected(members);
    a.transport.send([heartbeat(a, b)]);
    await eventually("the message arrives", () => b.received.length === 1);
    await stopAll(members);
    await rm(dir, { recursive: true });
  });

  it("measure the round trip", async () => {
    const members = await startMembers(2);
    const [a] = members as [TestMember, TestMember];
    const pattern = /^etcd_network_peer_round_trip_time_seconds_count\{To="2"\} [1-9]/m;
    await eventually("it is measured", () => pattern.test(a.metrics.expose()));
    await stopAll(members);
  });
});

describe("snapshots", () => {
  const filled = (fill: number, bytes: number) => new Uint8Array(bytes).fill(fill);

  it("are delivered with their database", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    const database = [
      filled(1, 10),
      filled(2, 3_000_000),
      filled(3, 1),
      new Uint8Array(0),
      filled(4, 70_000),
    ];
    assert.equal(await a.sendSnapshot(snapshotMessage(a, b, 42), database), true);
    assert.deepEqual(b.received, [snapshotMessage(a, b, 42)]);
    assert.equal(Buffer.compare(b.snapshots.get(42)!, concatBytes(database)), 0);
    assert.deepEqual(b.disk.paths(), []);
    const toUnknownPeer = { ...snapshotMessage(a, b, 43), to: 99n as MemberId };
    assert.equal(await a.sendSnapshot(toUnknownPeer, database), false);
    assert.match(a.metrics.expose(), /^etcd_network_snapshot_send_success\{To="2"\} 1$/m);
    assert.match(b.metrics.expose(), /^etcd_network_snapshot_receive_success\{From="1"\} 1$/m);
    await stopAll(members);
  });

  it("yield to the event loop when their source pauses", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    let iterations = 0;
    const seen: number[] = [];
    const chunks = (function* () {
      for (let i = 0; i < 3; i++) {
        setImmediate(() => iterations++);
        seen.push(iterations);
        yield undefined;
      }
      yield filled(1, 10);
    })();
    const message = snapshotMessage(a, b, 42);
    const sent = new Promise((resolve) =>
      a.transport.sendSnapshot({ message, totalBytes: 10, chunks }, resolve),
    );
    assert.equal(await sent, true);
    assert.deepEqual(seen, [0, 1, 2]);
    assert.deepEqual(b.snapshots.get(42), filled(1, 10));
    await stopAll(members);
  });

  it("of many megabytes pass in constant memory", async () => {
    let written = 0;
    let held = 0;
    let heldMax = 0;
    const slowFile = {
      write: async (chunk: Uint8Array) => {
        held += chunk.length;
        heldMax = Math.max(heldMax, held);
        await new Promise((resolve) => setTimeout(resolve, 1));
        held -= chunk.length;
        written += chunk.length;
      },
      close: async () => {},
    } as unknown as DiskFile;
    const nothing = async () => {};
    const snapshotDisk: Disk = {
      list: async () => [],
      open: async () => slowFile,
      makeDir: nothing,
      rename: nothing,
      remove: nothing,
      syncDir: nothing,
    };
    const a = await TestMember.start({ id: 1 });
    const b = await TestMember.start({ id: 2, snapshotDisk, member: { receiveSnapshot: nothing } });
    introduce(a, [b]);
    introduce(b, [a]);
    await untilConnected([a, b]);
    let made = 0;
    let ahead = 0;
    function* database() {
      for (let i = 0; i < 1_000; i++) {
        made += 100_000;
        ahead = Math.max(ahead, made - written);
        yield filled(i, 100_000);
      }
    }
    assert.equal(await a.sendSnapshot(snapshotMessage(a, b, 42), database()), true);
    assert.equal(written, 100_000_000);
    assert.ok(heldMax < 3_000_000, `${heldMax} bytes at once`);
    // The difference is in the kernel's socket buffers.
    assert.ok(ahead < 30_000_000, `the source was ${ahead} bytes ahead`);
    await stopAll([a, b]);
  });

  it("that fail are reported", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    function* broken() {
      yield filled(1, 100_000);
      throw new Error("the disk is gone");
    }
    assert.equal(await a.sendSnapshot(snapshotMessage(a, b, 42), broken()), false);
    await eventually(
      "the snapshot is abandoned",
      () => b.logged(/failed to save incoming database snapshot/) !== undefined,
    );
    assert.deepEqual([b.received, [...b.snapshots], b.disk.paths()], [[], [], []]);
    await stopAll(members);
  });

  it("that do not fit are rejected before any data is sent", async () => {
    const snapshotSpace = { admit: async (bytes: number) => bytes < 1_000, failed() {}, problem: "no space" };
    const members = await startMembers(2, { member: { snapshotSpace } });
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    const chunks = (function* () {
      yield filled(1, 10);
    })();
    const snapshot = { message: snapshotMessage(a, b, 42), totalBytes: 10, storeBytes: 1_000, chunks };
    assert.equal(await new Promise((resolve) => a.transport.sendSnapshot(snapshot, resolve)), false);
    assert.ok(a.logged(/failed to send database snapshot.*507.*no space/));
    assert.equal(chunks.next().done, false);
    await stopAll(members);
  });

  it("abort an earlier one that has stalled", async () => {
    const members = await startMembers(3);
    const [a, b, c] = members as [TestMember, TestMember, TestMember];
    await untilConnected(members);
    const resumed = Promise.withResolvers<void>();
    const chunks = (function* () {
      yield filled(1, 10);
      yield resumed.promise;
    })();
    const snapshot = { message: snapshotMessage(a, b, 42), totalBytes: 10, chunks };
    const stalled = new Promise((resolve) => a.transport.sendSnapshot(snapshot, resolve));
    await eventually(
      "the first one has started",
      () => b.logged(/receiving database snapshot/) !== undefined,
    );
    assert.equal(await c.sendSnapshot(snapshotMessage(c, b, 43), [filled(2, 10)]), true);
    resumed.resolve();
    assert.equal(await stalled, false);
    assert.deepEqual([...b.snapshots.keys()], [43]);
    await stopAll(members);
  });

  it("are rejected by a member that cannot store them", async () => {
    const members = await startMembers(2);
    const [a, b] = members as [TestMember, TestMember];
    await untilConnected(members);
    b.disk.hook = ({ kind }) => (kind === "write" ? { code: "ENOSPC" } : undefined);
    const database = Array.from({ length: 200 }, (_, i) => filled(i, 100_000));
    assert.equal(await a.sendSnapshot(snapshotMessage(a, b, 42), database), false);
    assert.ok(a.logged(/failed to send database snapshot.*ENOSPC/));
    assert.deepEqual([b.received, b.disk.paths()], [[], []]);
    await stopAll(members);
  });
});
