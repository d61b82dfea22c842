/** Measures the time to open connections and the memory that they use when idle. */
import { create, toBinary } from "@bufbuild/protobuf";
import { RangeRequestSchema } from "../src/gen/etcdserverpb/rpc_pb.ts";
import { RawClient } from "../src/transport/testing/raw-client.ts";
import type { ServerProcess } from "../test/support/server-process.ts";
import { type Context, mebibytes, orderForRound, sleep, withServer } from "./context.ts";

const connections = 1_000;
/** Number of connections opened concurrently; below the listen backlog of every server. */
const concurrency = 50;
/** Time for the server to release the temporary memory used by the calls. */
const quiesceMs = 5_000;
const message = toBinary(RangeRequestSchema, create(RangeRequestSchema, { key: Buffer.from("none") }));

export async function idleConnections(context: Context): Promise<void> {
  for (let round = 0; round < context.rounds; round++) {
    for (const subject of orderForRound(context, round)) {
      await withServer(context, subject, async (server) => {
        const add = (title: string, unit: string, value: number, digits = 0) =>
          context.results.add({ title, unit, digits, goal: { ratioMax: 1 } }, subject.name, value);
        for (const client of await open(server, concurrency)) client.destroy();
        await sleep(quiesceMs);
        const before = server.residentBytes();
        const startedMs = performance.now();
        const clients = await open(server, connections);
        add("opening 1,000 connections, one get each", "ms", performance.now() - startedMs);
        await sleep(quiesceMs);
        add("memory of 1,000 idle connections", "MiB", mebibytes(server.residentBytes() - before), 1);
        if (clients.some(({ isClosed }) => isClosed)) throw new Error("the server closed an idle connection");
        for (const client of clients) client.destroy();
      });
    }
  }
}

/** Opens `count` connections and completes one get on each. */
async function open({ clientPort }: ServerProcess, count: number): Promise<RawClient[]> {
  const clients: RawClient[] = [];
  let remaining = count;
  const worker = async () => {
    while (remaining-- > 0) {
      const client = await RawClient.open(clientPort);
      clients.push(client);
      client.unary(1, "/etcdserverpb.KV/Range", message);
      const { trailers } = await client.response(1);
      if (trailers["grpc-status"] !== "0")
        throw new Error(`get failed with trailers ${JSON.stringify(trailers)}`);
    }
  };
  await Promise.all(Array.from({ length: concurrency }, worker));
  return clients;
}
