/**
 * Requests to the peer port. The first byte of an input selects the endpoint and the rest is the body; 255
 * sends the rest as raw bytes.
 */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { encodeMessage } from "../../../src/codec/raft-message.ts";
import { createMessage, type Message, MessageType } from "../../../src/codec/raftpb/message.ts";
import type { RaftIndex } from "../../../src/lib/ids.ts";
import { heartbeat, snapshotMessage, TestMember } from "../../../src/peer/testing/test-member.ts";
import { withTimeout } from "../../framework/report.ts";
import type { Target } from "../target.ts";

const identity =
  "Host: a\r\nX-Server-From: 2\r\nX-Server-Version: 3.7.4\r\nX-Min-Cluster-Version: 3.0.0\r\nX-Etcd-Cluster-ID: c1\r\nX-Raft-To: 1\r\n";
const requestLines = [
  "POST /raft",
  "POST /raft/snapshot",
  "POST /leases",
  "POST /leases/internal",
  "POST /etclite/leases",
  "GET /members/hashkv",
  "POST /members/promote/2",
  "GET /raft/stream/message/2",
  "GET /raft/stream/msgapp/2",
  "GET /members",
];
const rawSelector = 255;

function withLength(message: Message): Buffer {
  const bytes = encodeMessage(message);
  const length = Buffer.alloc(8);
  length.writeBigUInt64BE(BigInt(bytes.length));
  return Buffer.concat([length, bytes]);
}

function requestOf(input: Uint8Array): Uint8Array {
  const body = input.subarray(1);
  const first = input[0] ?? 0;
  if (first === rawSelector) return body;
  const head = `${requestLines[first % requestLines.length]} HTTP/1.1\r\n${identity}Content-Length: ${body.length}\r\n\r\n`;
  return Buffer.concat([Buffer.from(head), body]);
}

export async function open(): Promise<Target> {
  const member = await TestMember.start({ id: 1 });
  const other = await TestMember.start({ id: 2 });
  const snapshot = withLength(snapshotMessage(other, member, 7));
  const forwarded = createMessage({
    type: MessageType.prop,
    from: other.id,
    to: member.id,
    index: 1 as RaftIndex,
  });
  return {
    seeds: [
      Buffer.concat([Buffer.of(0), encodeMessage(heartbeat(other, member, 3))]),
      Buffer.concat([Buffer.of(0), encodeMessage(forwarded)]),
      Buffer.concat([Buffer.of(1), snapshot, Buffer.alloc(100, 7)]),
      Buffer.of(2, 0x08, 7),
      Buffer.of(3, 0x0a, 4, 0x08, 7, 0x10, 1),
      Buffer.concat([Buffer.of(4), Buffer.from('{"revision":5}')]),
      ...[5, 6, 7, 8].map((first) => Buffer.of(first)),
      Buffer.concat([Buffer.of(rawSelector), requestOf(Buffer.of(0, 1))]),
    ],
    dictionary: requestLines,
    slowMs: 1000,
    async run(input) {
      const socket = connect(member.port, "127.0.0.1");
      socket.on("error", () => {});
      socket.write(requestOf(input));
      await assertResponds(member.port);
      socket.destroy();
      // Clear the recorded messages, which would otherwise accumulate.
      for (const list of [member.received, member.unreachable]) list.length = 0;
      member.snapshots.clear();
      const failed = member.log.splice(0).find(({ message }) => message === "peer request handler failed");
      assert.equal(failed, undefined, `a handler failed: ${JSON.stringify(failed?.fields)}`);
    },
    async close() {
      await Promise.all([member.stop(), other.stop()]);
    },
  };
}

/** Asserts that a second connection gets a response. By then, the earlier request has been read. */
async function assertResponds(port: number): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  const response = new Promise<string>((resolve, reject) => {
    socket.once("data", (bytes) => resolve(bytes.toString("latin1")));
    socket.once("error", reject);
  });
  socket.write(`GET /version HTTP/1.1\r\n${identity}\r\n`);
  assert.match(await withTimeout(response, 60_000, "another request"), /^HTTP\/1\.1 200 /);
  socket.destroy();
}
