/** The comparison must reject wrong responses, not only accept correct ones. */
import assert from "node:assert/strict";
import { it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import {
  HashKVResponseSchema,
  LeaseTimeToLiveResponseSchema,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { difference } from "./comparable.ts";

const outcome = (bytes: Uint8Array) => ({ code: 0, message: "", responses: [bytes] });

it("accepts a remaining TTL only within two seconds of etcd's", () => {
  const schema = LeaseTimeToLiveResponseSchema;
  const ttl = (TTL: bigint) => outcome(toBinary(schema, create(schema, { ID: 1n, grantedTTL: 1000n, TTL })));
  const accepts = (expected: bigint, actual: bigint) =>
    difference("/etcdserverpb.Lease/LeaseTimeToLive", ttl(expected), ttl(actual)) === undefined;
  assert.deepEqual(
    [690n, 987n, 988n, 992n, 993n, 1000n].filter((actual) => accepts(990n, actual)),
    [988n, 992n],
  );
  assert.equal(accepts(999n, 1001n), false, "more than the granted TTL");
  assert.equal(accepts(0n, -1n), false, "expired too early");
});

it("rejects a HashKV response with another hash or compact revision", () => {
  const schema = HashKVResponseSchema;
  const response = (hash: number, compactRevision: bigint) =>
    outcome(toBinary(schema, create(schema, { hash, compactRevision })));
  const accepts = (hash: number, revision: bigint) =>
    difference("/etcdserverpb.Maintenance/HashKV", response(7, 5n), response(hash, revision)) === undefined;
  assert.deepEqual(
    [accepts(7, 5n), accepts(8, 5n), accepts(7, 4n), accepts(8, 4n)],
    [true, false, false, false],
  );
});
