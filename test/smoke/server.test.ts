/** The end-to-end test of `npm test`: server processes, started from source, as a client observes them. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinary } from "@bufbuild/protobuf";
import { KV } from "../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { Cluster } from "../framework/cluster/cluster.ts";
import type { ClusterMember } from "../framework/cluster/member.ts";
import { scratchDir } from "../framework/scratch.ts";
import { bytesOf, type Event, encodeRequest, eventOf, pathOf, textOf } from "../framework/test-client.ts";

/** Only detects a hang. On an idle host, each test takes a few seconds. */
const options = { timeout: 600_000 };

const startCluster = (size: number) => Cluster.start({ size, dir: scratchDir("smoke") });

/** Puts a key, and returns the event that every watcher must receive for it. */
async function put(member: ClusterMember, key: string, value: string): Promise<Event> {
  return { key, value, lease: 0n, revision: await member.client.put(key, value) };
}

/** Collects the events from revision 1 on. */
function watch(member: ClusterMember) {
  const events: Event[] = [];
  const call = member.client.watchAll(1, (response) => events.push(...response.events.map(eventOf)));

  return {
    /** Waits for as many events as `expected` has, compares them, and ends the watch. */
    async assertReceives(expected: readonly Event[]): Promise<void> {
      await eventually(`${member.name} has sent all events`, () => events.length >= expected.length);
      call.cancel();
      assert.deepEqual(events, expected);
    },
  };
}

/**
 * Asserts that the member has exactly these writes, each to a different key, as its data and as its history.
 */
async function assertServes(member: ClusterMember, writes: readonly Event[]): Promise<void> {
  const { rows } = await member.client.readAll(0);
  const stored = rows.map(({ key, value, lease, modRevision }) => ({
    key,
    value,
    lease,
    revision: modRevision,
  }));
  assert.deepEqual(stored, writes);

  await watch(member).assertReceives(writes);
}

describe("acknowledged writes reach a watcher and survive SIGKILL", () => {
  it("on one member", options, async (t) => {
    const cluster = await startCluster(1);
    t.after(() => cluster.close());
    const member = cluster.members[0]!;

    const watcher = watch(member);
    const writes = [await put(member, "a", "1"), await put(member, "b", "2")];
    await watcher.assertReceives(writes);

    await member.kill();
    await cluster.startAll();
    await assertServes(member, writes);
  });

  it("on three members", options, async (t) => {
    const cluster = await startCluster(3);
    t.after(() => cluster.close());
    const leader = await cluster.waitForLeader();
    const [first, second] = cluster.members.filter((member) => member !== leader) as [
      ClusterMember,
      ClusterMember,
    ];

    const watcher = watch(second);
    const writes = [await put(leader, "a", "1"), await put(first, "b", "2")];

    await leader.kill();
    await cluster.waitForLeader();
    writes.push(await put(first, "c", "3"));
    await watcher.assertReceives(writes);

    // The former leader lacks the last write, and must get it from a peer's disk.
    await Promise.all([first.kill(), second.kill()]);
    await cluster.startAll();
    for (const member of cluster.members) await assertServes(member, writes);
  });
});

/** Reads a key over gRPC-web. Each message follows a flag byte and its length in four bytes. */
async function getOverGrpcWeb({ url }: ClusterMember, key: string): Promise<string | undefined> {
  const request = encodeRequest(KV.method.range, { key: bytesOf(key) });
  const response = await fetch(url + pathOf(KV.method.range), {
    method: "POST",
    headers: { "content-type": "application/grpc-web+proto" },
    body: Uint8Array.of(0, 0, 0, 0, request.length, ...request),
  });

  const body = Buffer.from(await response.arrayBuffer());
  const { kvs } = fromBinary(KV.method.range.output, body.subarray(5, 5 + body.readUInt32BE(1)));
  return kvs[0] && textOf(kvs[0].value);
}

it("one port serves JSON, gRPC-web and gRPC", options, async (t) => {
  const cluster = await startCluster(1);
  t.after(() => cluster.close());
  const member = cluster.members[0]!;

  await member.postPut("greeting", "hello");
  assert.equal(await getOverGrpcWeb(member, "greeting"), "hello");
  assert.equal(await member.client.get("greeting"), "hello");
});
