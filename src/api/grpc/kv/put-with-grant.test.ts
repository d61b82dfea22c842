import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  recordingWal,
  startTestServer,
  type TestServerOptions,
  testSettings,
} from "../../../../test/framework/test-server.ts";
import { EtcdError, GrpcCode } from "../../../codec/errors/etcd-error.ts";
import { errors } from "../../../codec/errors/table.ts";
import { encodeLeaseGrantRequest } from "../../../codec/lease.ts";
import { LeaseKind, leaseIdOf, payloadMax } from "../../../codec/lease-id.ts";
import { toBinary } from "../../../codec/messages.ts";
import type { LeaseId } from "../../../lib/ids.ts";
import { encodeUtf8 } from "../../../lib/utf8.ts";
import { leaseGrant } from "../../../state/requests/lease/lease-grant.ts";
import { LocalCall } from "../../../transport/local/local-call.ts";
import { grantMethod } from "../lease/grant.ts";
import { putMethod } from "./put.ts";

const key = encodeUtf8("k");
/** Returns a lease ID of the key, whose time of expiry is far away. */
const idOf = (count: number): LeaseId => leaseIdOf(LeaseKind.timedKey, key, payloadMax - count);

/** By default, the member writes nothing to its database. */
async function setUp({
  memtableDelayMs = 60_000,
  ...options
}: TestServerOptions & { memtableDelayMs?: number } = {}) {
  const storeLimits = { memtableBytes: 100_000, memtableDelayMs, overlayBytesMax: 1_000_000 };
  const settings = { ...testSettings, hasExpiryTimes: true, storeLimits };
  const openRecorded = options.openWal ?? recordingWal().openWal;

  /** The number of entries in each write to the WAL. */
  const syncs: number[] = [];
  const openWal: typeof openRecorded = async (...args) => {
    const opened = await openRecorded(...args);
    const save = opened.wal.save.bind(opened.wal);
    opened.wal.save = (batch, done) => {
      if (batch.entries.length > 0) syncs.push(batch.entries.length);
      save(batch, done);
    };
    return opened;
  };

  const test = await startTestServer({ ...options, settings, openWal });
  const { server } = test;
  const routes = new Map(
    [putMethod, grantMethod].map(({ path, handler }) => [path, handler(server, {} as never)]),
  );
  syncs.length = 0;

  /** Resolves with the error, if any. */
  async function send(path: string, message: Uint8Array, grantTtlSeconds?: number) {
    const metadata = new Map<string, string>();
    const call = new LocalCall(routes, {
      path,
      metadata,
      peer: { address: "", secure: true },
      grantTtlSeconds,
    });
    const outcome = call.invoke(message, (result) => (result instanceof EtcdError ? result : undefined));
    await test.run();
    return outcome;
  }

  return {
    ...test,
    syncs,
    leases: () => [...server.lessor.ids()],
    sendGrant: (id: LeaseId) => send(grantMethod.path, encodeLeaseGrantRequest({ id, ttlSeconds: 60 })),
    sendPut: (lease: LeaseId) => send(putMethod.path, toBinary("PutRequest", { key, lease })),
    putWithGrant: (lease: LeaseId, ignoreValue = false) =>
      send(putMethod.path, toBinary("PutRequest", { key, lease, prevKv: true, ignoreValue }), 60),
  };
}

describe("a put that grants its lease", () => {
  it("takes one sync, which also revokes the lease that the previous put has replaced", async () => {
    const test = await setUp();
    for (const count of [1, 2, 3, 4]) assert.equal(await test.putWithGrant(idOf(count)), undefined);

    assert.deepEqual(test.syncs, [2, 2, 3, 3]);
    assert.deepEqual(test.leases(), [idOf(3), idOf(4)]);
  });

  it("rejects a later put with the replaced lease, whose revocation would delete the key", async () => {
    const test = await setUp();
    for (const count of [1, 2]) await test.putWithGrant(idOf(count));

    assert.equal((await test.sendPut(idOf(1)))?.reason, "leaseNotFound");
    await test.pass(700);
    assert.notEqual(test.get("k"), undefined);
  });

  it("leaves the last replaced lease to the next poll", async () => {
    const test = await setUp();
    for (const count of [1, 2]) await test.putWithGrant(idOf(count));

    await test.pass(700);
    assert.deepEqual(test.leases(), [idOf(2)]);
  });

  it("revokes it as soon as the put is written to the database", async () => {
    const test = await setUp({ memtableDelayMs: 50 });
    test.server.leases.tick = () => {};
    for (const count of [1, 2]) await test.putWithGrant(idOf(count));

    await test.pass(200);
    assert.deepEqual(test.leases(), [idOf(2)]);
  });

  it("revokes it before the member stops", async () => {
    const test = await setUp();
    for (const count of [1, 2]) await test.putWithGrant(idOf(count));

    const stopped = test.server.stop();
    await test.run();
    await stopped;
    assert.deepEqual(test.leases(), [idOf(2)]);
  });

  it("revokes it at the next start after a crash", async () => {
    const { openWal } = recordingWal();
    const crashed = await setUp({ openWal });
    for (const count of [1, 2]) await crashed.putWithGrant(idOf(count));

    const test = await setUp({ openWal, hasWal: true });
    assert.deepEqual(test.leases(), [idOf(2)]);
  });

  it("does not revoke a later lease with the same ID, neither at once nor after a crash", async () => {
    const { openWal } = recordingWal();
    const test = await setUp({ openWal });
    for (const count of [1, 2]) await test.putWithGrant(idOf(count));
    await test.pass(700);
    await test.sendGrant(idOf(1));

    await test.putWithGrant(idOf(3));
    assert.ok(test.leases().includes(idOf(1)));
    assert.ok((await setUp({ openWal, hasWal: true })).leases().includes(idOf(1)));
  });

  it("keeps a replaced lease that is ordinary, or that has another key", async () => {
    const test = await setUp();
    await test.grant(7n, 60);
    await test.put("k", "v", 7n as LeaseId);
    await test.putWithGrant(idOf(1));
    await test.put("other", "v", idOf(1));
    await test.putWithGrant(idOf(2));

    await test.pass(700);
    assert.deepEqual(test.leases(), [7n, idOf(1), idOf(2)]);
  });

  it("leaves no lease if the put is rejected", async () => {
    const test = await setUp();
    assert.equal((await test.putWithGrant(idOf(1), true))?.reason, "keyNotFound");
    assert.deepEqual(test.leases(), []);
  });

  it("writes nothing if the lease exists, or is being granted", async () => {
    const test = await setUp();
    await test.sendGrant(idOf(1));
    assert.equal((await test.putWithGrant(idOf(1)))?.code, GrpcCode.unimplemented);

    const [, error] = await Promise.all([test.sendGrant(idOf(2)), test.putWithGrant(idOf(2))]);
    assert.equal(error?.code, GrpcCode.unimplemented);
    assert.equal(test.get("k"), undefined);
  });

  for (const isAdmitted of [false, true]) {
    it(`reports the error of a grant that fails ${isAdmitted ? "after" : "at"} its admission`, async () => {
      const test = await setUp();
      const propose = test.server.propose.bind(test.server);
      test.server.propose = (request, done, sender) => {
        if ((request.kind as unknown) !== leaseGrant) propose(request, done, sender);
        else if (isAdmitted) queueMicrotask(() => done!(errors.noSpace()));
        else done!(errors.noSpace());
      };

      assert.equal((await test.putWithGrant(idOf(1)))?.reason, "noSpace");
      assert.deepEqual(test.syncs, isAdmitted ? [1] : []);
    });
  }

  it("is rejected by a member with peers, which may grant the same ID", async () => {
    const test = await setUp();
    const members = test.server.cluster.members();
    test.server.cluster.members = () => [...members, ...members];

    assert.equal((await test.putWithGrant(idOf(1)))?.code, GrpcCode.unimplemented);
    assert.deepEqual(test.syncs, []);
  });
});
