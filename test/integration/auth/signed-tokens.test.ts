/**
 * A signed token carries the auth revision at which it was issued. Tests what it still permits after users or
 * roles change, matching etcd 3.7.4.
 */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import { KV, Lease } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { openTokens } from "../../../src/server/auth/open-tokens.ts";
import { MemoryFiles } from "../../../src/server/auth/testing/memory-files.ts";
import { grpcCaller } from "./protocols.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

const old = "etcdserver: revision of auth store is old";
const [without, withKey] = [5n, 6n];

describe("after an auth change, a signed token", () => {
  let server: SecuredServer;
  let root = "";
  let alice = "";

  before(async () => {
    const makeTokens = await openTokens({
      authToken: "jwt,sign-method=HS256,priv-key=key",
      authTokenPersistent: false,
      files: new MemoryFiles({ key: "a secret of all members" }),
      clock: systemClock,
      environment: {},
      logger: silentLogger,
      randomU32: () => 1,
      ttlSeconds: 300,
    });
    server = await SecuredServer.start({ createTokenProvider: makeTokens });
    await server.addUser("alice");
    await server.addRole("r");
    await server.grant("r", Permission_Type.READWRITE, "a");
    await server.grantRole("alice", "r");
    await server.enable();
    root = await server.login("root");
    alice = await server.login("alice");
    const call = grpcCaller(server).call;
    await call(Lease.method.leaseGrant, { ID: without, TTL: 1000n }, alice);
    assert.equal(await call(Lease.method.leaseLeases, {}, alice), "ok");
    await server.addRole("other", root);
  });
  after(() => server?.stop());

  const leases = async (token: string) => {
    const { call } = grpcCaller(server);
    return {
      renewed: await call(Lease.method.leaseKeepAlive, { ID: without }, token),
      renewedWithKey: await call(Lease.method.leaseKeepAlive, { ID: withKey }, token),
      timeToLive: await call(Lease.method.leaseTimeToLive, { ID: without, keys: true }, token),
      timeToLiveWithKey: await call(Lease.method.leaseTimeToLive, { ID: withKey, keys: true }, token),
      listed: await call(Lease.method.leaseLeases, {}, token),
    };
  };

  it("still works for leases without keys, and for all leases if it belongs to root", async () => {
    const allowed = {
      renewed: "ok",
      renewedWithKey: "ok",
      timeToLive: "ok",
      timeToLiveWithKey: "ok",
      listed: "ok",
    };
    assert.deepEqual(await leases(alice), allowed);
    const { call } = grpcCaller(server);
    const now = await server.login("alice");
    await call(Lease.method.leaseGrant, { ID: withKey, TTL: 1000n }, now);
    assert.equal(
      await call(KV.method.put, { key: bytes("a"), value: bytes("v"), lease: withKey }, now),
      "ok",
    );
    assert.deepEqual(await leases(root), allowed);
    assert.deepEqual(await leases(alice), {
      ...allowed,
      renewedWithKey: old,
      timeToLiveWithKey: old,
      listed: old,
    });
    assert.equal(await call(KV.method.range, { key: bytes("a") }, root), old);
  });
});
