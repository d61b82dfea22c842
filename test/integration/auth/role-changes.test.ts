import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { KV } from "../../../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { grpcCaller } from "./protocols.ts";
import { bytes, SecuredServer } from "./secured-server.ts";

const key = bytes("a");
const putOp = { request: { case: "requestPut", value: { key, value: key } } };

describe("role changes", () => {
  it("do not fail concurrent requests that they overtake", async () => {
    const server = await SecuredServer.start();
    try {
      await server.enable();
      const [token, other] = [await server.login("root"), await server.login("root")];
      for (let at = 0; at < 20; at++) {
        // These requests are sent in one event-loop iteration, so they are appended to the log in one batch.
        const results = Promise.all([
          server.addRole(`r${at}`, token),
          grpcCaller(server).call(KV.method.put, { key, value: key }, other),
          grpcCaller(server).call(KV.method.deleteRange, { key }, other),
          grpcCaller(server).call(KV.method.txn, { success: [putOp] }, other),
        ]);
        assert.deepEqual((await results).slice(1), ["ok", "ok", "ok"]);
      }
    } finally {
      await server.stop();
    }
  });
});
