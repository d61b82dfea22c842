/**
 * Regression tests for authorization bypasses that were found in etcd. Two further advisories concern TLS and
 * are tested against a full server in test/integration/processes/tls-callers.test.ts: GHSA-3wh4-j44w-pg92
 * (with a separate HTTP port, the gRPC port accepted revoked certificates) and GHSA-6vch-q96h-7gc3
 * (unfinished handshakes could hold an unlimited number of connections).
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { create } from "@bufbuild/protobuf";
import { errors } from "../../../src/codec/errors/table.ts";
import {
  type AlarmRequest_AlarmAction,
  Cluster,
  KV,
  Lease,
  Maintenance,
  PutRequestSchema,
  RangeRequestSchema,
  RequestOpSchema,
  TxnRequestSchema,
  Watch,
  type WatchResponse,
} from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

const fromKey = new Uint8Array(1);

describe("authorization advisories", () => {
  let server: SecuredServer;
  let root: string;
  /** May read only the key "readable" and write only the key "writable". */
  let eve: string;

  const assertRejected = (response: Promise<unknown>, error: { readonly text: string }) =>
    assert.rejects(response, (reason: Error) => {
      assert.equal(reason.message, error.text);
      return true;
    });
  const put = (key: string, as: string, lease = 0n) =>
    server.call(KV.method.put, { key: bytes(key), value: bytes("v"), lease }, as);
  const txn = (request: Parameters<typeof create<typeof TxnRequestSchema>>[1], as: string) =>
    server.call(KV.method.txn, request!, as);
  const opOf = (request: Parameters<typeof create<typeof RequestOpSchema>>[1]) =>
    create(RequestOpSchema, request);
  const nested = (op: ReturnType<typeof opOf>) =>
    opOf({
      request: {
        case: "requestTxn",
        value: create(TxnRequestSchema, { success: [op] }),
      },
    });
  const putOp = (value: { key: string; prevKv?: boolean; lease?: bigint }) =>
    opOf({
      request: {
        case: "requestPut",
        value: create(PutRequestSchema, { ...value, key: bytes(value.key), value: bytes("new") }),
      },
    });

  before(async () => {
    server = await SecuredServer.start();
    await server.addUser("eve");
    await server.addRole("some");
    await server.grant("some", 0, "readable");
    await server.grant("some", 1, "writable");
    await server.grantRole("eve", "some");
    await server.enable();
    root = await server.login("root");
    eve = await server.login("eve");
    for (const key of ["readable", "secret", "writable", "z"]) await put(key, root);
  });
  after(() => server?.stop());

  it("CVE-2026-33413: member, alarm, lease and compaction calls require authorization", async () => {
    const list = (as?: string) => server.call(Cluster.method.memberList, {}, as);
    await assertRejected(list(), errors.userEmpty);
    await list(eve);
    const alarm = (action: AlarmRequest_AlarmAction, as?: string) =>
      server.call(Maintenance.method.alarm, { action, alarm: 1, memberID: 1n }, as);
    await assertRejected(alarm(1), errors.userEmpty);
    await assertRejected(alarm(1, eve), errors.permissionDenied);
    await assertRejected(alarm(2, eve), errors.permissionDenied);
    assert.deepEqual(server.server.status.alarms(), []);
    const grant = (as?: string) => server.call(Lease.method.leaseGrant, { TTL: 10n }, as);
    await assertRejected(grant(), errors.userEmpty);
    const compact = (as?: string) => server.call(KV.method.compact, { revision: 1n }, as);
    await assertRejected(compact(), errors.userEmpty);
    await assertRejected(compact(eve), errors.permissionDenied);
    assert.equal(server.server.store.compactRevision, -1);
  });

  it("as in etcd, an alarm is reported before missing credentials or permissions", async () => {
    const alarm = (action: AlarmRequest_AlarmAction) =>
      server.call(Maintenance.method.alarm, { action, alarm: 1, memberID: 1n }, root);
    const touch = (as?: string) =>
      server.call(KV.method.put, { key: bytes("secret"), ignoreValue: true }, as);
    await alarm(1);
    await assertRejected(touch(), errors.noSpace);
    await assertRejected(touch(eve), errors.noSpace);
    await alarm(2);
    await assertRejected(touch(), errors.userEmpty);
    await assertRejected(touch(eve), errors.permissionDenied);
  });

  it("CVE-2026-33343: a nested transaction requires the same permissions", async () => {
    const secretRead = opOf({
      request: {
        case: "requestRange",
        value: create(RangeRequestSchema, { key: bytes("secret") }),
      },
    });
    for (const op of [secretRead, putOp({ key: "secret" })]) {
      for (const depth of [1, 2, 5]) {
        let request = op;
        for (let i = 0; i < depth; i++) request = nested(request);
        await assertRejected(txn({ success: [request] }, eve), errors.permissionDenied);
        await assertRejected(txn({ failure: [request] }, eve), errors.permissionDenied);
      }
    }
    await txn({ success: [nested(nested(putOp({ key: "writable" })))] }, eve);
  });

  it("CVE-2026-44283 (issue 21681): a put in a transaction does not leak an unreadable previous value", async () => {
    const curious = putOp({ key: "writable", prevKv: true });
    await assertRejected(txn({ success: [curious] }, eve), errors.permissionDenied);
    await assertRejected(txn({ success: [nested(curious)] }, eve), errors.permissionDenied);
    await txn({ success: [putOp({ key: "writable" })] }, eve);
  });

  it("CVE-2026-44283 (issue 21681): a put in a transaction cannot attach a key to another user's lease", async () => {
    await server.call(Lease.method.leaseGrant, { ID: 5n, TTL: 1000n }, root);
    await put("secret", root, 5n);
    await assertRejected(put("writable", eve, 5n), errors.permissionDenied);
    const binding = putOp({ key: "writable", lease: 5n });
    await assertRejected(txn({ success: [binding] }, eve), errors.permissionDenied);
    await assertRejected(txn({ failure: [nested(binding)] }, eve), errors.permissionDenied);
    const names = server.call(Lease.method.leaseTimeToLive, { ID: 5n, keys: true }, eve);
    await assertRejected(names, errors.permissionDenied);
  });

  it("GHSA-xg4h-6gfc-h4m8: read permission on one key does not allow watching all later keys", async () => {
    const open = watch({ key: bytes("readable"), rangeEnd: fromKey }, eve);
    const [response] = await open.first(1);
    assert.equal(response!.canceled, true);
    assert.match(response!.cancelReason, /permission denied/);
    open.call.cancel();

    const allowed = watch({ key: bytes("readable"), rangeEnd: new Uint8Array(0) }, eve);
    assert.equal((await allowed.first(1))[0]!.canceled, false);
    await put("z", root);
    await put("readable", root);
    const events = (await allowed.first(2))[1]!.events;
    assert.deepEqual(
      events.map(({ kv }) => new TextDecoder().decode(kv?.key)),
      ["readable"],
    );
    allowed.call.cancel();
  });

  function watch(value: { key: Uint8Array; rangeEnd: Uint8Array }, as: string) {
    const responses: WatchResponse[] = [];
    let notify = () => {};
    const onResponse = (response: WatchResponse) => {
      responses.push(response);
      notify();
    };
    const request = { requestUnion: { case: "createRequest" as const, value } };
    const call = server.client.stream(Watch.method.watch, [request], onResponse, { token: as });
    const first = async (count: number) => {
      while (responses.length < count) {
        await new Promise<void>((resolve) => {
          notify = resolve;
        });
      }
      return responses;
    };
    return { call, first };
  }
});
