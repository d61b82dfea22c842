/** Tests the peer port with an independent HTTP client. The texts and statuses are etcd's. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { after, before, describe, it } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { errors } from "../../codec/errors/table.ts";
import {
  LeaseKeepAliveRequestSchema,
  LeaseKeepAliveResponseSchema,
} from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import { encodeMessage } from "../../codec/raft-message.ts";
import { createMessage, type Message, MessageType } from "../../codec/raftpb/message.ts";
import type { LeaseId, MemberId } from "../../lib/ids.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import type { Member } from "../../state/membership/member.ts";
import { fetchLeaseTimes, promote, renewLeases } from "../requests/leader.ts";
import { heartbeat, peerOf, requestOptions, snapshotMessage, TestMember } from "../testing/test-member.ts";

const identity = {
  "X-Server-From": "2",
  "X-Server-Version": "3.7.4",
  "X-Min-Cluster-Version": "3.0.0",
  "X-Etcd-Cluster-ID": "c1",
};

describe("the peer port", () => {
  let member: TestMember;
  let other: TestMember;
  let isBehind = false;
  let isStopping = false;

  const members = [
    {
      id: 1n as MemberId,
      name: "one",
      peerUrls: ["http://a:1"],
      clientUrls: ["http://a:2"],
      isLearner: false,
    },
    {
      id: 0xffff_ffff_ffff_fff1n as MemberId,
      name: "",
      peerUrls: ["http://b:1"],
      clientUrls: [],
      isLearner: true,
    },
  ];

  before(async () => {
    member = await TestMember.start({
      id: 1,
      limits: { leaseWaitMs: 50, messageBytes: 100_000 },
      member: {
        cluster: { members: () => members, downgrade: { enabled: true, targetVersion: "3.6.0" } },
        reconfiguration: {
          promoteHere: async (id) => {
            if (id === 1n) throw errors.memberNotLearner();
            if (id === 3n) throw errors.learnerNotReady();
            if (id === 4n) throw errors.memberNotEnoughStarted();
            if (id !== members[1]!.id) throw errors.memberNotFound();
            return members;
          },
        },
        linearizable: (ready, failed) => {
          if (isStopping) failed(errors.stopped());
          else if (!isBehind) queueMicrotask(ready);
        },
        leaseCalls: {
          renewHere: async (ids) => {
            if (ids.includes(6n as LeaseId)) throw errors.notLeader();
            return ids.map((id) => (id === 5n ? 60 : 0));
          },
          timesHere: async (id, withKeys) => {
            if (id === 6n) throw errors.notLeader();
            if (id !== 5n) throw errors.leaseNotFound();
            const keys = withKeys ? [new Uint8Array([1]), new Uint8Array([2, 3])] : [];
            return { remainingSeconds: 30, grantedTtlSeconds: 60, keys };
          },
        },
      },
    });
    other = await TestMember.start({ id: 2 });
    member.transport.add(peerOf(other));
  });
  after(async () => {
    await member?.stop();
    await other?.stop();
  });

  interface RequestSpec {
    readonly method?: string;
    readonly headers?: Record<string, string>;
    readonly body?: Uint8Array | string;
  }

  async function request(path: string, { method = "GET", headers = identity, body }: RequestSpec = {}) {
    const withBody = body === undefined ? {} : { body };
    const response = await fetch(`${member.url}${path}`, { method, headers, ...withBody } as RequestInit);
    return { status: response.status, text: await response.text(), headers: response.headers };
  }

  const post = (message: Message, headers: Record<string, string> = identity) =>
    request("/raft", { method: "POST", headers, body: encodeMessage(message) });

  it("accepts a Raft message", async () => {
    const response = await post(heartbeat(other, member, 3));
    assert.equal(response.status, 204);
    assert.equal(response.headers.get("x-etcd-cluster-id"), "c1");
    assert.deepEqual(member.received.at(-1), heartbeat(other, member, 3));
  });

  it("rejects malformed and oversized messages", async () => {
    const body = new Uint8Array([0xff, 0xff, 0xff]);
    const response = await request("/raft", { method: "POST", body });
    assert.deepEqual([response.status, response.text], [400, "error unmarshalling raft message\n"]);
    const large = await request("/raft", { method: "POST", body: new Uint8Array(100_001) });
    assert.deepEqual([large.status, large.text], [400, "error reading raft message\n"]);
    const snapshot = await post(snapshotMessage(other, member, 3));
    assert.equal(snapshot.status, 400);
  });

  it("rejects wrong HTTP methods", async () => {
    for (const [path, method, allowed] of [
      ["/raft", "GET", "POST"],
      ["/raft/snapshot", "PUT", "POST"],
      ["/raft/stream/message/2", "POST", "GET"],
      ["/members", "POST", "GET"],
      ["/version", "DELETE", "GET"],
    ] as const) {
      const response = await request(path, { method });
      assert.equal(response.status, 405, path);
      assert.equal(response.text, "Method Not Allowed\n");
      assert.equal(response.headers.get("allow"), allowed);
    }
    assert.equal((await request("/leases")).status, 405);
  });

  it("rejects requests from another cluster", async () => {
    for (const path of ["/raft", "/raft/snapshot", "/raft/stream/message/2"]) {
      const method = path.includes("stream") ? "GET" : "POST";
      const response = await request(path, { method, headers: { ...identity, "X-Etcd-Cluster-ID": "c2" } });
      assert.deepEqual([response.status, response.text], [412, "cluster ID mismatch\n"], path);
      assert.equal(response.headers.get("x-etcd-cluster-id"), "c1");
    }
    assert.ok(member.logged(/request cluster ID mismatch/));
  });

  const versions = [
    ["too old", { "X-Server-Version": "2.3.8" }],
    ["unsaid", { "X-Server-Version": "" }],
    ["too new", { "X-Min-Cluster-Version": "3.8.0" }],
    ["none", { "X-Server-Version": "new" }],
  ] as const;
  for (const [name, header] of versions) {
    it(`rejects a version that is ${name}`, async () => {
      const response = await post(heartbeat(other, member), { ...identity, ...header });
      assert.deepEqual([response.status, response.text], [412, "incompatible version\n"]);
    });
  }

  it("accepts compatible versions", async () => {
    for (const version of ["3.0.0", "3.6.11", "3.8.0-alpha.0", "4.0.0"]) {
      const response = await post(heartbeat(other, member), { ...identity, "X-Server-Version": version });
      assert.equal(response.status, 204, version);
    }
  });

  it("rejects removed senders and misaddressed messages", async () => {
    member.removed.add(9n as MemberId);
    const gone = await post({ ...heartbeat(other, member), from: 9n as MemberId });
    assert.deepEqual(
      [gone.status, gone.text],
      [403, '{"message":"cannot process message from removed member"}'],
    );
    const stream = await request("/raft/stream/message/9", { headers: { ...identity, "X-Raft-To": "1" } });
    assert.deepEqual([stream.status, stream.text], [410, "removed member\n"]);
    const mismatch = await post({ ...heartbeat(other, member), to: 3n as MemberId });
    assert.deepEqual(
      [mismatch.status, mismatch.text],
      [403, '{"message":"cannot process message to mismatch member"}'],
    );
  });

  it("rejects stream requests that are malformed, misaddressed or from unknown members", async () => {
    const cases = [
      ["/raft/stream/message/7", "1", 404, "error sender not found\n"],
      ["/raft/stream/message/xyz", "1", 404, "invalid from\n"],
      ["/raft/stream/msgappv2/2", "1", 404, "invalid path\n"],
      ["/raft/stream/message/2", "3", 412, "to field mismatch\n"],
      ["/raft/stream/msgapp/2", "", 412, "to field mismatch\n"],
    ] as const;
    for (const [path, to, status, text] of cases) {
      const response = await request(path, { headers: { ...identity, "X-Raft-To": to } });
      assert.deepEqual([response.status, response.text], [status, text], path);
      assert.equal(response.headers.get("x-server-version"), "3.7.5");
    }
  });

  it("responds to probes", async () => {
    const before = Date.now();
    const response = await request("/raft/probing", { headers: {} });
    const health = JSON.parse(response.text) as { OK: boolean; Now: string };
    assert.equal(health.OK, true);
    const now = Date.parse(health.Now);
    assert.ok(now > before - 10_000 && now < Date.now() + 10_000);
  });

  it("lists members and versions", async () => {
    const members = await request("/members", { headers: {} });
    assert.equal(members.headers.get("x-etcd-cluster-id"), "c1");
    assert.equal(
      members.text,
      '[{"id":1,"peerURLs":["http://a:1"],"name":"one","clientURLs":["http://a:2"]},' +
        '{"id":18446744073709551601,"peerURLs":["http://b:1"],"isLearner":true}]\n',
    );
    const version = await request("/version", { headers: {} });
    assert.equal(version.text, '{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}');
  });

  it("renews leases for followers", async () => {
    const renew = async (id: bigint) => {
      const body = toBinary(LeaseKeepAliveRequestSchema, create(LeaseKeepAliveRequestSchema, { ID: id }));
      const response = await fetch(`${member.url}/leases`, { method: "POST", body });
      return { status: response.status, body: new Uint8Array(await response.arrayBuffer()) };
    };
    const renewed = await renew(5n);
    assert.equal(renewed.status, 200);
    assert.equal(fromBinary(LeaseKeepAliveResponseSchema, renewed.body).TTL, 60n);
    const text = ({ body }: { body: Uint8Array }) => new TextDecoder().decode(body);
    const missing = await renew(4n);
    assert.deepEqual([missing.status, text(missing)], [404, "lease not found\n"]);
    const demoted = await renew(6n);
    assert.deepEqual([demoted.status, text(demoted)], [400, "not a primary lessor\n"]);
    isBehind = true;
    const behind = await renew(5n);
    isBehind = false;
    assert.deepEqual(
      [behind.status, text(behind)],
      [408, "waiting for node to catch up its applied index has timed out\n"],
    );
    const large = await request("/leases", { method: "POST", body: new Uint8Array(70_000) });
    assert.equal(large.status, 413);
    const malformed = await request("/leases", { method: "POST", body: new Uint8Array([0xff]) });
    assert.deepEqual([malformed.status, malformed.text], [400, "error unmarshalling request\n"]);
  });

  const leader = (): Member => ({ ...members[0]!, peerUrls: [member.url] });

  it("serves etclite's lease requests", async () => {
    const renew = (...ids: bigint[]) => renewLeases(leader(), ids as LeaseId[], requestOptions);
    const times = (id: bigint, withKeys: boolean) =>
      fetchLeaseTimes(leader(), id as LeaseId, withKeys, requestOptions);
    const notFound = { message: errors.leaseNotFound.text };
    assert.deepEqual(await renew(5n), [60]);
    assert.deepEqual(await renew(4n), [0]);
    assert.deepEqual(await renew(-4n, 5n, 7n), [0, 60, 0]);
    await assert.rejects(renew(5n, 6n), /not a primary lessor/);
    const batch = (bytes: number) =>
      request("/etclite/leases", { method: "POST", body: new Uint8Array(bytes) });
    assert.equal((await batch(7)).status, 400);
    assert.equal((await batch(8008)).status, 413);
    await assert.rejects(renew(6n), /lease: unknown error\(not a primary lessor\)/);
    const keys = [new Uint8Array([1]), new Uint8Array([2, 3])];
    assert.deepEqual(await times(5n, true), { remainingSeconds: 30, grantedTtlSeconds: 60, keys });
    assert.deepEqual(await times(5n, false), { remainingSeconds: 30, grantedTtlSeconds: 60, keys: [] });
    await assert.rejects(times(4n, true), notFound);
    await assert.rejects(times(6n, true), /not a primary lessor/);
    isBehind = true;
    await assert.rejects(renew(5n), { message: errors.timeoutWaitAppliedIndex.text });
    isBehind = false;
    await assert.rejects(
      renewLeases({ ...leader(), peerUrls: [] }, [5n as LeaseId], requestOptions),
      /no peer URL/,
    );
  });

  it("promotes learners for followers", async () => {
    const requestPromotion = (id: bigint) => promote(leader(), id as MemberId, undefined, requestOptions);
    assert.deepEqual(await requestPromotion(members[1]!.id), members);
    await assert.rejects(requestPromotion(1n), { message: errors.memberNotLearner.text });
    await assert.rejects(requestPromotion(2n), { message: errors.memberNotFound.text });
    await assert.rejects(requestPromotion(3n), { message: errors.learnerNotReady.text });
    await assert.rejects(requestPromotion(4n), { message: errors.memberNotEnoughStarted.text });
    const post = async (id: string) => {
      const { status, text } = await request(`/members/promote/${id}`, { method: "POST" });
      return [status, text];
    };
    assert.deepEqual(await post("x"), [404, "member x not found in cluster\n"]);
    assert.deepEqual(await post("2"), [404, "membership: ID not found\n"]);
    assert.deepEqual(await post("1"), [412, "membership: can only promote a learner member\n"]);
    assert.deepEqual(await post("3"), [412, `${errors.learnerNotReady.text}\n`]);
    assert.equal((await request("/members/promote/1")).headers.get("allow"), "POST");
  });

  it("reports whether a downgrade is in progress", async () => {
    const path = "/downgrade/enabled";
    const response = await request(path);
    assert.deepEqual([response.status, response.text], [200, "true"]);
    assert.equal(response.headers.get("x-etcd-cluster-id"), "c1");
    assert.equal((await request(path, { method: "POST" })).status, 405);
    isStopping = true;
    const late = await request(path);
    isStopping = false;
    assert.deepEqual([late.status, late.text], [500, `failed linearized read: ${errors.stopped.text}\n`]);
  });

  it("responds with 404 to other paths", async () => {
    const unknown = await request("/members/else?x=1", { method: "POST", body: "abc" });
    assert.deepEqual([unknown.status, unknown.text], [404, "404 page not found\n"]);
    // A client that does not normalize the path: "//x" is part of the path, not a host.
    const socket = connect(Number(new URL(member.url).port), "127.0.0.1");
    socket.write("GET //x/members HTTP/1.1\r\nHost: a\r\n\r\n");
    const odd = String(await new Promise<Buffer>((resolve) => socket.once("data", resolve)));
    socket.destroy();
    assert.match(odd, /^HTTP\/1\.1 404 /);
  });

  it("rejects malformed snapshot uploads", async () => {
    const empty = await request("/raft/snapshot", { method: "POST", body: new Uint8Array(0) });
    assert.deepEqual([empty.status, empty.text], [400, "failed to decode raft message (unexpected EOF)\n"]);
    const framed = (message: Message) => {
      const bytes = encodeMessage(message);
      const body = new Uint8Array(8 + bytes.length);
      new DataView(body.buffer).setBigUint64(0, BigInt(bytes.length));
      body.set(bytes, 8);
      return body;
    };
    const vote = createMessage({ type: MessageType.vote, from: other.id, to: member.id });
    const wrong = await request("/raft/snapshot", { method: "POST", body: framed(vote) });
    assert.deepEqual([wrong.status, wrong.text], [400, "wrong raft message type\n"]);
    const huge = await request("/raft/snapshot", { method: "POST", body: new Uint8Array(8).fill(0x7f) });
    assert.equal(huge.status, 400);
    assert.match(huge.text, /error limit exceeded/);
    const removed = { ...snapshotMessage(other, member, 5), from: 9n as MemberId };
    assert.equal((await request("/raft/snapshot", { method: "POST", body: framed(removed) })).status, 403);
    assert.equal(member.snapshots.size, 0);
    assert.match(member.metrics.expose(), /^etcd_network_snapshot_receive_failures\{From="2"\} [1-9]/m);
  });

  it("serves many concurrent requests", async () => {
    const before = member.received.length;
    await Promise.all(Array.from({ length: 200 }, (_, i) => post(heartbeat(other, member, i))));
    await eventually("all messages arrive", () => member.received.length === before + 200);
  });
});
