/**
 * Measures transaction throughput. Each transaction compares a key, puts it, and reads it along with three
 * other keys.
 */
import { create, toBinary } from "@bufbuild/protobuf";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequestSchema,
  RequestOpSchema,
  TxnRequestSchema,
} from "../src/gen/etcdserverpb/rpc_pb.ts";
import { postJson } from "../test/support/http.ts";
import type { ServerProcess } from "../test/support/server-process.ts";
import { type Context, orderForRound, withServer } from "./context.ts";
import { h2load } from "./h2load.ts";
import { revision } from "./throughput.ts";

const load = { connections: 10, streams: 100 };
const requests = 80_000;
const keys = ["bench/one", "bench/two", "bench/three", "bench/four"].map((text) => Buffer.from(text));
const value = Buffer.alloc(256, "x");
const [key] = keys as [Buffer];

const message = toBinary(
  TxnRequestSchema,
  create(TxnRequestSchema, {
    compare: [
      {
        result: Compare_CompareResult.GREATER,
        target: Compare_CompareTarget.VERSION,
        key,
        targetUnion: { case: "version", value: 0n },
      },
    ],
    success: [
      create(RequestOpSchema, {
        request: { case: "requestPut", value: create(PutRequestSchema, { key, value }) },
      }),
      ...keys.map((key) => create(RequestOpSchema, { request: { case: "requestRange", value: { key } } })),
    ],
  }),
);

export async function txns(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server, dir) => {
        for (const key of keys) {
          const put = { key: key.toString("base64"), value: value.toString("base64") };
          await postJson(server.clientPort, "/v3/kv/put", put);
        }
        await run(server, dir, 2_000);
        const perSecond = await run(server, dir, Math.round(requests * context.scale));
        const title = `transactions (compare, put, ${keys.length} gets), 10 x 100`;
        context.results.add({ title, unit: "1/s", goal: { ratioMin: 2.5 } }, subject.name, perSecond);
      });
    }
  }
}

/** Returns transactions per second, after verifying that each one put its key and returned all values. */
async function run(server: ServerProcess, dir: string, count: number): Promise<number> {
  const before = await revision(server);
  const path = "/etcdserverpb.KV/Txn";
  const result = await h2load({ url: server.url, path, message, requests: count, ...load, dir });
  const applied = (await revision(server)) - before;
  if (applied !== count) throw new Error(`${count} transactions created ${applied} revisions`);
  const expectedMin = count * keys.length * value.length;
  if (result.dataBytes < expectedMin) {
    throw new Error(`${count} responses had ${result.dataBytes} bytes, expected at least ${expectedMin}`);
  }
  return result.perSecond;
}
