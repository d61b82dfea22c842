import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { create, toBinary } from "@bufbuild/protobuf";
import { startTestServer, type TestServer } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import {
  AlarmRequest_AlarmAction,
  AlarmRequestSchema,
  AlarmType,
  PutRequestSchema,
} from "../../codec/gen/etcdserverpb/rpc_pb.ts";
import { encodeLeaseId } from "../../codec/lease.ts";
import { emptyPutRequest } from "../../codec/put.ts";
import type { LeaseId } from "../../lib/ids.ts";
import type { Caller } from "../../state/auth/caller.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { ProposedRequest } from "../../state/requests/request-kind.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { enableAuthAtStartup, RootWithoutPasswordError } from "./enable-at-startup.ts";
import { FakeTokens, fakeAuthentication } from "./testing/fake-tokens.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const none = new Uint8Array(0);

/** Proposes an already decoded request as `caller`. */
function propose<T>(
  { server, run }: TestServer,
  kind: ProposedRequest["kind"],
  request: unknown,
  caller?: Caller,
  body: Uint8Array = none,
): Promise<T> {
  const result = new Promise<T>((resolve, reject) => {
    server.propose({ kind, bytes: body, request, caller }, (error, result) =>
      error ? reject(error) : resolve(result as T),
    );
  });
  result.catch(() => {});
  return run().then(() => result);
}

function put(test: TestServer, key: string, caller?: Caller, lease = 0n): Promise<unknown> {
  const request = { ...emptyPutRequest(), key: bytes(key), value: bytes("v"), lease: lease as LeaseId };
  const body = toBinary(PutRequestSchema, create(PutRequestSchema, request));
  return propose(test, requestKinds.put, request, caller, body);
}

const assertRejects = (result: Promise<unknown>, { text }: { readonly text: string }) =>
  assert.rejects(result, (error: Error) => error.message === text);

/** Enables authentication with users root and eve, who may write the keys with prefix "e". */
async function secured(tokens = new FakeTokens()): Promise<{
  test: TestServer;
  as: (username: string) => Caller;
}> {
  const test = await startTestServer({ authentication: fakeAuthentication(tokens) });
  const user = (name: string) => ({ name, hashedPassword: btoa(`hash of ${name}`), options: undefined });
  await propose(test, requestKinds.authUserAdd, user("root"));
  await propose(test, requestKinds.authUserGrantRole, { user: "root", role: "root" });
  await propose(test, requestKinds.authUserAdd, user("eve"));
  await propose(test, requestKinds.authRoleAdd, { name: "e" });
  const perm = { permType: 1, key: bytes("e"), rangeEnd: bytes("f") };
  await propose(test, requestKinds.authRoleGrantPermission, { name: "e", perm });
  await propose(test, requestKinds.authUserGrantRole, { user: "eve", role: "e" });
  await propose(test, requestKinds.authEnable, {});
  return { test, as: (username) => ({ username, authRevision: test.server.auth.state.revision }) };
}

describe("authentication at apply", () => {
  it("rejects entries with no user, an old auth revision or insufficient permissions", async () => {
    const { test, as } = await secured();
    await assertRejects(put(test, "e"), errors.userEmpty);
    await assertRejects(put(test, "x", as("eve")), errors.permissionDenied);
    await put(test, "e", as("eve"));
    const before = as("eve");
    await propose(test, requestKinds.authRoleAdd, { name: "more" }, as("root"));
    await assertRejects(put(test, "e", before), errors.authOldRevision);
    await assertRejects(
      propose(test, requestKinds.authRoleAdd, { name: "own" }, as("eve")),
      errors.permissionDenied,
    );
    assert.equal(test.get("x"), undefined);
    assert.deepEqual(test.server.auth.state.roleNames(), ["e", "more"]);
  });

  it("reports NOSPACE before permission errors, as etcd does", async () => {
    const { test, as } = await secured();
    const action = AlarmRequest_AlarmAction.ACTIVATE;
    const request = create(AlarmRequestSchema, { action, memberID: 5n, alarm: AlarmType.NOSPACE });
    await propose(test, requestKinds.alarm, request, as("root"));
    await assertRejects(put(test, "x", as("eve")), errors.noSpace);
    await assertRejects(put(test, "x"), errors.noSpace);
  });

  it("advances the applied index past a rejected entry", async () => {
    const { test, as } = await secured();
    const { appliedIndex } = test.server.machine;
    await assertRejects(put(test, "x", as("eve")), errors.permissionDenied);
    assert.equal(test.server.machine.appliedIndex, appliedIndex + 1);
    await put(test, "x", as("root"));
    assert.equal(test.get("x"), "v");
  });

  it("checks every key of a lease before attaching a key or revoking the lease", async () => {
    const { test, as } = await secured();
    const grant = { id: 5n as LeaseId, ttlSeconds: 1000 };
    await propose(test, requestKinds.leaseGrant, grant, as("eve"));
    for (let i = 0; i < 600; i++) await put(test, `e${i}`, as("eve"), 5n);
    await put(test, "e", as("eve"), 5n);
    await put(test, "x", as("root"), 5n);
    await assertRejects(put(test, "e", as("eve"), 5n), errors.permissionDenied);
    const revoke = (caller: Caller) =>
      propose(test, requestKinds.leaseRevoke, 5n, caller, encodeLeaseId(5n as LeaseId));
    await assertRejects(revoke(as("eve")), errors.permissionDenied);
    assert.equal(test.get("e599"), "v");
    await revoke(as("root"));
    assert.equal(test.get("e599"), undefined);
    assert.equal(test.server.lessor.has(5n as LeaseId), false);
  });

  it("still revokes expired leases", async () => {
    const { test, as } = await secured();
    await propose(test, requestKinds.leaseGrant, { id: 5n as LeaseId, ttlSeconds: 2 }, as("eve"));
    await put(test, "x", as("root"), 5n);
    await test.pass(4000);
    assert.equal(test.get("x"), undefined);
  });

  it("invalidates tokens on user deletion, on password change and when authentication is disabled", async () => {
    const tokens = new FakeTokens();
    const { test, as } = await secured(tokens);
    const login = (name: string) =>
      propose(test, requestKinds.authenticate, { name, simpleToken: tokens.newPrefix() });
    for (const name of ["root", "root", "eve", "eve"]) await login(name);
    assert.equal(tokens.users.size, 4);
    const newPassword = { name: "root", hashedPassword: btoa("another") };
    await propose(test, requestKinds.authUserChangePassword, newPassword, as("root"));
    assert.deepEqual([...tokens.users.values()], ["eve", "eve"]);
    await propose(test, requestKinds.authUserDelete, { name: "eve" }, as("root"));
    assert.equal(tokens.users.size, 0);
    await assertRejects(login("eve"), errors.authFailed);
    await login("root");
    await propose(test, requestKinds.authDisable, {}, as("root"));
    assert.equal(tokens.isEnabled, false);
    await assertRejects(login("root"), errors.authNotEnabled);
  });

  it("stores its state in etcd's buckets", async () => {
    const backend = new MemoryBackend({});
    const first = await startTestServer({ backend, authentication: fakeAuthentication() });
    const root = { name: "root", hashedPassword: btoa("hash"), options: undefined };
    await propose(first, requestKinds.authUserAdd, root);
    await propose(first, requestKinds.authUserGrantRole, { user: "root", role: "root" });
    await propose(first, requestKinds.authEnable, {});
    await first.pass(200);
    const rows = (bucket: string) => backend.meta(bucket, undefined, 10).map(({ key }) => key);
    assert.deepEqual(rows("auth"), ["authEnabled", "authRevision"]);
    assert.deepEqual(rows("authUsers"), ["root"]);
  });
});

describe("enable-authorization", () => {
  const passwords: string[] = [];
  const enable = async (test: TestServer) => {
    const enabling = enableAuthAtStartup(
      test.server,
      () => "generated",
      (password) => passwords.push(password),
    );
    await Promise.all([enabling, test.run()]);
  };

  it("creates a root user, reports its password once, and serves no client until then", async () => {
    const authentication = fakeAuthentication(new FakeTokens(), { startsEnabled: true });
    const test = await startTestServer({ authentication });
    assert.equal(test.server.auth.isPendingEnable, true);
    assert.equal(test.server.servesAll, false);
    await enable(test);
    assert.deepEqual(passwords, ["generated"]);
    assert.equal(test.server.auth.enabled, true);
    assert.equal(test.server.servesAll, true);
    const hash = String.fromCharCode(...test.server.auth.state.user("root")!.password);
    assert.equal(hash, "hash of generated");
    await enable(test);
    assert.deepEqual(passwords, ["generated"]);
  });

  it("keeps an existing root user", async () => {
    passwords.length = 0;
    const authentication = fakeAuthentication(new FakeTokens(), { startsEnabled: true });
    const test = await startTestServer({ authentication });
    const root = { name: "root", hashedPassword: btoa("mine"), options: undefined };
    await propose(test, requestKinds.authUserAdd, root);
    await enable(test);
    assert.deepEqual(passwords, []);
    assert.equal(test.server.auth.enabled, true);
    assert.equal(String.fromCharCode(...test.server.auth.state.user("root")!.password), "mine");
  });

  it("rejects a root user without a password if only passwords are accepted", async () => {
    for (const isPasswordOnly of [true, false]) {
      const options = { startsEnabled: true, isPasswordOnly };
      const test = await startTestServer({ authentication: fakeAuthentication(new FakeTokens(), options) });
      const root = { name: "root", hashedPassword: "", options: { noPassword: true } };
      await propose(test, requestKinds.authUserAdd, root);
      if (isPasswordOnly) await assert.rejects(enable(test), RootWithoutPasswordError);
      else await enable(test);
      assert.equal(test.server.auth.enabled, !isPasswordOnly);
    }
  });
});

describe("caller identity", () => {
  it("comes from the token, or else from a trusted client certificate", async () => {
    const tokens = new FakeTokens();
    const test = await startTestServer({
      authentication: fakeAuthentication(tokens, { trustCertificates: true }),
    });
    const { auth } = test.server;
    assert.equal(auth.identify({ token: "any", commonName: "cn" }), undefined, "authentication is disabled");
    await propose(test, requestKinds.authUserAdd, { name: "root", hashedPassword: "", options: undefined });
    await propose(test, requestKinds.authUserGrantRole, { user: "root", role: "root" });
    await propose(test, requestKinds.authEnable, {});
    tokens.users.set("t", "root");
    const authRevision = auth.state.revision;
    assert.deepEqual(auth.identify({ token: "t", commonName: "cn" }), { username: "root", authRevision });
    assert.deepEqual(auth.identify({ token: undefined, commonName: "cn" }), { username: "cn", authRevision });
    assert.equal(auth.identify({ token: undefined, commonName: undefined }), undefined);
    assert.throws(() => auth.identify({ token: "x", commonName: "cn" }), /invalid auth token/);
    tokens.isSlow = true;
    assert.deepEqual(await auth.identify({ token: "t", commonName: undefined }), {
      username: "root",
      authRevision,
    });
    await assert.rejects(
      async () => auth.identify({ token: "x", commonName: undefined }),
      /invalid auth token/,
    );
  });

  it("is not taken from a token issued before a snapshot was restored", async () => {
    const tokens = new FakeTokens();
    const { auth } = (await secured(tokens)).test.server;
    const login = (prefix: string) => {
      const grant = { username: "eve", authRevision: 1, prefix, index: 1 };
      tokens.assign(grant);
      return { token: tokens.issue(grant), commonName: undefined };
    };
    const before = login("before");
    assert.ok(auth.identify(before));
    auth.restored();
    assert.throws(() => auth.identify(before), /invalid auth token/);
    assert.ok(auth.identify(login("after")));
  });

  it("is not taken from a certificate unless certificates are trusted", async () => {
    const { test } = await secured();
    assert.equal(test.server.auth.identify({ token: undefined, commonName: "root" }), undefined);
  });
});
