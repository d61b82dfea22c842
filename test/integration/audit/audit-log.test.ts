/**
 * Tests that, on every protocol, the audit log records who changed which keys and who was denied, and never
 * records values.
 */

import assert from "node:assert/strict";
import { after, describe, it } from "node:test";
import type { DescMethod } from "@bufbuild/protobuf";
import { Cluster, KV, Lease, Maintenance, Watch } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { Lock } from "../../../src/codec/gen/v3lockpb/v3lock_pb.ts";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import { AuditLog } from "../../../src/server/audit/audit-log.ts";
import { pathOf } from "../../framework/test-client.ts";
import {
  connectCaller,
  grpcCaller,
  grpcWebCaller,
  jsonCaller,
  type ProtocolClient,
} from "../auth/protocols.ts";
import { bytes, SecuredServer } from "../auth/secured-server.ts";

type Line = Readonly<Record<string, unknown>>;

const protocols: readonly ((server: SecuredServer) => ProtocolClient)[] = [
  grpcCaller,
  jsonCaller,
  grpcWebCaller,
  connectCaller,
];

/** Password hashing is slow on a loaded host. */
const slow = { timeout: 120_000 };

describe("audit log", () => {
  const texts: string[] = [];
  let nowMs = Date.UTC(2026, 0, 31, 12);
  const audit = new AuditLog({ write: (line) => void texts.push(line), wallMs: () => nowMs });
  let server: SecuredServer;
  const tokens: Record<string, string> = {};

  // Setup is a test rather than a hook, because some runtimes do not allow long-running hooks.
  it("starts", slow, async () => {
    server = await SecuredServer.start({ trustCertificates: true }, audit);
    await server.addUser("alice");
    await server.addRole("editor");
    await server.grant("editor", 2, "a", "b");
    await server.grantRole("alice", "editor");
    await server.enable();
    for (const name of ["root", "alice"]) tokens[name] = await server.login(name);
  });
  after(() => server?.stop());

  /** Makes a call and returns its audit records, after checking and removing their time and address. */
  async function linesOf(
    method: DescMethod,
    request: object,
    name: string | undefined,
    protocol = grpcCaller(server),
  ): Promise<Line[]> {
    texts.length = 0;
    await protocol.call(method, request, name && (tokens[name] ?? name));
    return texts.map((text) => {
      assert.match(text, /^\{.*\}\n$/);
      const { time, address, ...line } = JSON.parse(text) as Line;
      assert.equal(time, new Date(nowMs).toISOString());
      assert.match(String(address), /^127\.0\.0\.1:\d+$/);
      return line;
    });
  }

  const revision = (): number => server.server.store.revision;

  for (const open of protocols) {
    it(`records each change and each denial over ${open({} as SecuredServer).name}`, slow, async () => {
      nowMs += 1;
      const protocol = open(server);
      const putRequest = { key: bytes("a1"), value: bytes("a secret value") };
      const by = { user: "alice", call: "/etcdserverpb.KV/Put" };
      const changed = await linesOf(KV.method.put, putRequest, "alice", protocol);
      assert.deepEqual(changed, [{ ...by, changes: [{ put: "a1" }], revision: revision() }]);
      const denied = await linesOf(KV.method.put, { ...putRequest, key: bytes("x") }, "alice", protocol);
      assert.deepEqual(denied, [{ ...by, request: { key: "x" }, refused: "etcdserver: permission denied" }]);
      const [anonymous] = await linesOf(KV.method.range, { key: bytes("a1") }, undefined, protocol);
      assert.equal(anonymous?.["refused"], "etcdserver: user name is empty");
      const [impostor] = await linesOf(KV.method.range, { key: bytes("a1") }, "made.1", protocol);
      assert.equal(impostor?.["refused"], "etcdserver: invalid auth token");
    });
  }

  it("records deleted ranges with their key count, and omits calls that change nothing", slow, async () => {
    await linesOf(KV.method.put, { key: bytes("a2") }, "root");
    await linesOf(KV.method.put, { key: bytes("a3") }, "root");
    const all = { key: bytes("a2"), rangeEnd: bytes("b") };
    const [line] = await linesOf(KV.method.deleteRange, all, "root");
    assert.deepEqual(line?.["changes"], [{ delete: "a2", range_end: "b", deleted: 2 }]);
    assert.deepEqual(await linesOf(KV.method.deleteRange, all, "root"), []);
    assert.deepEqual(await linesOf(KV.method.range, all, "root"), []);
  });

  it("records only the executed branch of a transaction", slow, async () => {
    const put = (key: string) => ({ request: { case: "requestPut", value: { key: bytes(key) } } });
    const remove = (key: string) => ({
      request: { case: "requestDeleteRange", value: { key: bytes(key) } },
    });
    const inner = { request: { case: "requestTxn", value: { success: [put("a6")], failure: [put("a7")] } } };
    const request = { success: [put("a4"), remove("none"), inner], failure: [put("a5")] };
    const [line] = await linesOf(KV.method.txn, request, "alice");
    assert.equal(line?.["refused"], "etcdserver: permission denied");
    const [done] = await linesOf(KV.method.txn, request, "root");
    assert.deepEqual(done?.["changes"], [{ put: "a4" }, { put: "a6" }]);
    assert.equal(done?.["revision"], revision());
    const many = Array.from({ length: 120 }, (_, at) => put(`a${at}`));
    const [cut] = await linesOf(KV.method.txn, { success: many }, "root");
    const changes = cut?.["changes"] as unknown[];
    assert.equal(changes.length, 101);
    assert.deepEqual(changes.at(-1), { more: 20 });
  });

  it("lists the keys deleted with a lease", slow, async () => {
    await linesOf(Lease.method.leaseGrant, { ID: 255n, TTL: 1000n }, "root");
    await linesOf(KV.method.put, { key: bytes("a8"), lease: 255n }, "root");
    const [line] = await linesOf(Lease.method.leaseRevoke, { ID: 255n }, "root");
    assert.deepEqual([line?.["request"], line?.["changes"]], [{ ID: "ff" }, [{ delete: "a8" }]]);
  });

  it("records the cause of a change made by the server itself", slow, async () => {
    await linesOf(Lease.method.leaseGrant, { ID: 254n, TTL: 1n }, "root");
    await linesOf(KV.method.put, { key: bytes("a9"), lease: 254n }, "root");
    texts.length = 0;
    await eventually("the expiry is logged", () => texts.length > 0);
    const { time, ...line } = JSON.parse(texts[0]!) as Line;
    assert.deepEqual(line, {
      cause: "lease expired",
      request: { ID: "fe" },
      changes: [{ delete: "a9" }],
      revision: revision(),
    });
  });

  it("records the call that acquired a lock", slow, async () => {
    const lines = await linesOf(Lock.method.lock, { name: bytes("a-lock") }, "root");
    const taken = lines.find((line) => line["changes"] !== undefined);
    assert.equal(taken?.["call"], pathOf(Lock.method.lock));
    assert.match(JSON.stringify(taken?.["changes"]), /^\[\{"put":"a-lock\/[0-9a-f]+"\}\]$/);
  });

  it("records administrative calls, denied watches and failed authentication", slow, async () => {
    const tried: [DescMethod, object, string, Line][] = [
      [Maintenance.method.defragment, {}, "root", {}],
      [KV.method.compact, { revision: 3n }, "root", { request: { revision: 3 }, revision: revision() }],
      [Cluster.method.memberRemove, { ID: 1n }, "alice", { request: { ID: "1" }, ...denied }],
      [
        Watch.method.watch,
        { requestUnion: { case: "createRequest", value: { key: bytes("x") } } },
        "alice",
        { request: { create_request: { key: "x" } }, ...denied },
      ],
    ];
    for (const [method, request, user, facts] of tried) {
      const lines = await linesOf(method, request, user);
      assert.deepEqual(lines, [{ user, call: pathOf(method), ...facts }]);
    }
    texts.length = 0;
    await assert.rejects(server.login("mallory"));
    assert.match(texts[0]!, /"user":"mallory".*"refused":"etcdserver: authentication failed/);
  });

  it("contains no values, passwords or tokens", slow, async () => {
    const written: string[] = [];
    const push = texts.push.bind(texts);
    texts.push = (...lines: string[]) => written.push(...lines) && push(...lines);
    await linesOf(KV.method.put, { key: bytes("a"), value: bytes("a secret value") }, "alice");
    await linesOf(KV.method.put, { key: bytes("x"), value: bytes("a secret value") }, "alice");
    await server.addUser("bob", tokens["root"]);
    await server.addUser("eve", tokens["alice"]).catch(() => {});
    await assert.rejects(server.login("mallory"));
    assert.equal(written.length, 5);
    const secrets = ["a secret value", "'s", ...Object.values(tokens)];
    for (const secret of secrets) assert.ok(!written.join("").includes(secret), secret);
  });
});

const denied = { refused: "etcdserver: permission denied" };
