import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { startTestServer } from "../../../../test/framework/test-server.ts";
import { GrpcCode } from "../../../codec/errors/etcd-error.ts";
import type { TxnRequest } from "../../../codec/gen/plain.ts";
import { decode, encode } from "../../../codec/messages.ts";
import type { PlainInit } from "../../../codec/services.ts";
import { systemClock } from "../../../runtime/system-clock.ts";
import type { GrpcRoutes } from "../../../transport/grpc.ts";
import { joinParts, LocalCall } from "../../../transport/local/local-call.ts";
import { HealthStatus } from "../health/health-status.ts";
import { createRoutes } from "../services.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const value = new Uint8Array(1_400_000);
const put = (key: string, data = bytes("v")) => ({ request_put: { key: bytes(key), value: data } });
const get = (key: string, end = "") => ({ request_range: { key: bytes(key), range_end: bytes(end) } });
const hundred = <T>(op: T): T[] => Array(100).fill(op);

describe("the limit on a transaction's response", () => {
  let routes: GrpcRoutes;
  let stop: () => Promise<unknown>;
  const txn = async (request: PlainInit<TxnRequest>) => {
    const peer = { address: "test", secure: false };
    const call = new LocalCall(routes, { path: "/etcdserverpb.KV/Txn", metadata: new Map(), peer });
    await call.send(encode("TxnRequest", request));
    return decode("TxnResponse", joinParts((await call.next())!));
  };
  const exists = async (key: string) =>
    (await txn({ success: [get(key)] })).responses[0]!.response_range!.count === 1n;
  const tooLarge = { code: GrpcCode.invalidArgument, message: /transaction response would exceed/ };

  before(async () => {
    const { server } = await startTestServer({
      clock: systemClock,
    });
    routes = createRoutes(server, new HealthStatus());
    stop = () => server.stop();
    await txn({ success: [put("big", value)] });
  });
  after(() => stop?.());

  it("rejects a read-only transaction", async () => {
    await assert.rejects(txn({ success: hundred(get("big")) }), tooLarge);
    await assert.rejects(txn({ success: hundred(get("b", "c")) }), tooLarge);
  });

  it("rejects a transaction that writes, and writes nothing", async () => {
    const reads = { request_txn: { success: hundred(get("b", "c")) } };
    await assert.rejects(txn({ success: [put("marker"), reads] }), tooLarge);
    assert.equal(await exists("marker"), false);
  });

  it("counts values that the transaction itself writes", async () => {
    await assert.rejects(txn({ success: [put("own", value), ...hundred(get("own"))] }), tooLarge);
    assert.equal(await exists("own"), false);
  });

  it("does not count the other branch, omitted values, or later writes", async () => {
    const keysOnly = { request_range: { ...get("b", "c").request_range, keys_only: true } };
    await txn({ success: [put("one"), ...hundred(keysOnly)], failure: hundred(get("big")) });
    await txn({ success: [...hundred(get("two")), put("two", value)] });
    assert.deepEqual([await exists("one"), await exists("two")], [true, true]);
  });

  it("leaves other errors to apply", async () => {
    const future = { request_range: { ...get("b", "c").request_range, revision: 1_000n } };
    await assert.rejects(txn({ success: [put("three"), future] }), /future revision/);
  });
});
