/** Many leases on one stream, and the consistency of read-only transactions, in simulated clusters. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import {
  LeaseKeepAliveResponseSchema,
  type RequestOpSchema,
  TxnRequestSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { encodeLeaseGrantRequest, encodeLeaseId } from "../../../src/codec/lease.ts";
import type { LeaseId } from "../../../src/lib/ids.ts";
import { bytesOf } from "../clients/workload.ts";
import { healthyNetwork } from "../world/network.ts";
import { SimCluster } from "../world/sim-cluster.ts";
import type { SimMember } from "../world/sim-member.ts";
import { ClusterClient } from "./cluster-client.ts";

const slow = { timeout: 120_000 };

/** Starts three members with a one-way latency of 25 ms. */
async function started() {
  const cluster = new SimCluster({ seed: 1, size: 3, settings: { leaseCheckpointMs: 15_000 } });
  const client = new ClusterClient(cluster);
  cluster.startAll();
  await cluster.until("the cluster version", () => cluster.leader?.server?.cluster.version === "3.7.0");
  cluster.network.settings = { ...healthyNetwork, minMs: 25, maxMs: 25 };
  const leader = cluster.leader!;
  const follower = cluster.members.find((member) => member !== leader)!;
  const grant = (ids: readonly LeaseId[], ttlSeconds: number) => {
    const path = "/etcdserverpb.Lease/LeaseGrant";
    const calls = ids.map((id) =>
      client.network.call(leader, path, encodeLeaseGrantRequest({ id, ttlSeconds })),
    );
    return client.wait(Promise.all(calls));
  };
  /**
   * Sends all requests on one stream. Returns the responses as [id, TTL] and the simulated time that they
   * took.
   */
  const renew = async (member: SimMember, ids: readonly LeaseId[]) => {
    const startMs = cluster.events.nowMs;
    const responses: [bigint, number][] = [];
    const closed = Promise.withResolvers<unknown>();
    const stream = client.network.open(member, "/etcdserverpb.Lease/LeaseKeepAlive", {
      onMessage: (bytes) => {
        const { ID, TTL } = fromBinary(LeaseKeepAliveResponseSchema, bytes);
        responses.push([ID, Number(TTL)]);
      },
      onEnd: closed.resolve,
    });
    for (const id of ids) stream.send(encodeLeaseId(id));
    stream.halfClose();
    assert.equal(await client.wait(closed.promise), undefined);
    return { responses, tookMs: cluster.events.nowMs - startMs };
  };
  return { cluster, client, leader, follower, grant, renew };
}

const idsUpTo = (count: number) => Array.from({ length: count }, (_, i) => BigInt(i + 1) as LeaseId);

describe("renewals on one stream", () => {
  it("share quorum rounds and log entries, and complete in request order", slow, async () => {
    const { cluster, leader, follower, grant, renew } = await started();
    const granted = idsUpTo(1200);
    await grant(granted, 30);
    // Includes duplicates and a nonexistent lease, which needs one more quorum round than the rest.
    const ids = [-1n as LeaseId, ...granted, ...granted.slice(0, 100)];
    const commitIndex = () => leader.server!.log.commitIndex;
    for (const member of [follower, leader]) {
      // After this wait, each renewal has to reset a checkpoint through the log.
      await cluster.run(17_000);
      const before = commitIndex();
      const { responses, tookMs } = await renew(member, ids);
      assert.deepEqual(
        responses,
        ids.map((id) => [id, id < 0n ? 0 : 30]),
      );
      assert.ok(tookMs < 1000, `${tookMs} ms through ${member.name}`);
      const entries = commitIndex() - before;
      assert.ok(entries > 0 && entries < 50, `${entries} log entries`);
    }
  });

  it("do not wait for the rate-limited revocation of a mass expiry", slow, async () => {
    const { cluster, follower, grant, renew } = await started();
    const [live, last, ...others] = idsUpTo(2500);
    await grant([live!], 60);
    await grant(others, 5);
    await grant([last!], 5);
    await cluster.run(5_000);
    const { responses, tookMs } = await renew(follower, [last!, live!]);
    assert.deepEqual(responses, [
      [last, 0],
      [live, 60],
    ]);
    assert.ok(tookMs < 900, `${tookMs} ms`);
  });

  it("go to the new leader when the old one stops responding", slow, async () => {
    const { leader, follower, grant, renew } = await started();
    const ids = idsUpTo(3);
    await grant(ids, 60);
    leader.clock!.freeze();
    const { responses } = await renew(follower, ids);
    assert.deepEqual(
      responses,
      ids.map((id) => [id, 60]),
    );
  });
});

it(
  "a partitioned member serves a transaction only if it has reads and all are serializable",
  slow,
  async () => {
    type Op = MessageInitShape<typeof RequestOpSchema>;
    const { cluster, client, follower } = await started();
    for (const other of cluster.members) cluster.network.cut(follower, other);
    const key = bytesOf("k");
    const compare = [{ key, targetUnion: { case: "version", value: 0n } }] as const;
    const txn = (success: Op[], failure: Op[] = []) => ({ compare: [...compare], success, failure });
    const nested = (...ops: Op[]): Op => ({ request: { case: "requestTxn", value: txn(ops) } });
    const get = (serializable: boolean): Op => ({
      request: { case: "requestRange", value: { key, serializable } },
    });
    const cases = [
      [txn([]), false],
      [txn([nested()]), false],
      [txn([], [nested(nested())]), false],
      [txn([get(true), nested()]), false],
      [txn([get(true)], [nested(get(false))]), false],
      [txn([get(true)]), true],
      [txn([], [nested(get(true))]), true],
    ] as const;
    const calls = cases.map(([request]) =>
      client.network.call(
        follower,
        "/etcdserverpb.KV/Txn",
        toBinary(TxnRequestSchema, create(TxnRequestSchema, request)),
      ),
    );
    const results = await client.wait(Promise.all(calls));
    assert.deepEqual(
      results.map(({ kind }) => kind === "response"),
      cases.map(([, isServed]) => isServed),
    );
  },
);
