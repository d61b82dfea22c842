/** Checks the hand-written codecs for client requests and log entries against the generated code. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, type DescMessage, fromBinary, type MessageShape, toBinary } from "@bufbuild/protobuf";
import { fromBinaryKey } from "../lib/binary-key.ts";
import type { LeaseId } from "../lib/ids.ts";
import { decodeCompactionRequest } from "./compaction.ts";
import { decodeDeleteRangeRequest } from "./delete-range.ts";
import { InternalRaftRequestSchema } from "./gen/etcdserverpb/raft_internal_pb.ts";
import * as pb from "./gen/etcdserverpb/rpc_pb.ts";
import { LeaseSchema } from "./gen/leasepb/lease_pb.ts";
import {
  decodeLeaseCheckpointRequest,
  decodeLeaseGrantRequest,
  decodeLeaseId,
  encodeLeaseCheckpointRequest,
  encodeLeaseGrantRequest,
  encodeLeaseId,
} from "./lease.ts";
import { decodeLeaseRow, encodeLeaseRow, leaseIdOfRowKey, leaseRowKey } from "./lease-row.ts";
import { decodePutRequest } from "./put.ts";
import { decodeRaftRequest, encodeRaftRequest } from "./raft-internal.ts";
import { decodeRangeRequest } from "./range.ts";
import { plainDeleteRange, plainPut, plainRange, plainTxn } from "./testing/plain.ts";
import { forSeeds, randomMessage } from "./testing/random-message.ts";
import { decodeTxnRequest } from "./txn-request.ts";
import { decodeWatchRequest } from "./watch.ts";

const rounds = 300;

function checkDecoder<Desc extends DescMessage>(
  schema: Desc,
  decode: (bytes: Uint8Array) => unknown,
  plain: (message: MessageShape<Desc>) => unknown,
): void {
  forSeeds(rounds, (random) => {
    const message = randomMessage(random, schema, { wide: true, depth: 6 });
    assert.deepEqual(decode(toBinary(schema, message)), plain(message));
  });
}

describe("requests", () => {
  it("decodes RangeRequest", () => checkDecoder(pb.RangeRequestSchema, decodeRangeRequest, plainRange));
  it("decodes PutRequest", () => checkDecoder(pb.PutRequestSchema, decodePutRequest, plainPut));
  it("decodes DeleteRangeRequest", () =>
    checkDecoder(pb.DeleteRangeRequestSchema, decodeDeleteRangeRequest, plainDeleteRange));
  it("decodes TxnRequest", () => checkDecoder(pb.TxnRequestSchema, decodeTxnRequest, plainTxn));
  it("decodes CompactionRequest", () =>
    checkDecoder(pb.CompactionRequestSchema, decodeCompactionRequest, (request) => ({
      revision: Number(request.revision),
      physical: request.physical,
    })));
  it("decodes LeaseGrantRequest", () =>
    checkDecoder(pb.LeaseGrantRequestSchema, decodeLeaseGrantRequest, (request) => ({
      ttlSeconds: Number(request.TTL),
      id: request.ID,
    })));
  it("decodes LeaseRevokeRequest and LeaseKeepAliveRequest", () => {
    checkDecoder(pb.LeaseRevokeRequestSchema, decodeLeaseId, (request) => request.ID);
    checkDecoder(pb.LeaseKeepAliveRequestSchema, decodeLeaseId, (request) => request.ID);
  });
  it("decodes LeaseCheckpointRequest", () =>
    checkDecoder(pb.LeaseCheckpointRequestSchema, decodeLeaseCheckpointRequest, (request) =>
      request.checkpoints.map((item) => ({ id: item.ID, remainingTtlSeconds: Number(item.remainingTTL) })),
    ));
  it("decodes WatchRequest", () => checkDecoder(pb.WatchRequestSchema, decodeWatchRequest, plainWatch));
});

function plainWatch({ requestUnion }: pb.WatchRequest): unknown {
  switch (requestUnion.case) {
    case "createRequest": {
      const { $typeName: _name, $unknown: _unknown, startRevision, ...create } = requestUnion.value;
      return { kind: "create", create: { ...create, startRevision: Number(startRevision) } };
    }
    case "cancelRequest":
      return { kind: "cancel", watchId: requestUnion.value.watchId };
    case "progressRequest":
      return { kind: "progress" };
    default:
      return { kind: "none" };
  }
}

describe("server-generated requests", () => {
  it("encodes leases as the generated code does", () =>
    forSeeds(rounds, (random) => {
      const options = { wide: false, depth: 2 };
      const grant = randomMessage(random, pb.LeaseGrantRequestSchema, options);
      assert.deepEqual(
        encodeLeaseGrantRequest({ ttlSeconds: Number(grant.TTL), id: grant.ID as LeaseId }),
        toBinary(pb.LeaseGrantRequestSchema, grant),
      );
      const revoke = randomMessage(random, pb.LeaseRevokeRequestSchema, { ...options, wide: true });
      assert.deepEqual(encodeLeaseId(revoke.ID as LeaseId), toBinary(pb.LeaseRevokeRequestSchema, revoke));
      const checkpoints = randomMessage(random, pb.LeaseCheckpointRequestSchema, options);
      const plain = checkpoints.checkpoints.map((item) => ({
        id: item.ID as LeaseId,
        remainingTtlSeconds: Number(item.remainingTTL),
      }));
      assert.deepEqual(
        encodeLeaseCheckpointRequest(plain),
        toBinary(pb.LeaseCheckpointRequestSchema, checkpoints),
      );
    }));
});

describe("lease rows", () => {
  it("match etcd's format", () =>
    forSeeds(rounds, (random) => {
      const row = randomMessage(random, LeaseSchema, { wide: false, depth: 1 });
      row.ID = random.pick([
        row.ID,
        -row.ID,
        2n ** 63n - 1n,
        -(2n ** 63n),
        -1n,
        2n ** 32n,
        -(2n ** 32n) - 1n,
      ]);
      const id = row.ID as LeaseId;
      const plain = {
        id,
        ttlSeconds: Number(row.TTL),
        remainingTtlSeconds: Number(row.RemainingTTL),
      };
      const bytes = toBinary(LeaseSchema, row);
      assert.deepEqual(encodeLeaseRow(plain), bytes);
      assert.deepEqual(decodeLeaseRow(bytes), plain);
      const key = new DataView(new ArrayBuffer(8));
      key.setBigInt64(0, id);
      assert.deepEqual(fromBinaryKey(leaseRowKey(id)), new Uint8Array(key.buffer));
      assert.equal(leaseIdOfRowKey(leaseRowKey(id)), id);
    }));
});

describe("InternalRaftRequest", () => {
  const header = { id: 0xfedc_ba98_7654_3210n, username: "käse", authRevision: 7 };

  it("wraps every request type so that the generated code can decode it", () => {
    const body = toBinary(pb.PutRequestSchema, create(pb.PutRequestSchema, { key: Uint8Array.of(1) }));
    for (const { number, localName } of InternalRaftRequestSchema.fields) {
      if (number === 1 || number === 100) continue;
      const bytes = encodeRaftRequest(header, number, localName === "put" ? body : new Uint8Array(0));
      const message = fromBinary(InternalRaftRequestSchema, bytes);
      assert.equal(message.header?.ID, header.id);
      assert.equal(message.header?.username, header.username);
      assert.equal(message.header?.authRevision, 7n);
      const set = InternalRaftRequestSchema.fields.filter(
        (item) => item.number > 1 && item.number !== 100 && message[item.localName as "put"] !== undefined,
      );
      assert.deepEqual(
        set.map((item) => item.localName),
        [localName],
      );
      assert.deepEqual(bytes, toBinary(InternalRaftRequestSchema, message));
      const read = decodeRaftRequest(bytes);
      const expectedBody = localName === "put" ? body : new Uint8Array(0);
      assert.deepEqual(read, { header, body: { kind: "request", field: number, bytes: expectedBody } });
    }
  });

  it("falls back to the legacy ID field when the header has no ID", () => {
    const old = create(InternalRaftRequestSchema, { ID: 9n, compaction: { revision: 5n } });
    assert.deepEqual(decodeRaftRequest(toBinary(InternalRaftRequestSchema, old)), {
      header: { id: 9n, username: "", authRevision: 0 },
      body: { kind: "request", field: 7, bytes: Uint8Array.of(0x08, 5) },
    });
  });
});
