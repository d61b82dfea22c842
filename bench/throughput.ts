/**
 * Measures the throughput of puts and linearizable ranges for several combinations of connections and
 * concurrent requests per connection.
 */
import { create, toBinary } from "@bufbuild/protobuf";
import { PutRequestSchema, RangeRequestSchema } from "../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { postJson } from "../test/framework/http.ts";
import type { ServerProcess } from "../test/framework/server-process.ts";
import { type Context, orderForRound, type Subject, withServer } from "./context.ts";
import { h2load } from "./h2load.ts";
import type { Metric } from "./results.ts";

interface Shape {
  readonly connections: number;
  readonly streams: number;
  /** Requests per run, chosen so that etcd takes a few seconds. */
  readonly puts: number;
  readonly ranges: number;
}

const shapes: readonly Shape[] = [
  { connections: 1, streams: 1, puts: 6_000, ranges: 20_000 },
  { connections: 1, streams: 100, puts: 80_000, ranges: 150_000 },
  { connections: 10, streams: 100, puts: 120_000, ranges: 200_000 },
  { connections: 100, streams: 10, puts: 120_000, ranges: 200_000 },
];

const key = new TextEncoder().encode("bench-key-of-thirty-bytes-0000");
const value = new Uint8Array(256).fill(120);
const putMessage = toBinary(PutRequestSchema, create(PutRequestSchema, { key, value }));
const rangeMessage = toBinary(RangeRequestSchema, create(RangeRequestSchema, { key }));

/** The put and range measurements shared by all workloads. */
export const requestsPerSecond = { puts: put, ranges: range };

export async function throughput(context: Context, kind: "puts" | "ranges"): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server, dir) => {
        await put(server, dir, 200, { connections: 1, streams: 1 });
        for (const shape of shapes) await run(context, subject, server, dir, kind, shape);
      });
    }
  }
}

async function run(
  context: Context,
  subject: Subject,
  server: ServerProcess,
  dir: string,
  kind: "puts" | "ranges",
  shape: Shape,
): Promise<void> {
  const requests = Math.max(shape.connections * shape.streams, Math.round(shape[kind] * context.scale));
  const perSecond = await (kind === "puts" ? put : range)(server, dir, requests, shape);
  context.results.add(metricOf(kind, shape), subject.name, perSecond);
}

function metricOf(kind: "puts" | "ranges", { connections, streams }: Shape): Metric {
  const title = `${kind}, ${connections} x ${streams}`;
  const isGoal = connections === 10 && streams === 100;
  return isGoal ? { title, unit: "1/s", goal: { ratioMin: 2.5 } } : { title, unit: "1/s" };
}

export type Load = Pick<Shape, "connections" | "streams">;

/** Returns puts per second, after verifying that each put created one revision. */
async function put(server: ServerProcess, dir: string, requests: number, load: Load): Promise<number> {
  const before = await revision(server);
  const path = "/etcdserverpb.KV/Put";
  const result = await h2load({ url: server.url, path, message: putMessage, requests, ...load, dir });
  const applied = (await revision(server)) - before;
  if (applied !== requests) throw new Error(`${requests} puts created ${applied} revisions`);
  return result.perSecond;
}

/**
 * Returns single-key ranges per second, after verifying that the responses were large enough to contain the
 * value.
 */
async function range(server: ServerProcess, dir: string, requests: number, load: Load): Promise<number> {
  const path = "/etcdserverpb.KV/Range";
  const result = await h2load({ url: server.url, path, message: rangeMessage, requests, ...load, dir });
  const expectedMin = requests * (value.length + key.length);
  if (result.dataBytes < expectedMin) {
    throw new Error(
      `${requests} responses had ${result.dataBytes} bytes, expected at least ${expectedMin}: some requests failed`,
    );
  }
  return result.perSecond;
}

export async function revision({ clientPort }: ServerProcess): Promise<number> {
  const request = { key: btoa("none") };
  const { header } = await postJson<{ header: { revision: string } }>(clientPort, "/v3/kv/range", request);
  return Number(header.revision);
}
