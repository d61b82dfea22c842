/** Tests how role and password changes affect tokens under `--auth-token-persistent`, on every protocol. */
import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { Permission_Type } from "../../../src/codec/gen/authpb/auth_pb.ts";
import { Auth, KV, Watch, type WatchResponse } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { silentLogger } from "../../../src/lib/logger.ts";
import { systemClock } from "../../../src/runtime/system-clock.ts";
import { openTokens } from "../../../src/server/auth/open-tokens.ts";
import { MemoryFiles } from "../../../src/server/auth/testing/memory-files.ts";
import { encodeRequest } from "../../framework/test-client.ts";
import { connectCaller, grpcCaller, grpcWebCaller, jsonCaller, type ProtocolClient } from "./protocols.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

const key = bytes("a");
const denied = "etcdserver: permission denied";
const invalidToken = "etcdserver: invalid auth token";

describe("a persistent token", () => {
  let server: SecuredServer;
  let protocols: ProtocolClient[];
  let root = "";
  let alice = "";
  /** Offset of the token provider's clock from the clock that timestamps new streams. */
  let clockOffsetMs = 0;

  before(async () => {
    const makeTokens = await openTokens({
      authToken: "jwt,sign-method=HS256,priv-key=key",
      authTokenPersistent: true,
      files: new MemoryFiles({ key: "a secret of all members" }),
      clock: { ...systemClock, wallMs: () => systemClock.wallMs() + clockOffsetMs },
      environment: {},
      logger: silentLogger,
      randomU32: () => 1,
      ttlSeconds: 300,
    });
    server = await SecuredServer.start({ createTokenProvider: makeTokens });
    protocols = [grpcCaller(server), jsonCaller(server), grpcWebCaller(server), connectCaller(server)];
    await server.addUser("alice");
    await server.addRole("r");
    await server.grant("r", Permission_Type.READWRITE, "a");
    await server.grantRole("alice", "r");
    await server.enable();
    root = await server.login("root");
    alice = await server.login("alice");
  });
  after(() => server?.stop());

  const outcomesFor = async (token: string) => {
    const outcomes = new Set<string>();
    for (const protocol of protocols) {
      outcomes.add(await protocol.call(KV.method.put, { key, value: key }, token));
      outcomes.add(await protocol.call(KV.method.range, { key }, token));
      const createRequest = { key };
      const watch = { requestUnion: { case: "createRequest", value: createRequest } };
      outcomes.add(await protocol.call(Watch.method.watch, watch, token));
    }
    return [...outcomes];
  };

  it("works on every protocol, has the user's current permissions, and is invalidated by a password change", async () => {
    assert.deepEqual(await outcomesFor(alice), ["ok"]);
    await server.addRole("other", root);
    assert.deepEqual(await outcomesFor(alice), ["ok"]);
    const permission = { role: "r", key, rangeEnd: bytes("") };
    await server.call(Auth.method.roleRevokePermission, permission, root);
    assert.deepEqual(await outcomesFor(alice), [denied]);
    await server.grant("r", Permission_Type.READWRITE, "a", "", root);
    assert.deepEqual(await outcomesFor(alice), ["ok"]);
    const password = { name: "alice", password: "another" };
    await server.call(Auth.method.userChangePassword, password, root);
    assert.deepEqual(await outcomesFor(alice), [invalidToken]);
  });

  it("remains valid for a stream opened before it expired", async () => {
    const token = await server.login("root");
    const responses: WatchResponse[] = [];
    let responded = Promise.withResolvers<void>();
    const onResponse = (response: WatchResponse) => {
      responses.push(response);
      responded.resolve();
    };
    const stream = server.client.stream(Watch.method.watch, [], onResponse, { token });
    const watch = async () => {
      responded = Promise.withResolvers();
      stream.send(
        encodeRequest(Watch.method.watch, { requestUnion: { case: "createRequest", value: { key } } }),
      );
      await responded.promise;
      return responses.at(-1)!.cancelReason;
    };
    try {
      assert.equal(await watch(), "");
      clockOffsetMs = 300_000;
      assert.equal(await grpcCaller(server).call(KV.method.put, { key, value: key }, token), invalidToken);
      assert.equal(await watch(), "");
      const password = { name: "root", password: "another" };
      await server.call(Auth.method.userChangePassword, password, await server.login("root"));
      assert.match(await watch(), /invalid auth token/);
    } finally {
      clockOffsetMs = 0;
      stream.cancel();
    }
  });
});
