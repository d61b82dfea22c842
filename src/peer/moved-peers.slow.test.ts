import assert from "node:assert/strict";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { afterEach, describe, it } from "node:test";
import type { ClusterId, MemberId, RaftIndex, Term } from "../lib/ids.ts";
import { noMember } from "../lib/ids.ts";
import { eventually } from "../lib/testing/eventually.ts";
import type { Joined } from "../replication/raft/auto/protocol.ts";
import { testCertificates as certificates } from "../transport/testing/certificates.ts";
import {
  heartbeat,
  peerOf,
  snapshotMessage,
  TestMember,
  type TestMemberOptions,
  untilConnected,
} from "./testing/test-member.ts";

/** The address that a member had before its move. No server listens there. */
const oldUrl = "https://127.0.0.1:1";
const ca = certificates.authority;
const messageStreamOpened = /^established .*"stream-reader-type":"stream Message"/;

const started: TestMember[] = [];
afterEach(() => Promise.all(started.splice(0).map((member) => member.stop())));

interface Host extends Partial<TestMemberOptions> {
  /** The URLs in this member's membership, by ID. */
  readonly stored?: Record<number, string>;
  /** Replaces its own URL in its requests. */
  readonly advertises?: string;
}

async function start(id: number, { stored = {}, advertises, ...options }: Host = {}): Promise<TestMember> {
  const members = Object.entries(stored).map(([key, url]) => ({
    id: BigInt(key) as MemberId,
    name: `n${key}`,
    peerUrls: [url],
    clientUrls: [],
    isLearner: false,
  }));
  const bootstrapStatus = (): Joined => ({
    kind: "joined",
    name: `n${id}`,
    tokenDigest: "digest",
    initialCluster: "",
    decision: undefined,
    clusterId: member.transport.local.clusterId,
    memberId: member.id,
    members,
    hasLeader: false,
    leaderId: noMember,
    last: { term: 1 as Term, index: 1 as RaftIndex },
    caller: { isRemoved: false, isConnected: false, matchIndex: 0 as RaftIndex },
  });

  const localUrls: string[] = [];
  const member: TestMember = await TestMember.start({
    id,
    localUrls,
    followsMoves: true,
    serverTls: { ...certificates.server1, ca, requestCert: true, rejectUnauthorized: true },
    tls: { clientOptions: () => ({ ...certificates.client, ca }) },
    member: { bootstrapStatus },
    ...options,
  });
  localUrls.push(advertises ?? member.url);
  started.push(member);

  for (const peer of members) member.transport.add(peer);
  return member;
}

const addAt = (member: TestMember, { id }: TestMember, url: string) =>
  member.transport.add({ id, peerUrls: [url] });

function untilDelivered(from: TestMember, to: TestMember): Promise<unknown> {
  return eventually(`a message of ${from.id} reaches ${to.id}`, () => {
    from.transport.send([heartbeat(from, to)]);
    return to.received.some((message) => message.from === from.id);
  });
}

/** Unlike a message, a snapshot cannot use a stream that its receiver has opened. */
const sendSnapshot = (from: TestMember, to: TestMember) =>
  from.sendSnapshot(snapshotMessage(from, to, 9), [new Uint8Array(10)]);

/** A route to `member`. After `silence`, its connections stay open and discard all data. */
async function routeTo(member: TestMember) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    const onwards = connect(member.port, "127.0.0.1");
    for (const end of [socket, onwards]) sockets.push(end.on("error", () => {}));
    socket.pipe(onwards).pipe(socket);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));

  return {
    url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`,
    silence() {
      for (const socket of sockets) socket.unpipe().resume();
    },
    stopAccepting: () => void server.close(),
    destroy() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

describe("a member that has moved", () => {
  it("is heard again, and notices its stale address, without a restart", async () => {
    const [peer, moved] = [await start(1), await start(2, { advertises: oldUrl })];
    const [outbound, inbound] = [await routeTo(peer), await routeTo(moved)];
    try {
      // One direction at a time. An inbound stream aborts a pending dial, whose request can still arrive and
      // replace the next one's stream. That stream would end instead of becoming silent.
      addAt(peer, moved, oldUrl);
      addAt(moved, peer, outbound.url);
      await eventually("it reads from its peer", () => moved.logged(messageStreamOpened) !== undefined);
      addAt(peer, moved, inbound.url);
      await untilConnected([peer, moved]);

      inbound.stopAccepting();
      inbound.silence();
      outbound.silence();

      await untilDelivered(moved, peer);
      await eventually("it knows that no peer reaches it", () => moved.transport.isUnreached());
    } finally {
      inbound.destroy();
      outbound.destroy();
    }
  });

  it("receives a snapshot before the membership has its address", async () => {
    const leader = await start(1, { stored: { 2: oldUrl } });
    const moved = await start(2, { stored: { 1: leader.url } });
    await eventually("a snapshot arrives", () => sendSnapshot(leader, moved));
  });

  it("finds a moved peer in the membership of a third member that does not follow moves", async () => {
    const first = await start(1, { stored: { 2: oldUrl } });
    const third = await start(3, { stored: { 1: first.url, 2: oldUrl }, followsMoves: false });
    const second = await start(2, { stored: { 1: oldUrl, 3: third.url } });

    assert.equal(await second.transport.locatePeers(), true);
    await untilDelivered(second, first);
    await untilDelivered(first, second);
  });

  it("finds a moved peer that has only dialed a third member", async () => {
    const third = await start(3, { stored: { 1: oldUrl, 2: oldUrl } });
    const first = await start(1, { stored: { 2: oldUrl, 3: third.url } });
    const second = await start(2, { stored: { 1: oldUrl, 3: third.url } });
    await untilDelivered(third, first);
    await eventually("the third member reaches the first", () => sendSnapshot(third, first));

    await second.transport.locatePeers();
    await untilDelivered(second, first);
  });

  it("finds a peer at the address of another", async () => {
    const first = await start(1, { stored: { 2: oldUrl } });
    const second = await start(2, { stored: { 1: oldUrl, 3: first.url } });

    await second.transport.locatePeers();
    await untilDelivered(second, first);
  });

  it("takes neither itself nor another cluster for a peer", async () => {
    const foreign = await start(3, { clusterId: 0xf0n as ClusterId, stored: { 1: oldUrl } });
    const member = await start(2, { stored: { 3: foreign.url } });
    member.transport.add({ id: 1n as MemberId, peerUrls: [member.url] });

    assert.equal(await member.transport.locatePeers(), false);
  });
});

describe("a reported address", () => {
  it("is ignored unless peers are authenticated", async () => {
    const leader = await start(1, { stored: { 2: oldUrl }, followsMoves: false });
    const moved = await start(2, { stored: { 1: leader.url } });
    await untilDelivered(leader, moved);

    const third = await start(3, { stored: { 2: moved.url } });
    leader.transport.add(peerOf(third));
    await leader.transport.locatePeers();
    assert.deepEqual(leader.transport.peer(moved.id)!.urls, [oldUrl]);
  });

  it("is ignored if it is malformed or has no TLS", async () => {
    const leader = await start(1, { stored: { 2: oldUrl } });
    const advertises = "http://127.0.0.1:2,unix://socket:2,nonsense,https://127.0.0.1:3";
    const moved = await start(2, { stored: { 1: leader.url }, advertises });

    await untilDelivered(leader, moved);
    assert.deepEqual(leader.transport.peer(moved.id)!.urls, [oldUrl, "https://127.0.0.1:3"]);
  });

  it("does not divert requests from a member to a copy of it", async () => {
    const leader = await start(1);
    const original = await start(2);
    addAt(original, leader, oldUrl);
    leader.transport.add(peerOf(original));
    await untilDelivered(original, leader);

    const copy = await start(2, { stored: { 1: leader.url } });
    await untilDelivered(leader, copy);

    assert.equal(await sendSnapshot(leader, original), true);
    assert.deepEqual([original.snapshots.size, copy.snapshots.size], [1, 0]);
  });
});
