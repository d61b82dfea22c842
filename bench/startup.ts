/** Measures the startup time and the first requests of an empty server. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { KV } from "../src/codec/gen/etcdserverpb/rpc_pb.ts";
import { eventually } from "../src/lib/testing/eventually.ts";
import { GrpcClient } from "../test/framework/grpc-client.ts";
import { ServerProcess } from "../test/framework/server-process.ts";
import { bytesOf, TestClient } from "../test/framework/test-client.ts";
import { type Context, orderForRound, type Subject, threadCpuMs } from "./context.ts";

const startEmpty = { title: "startup until healthy, empty", unit: "ms", goal: { max: 150 } };
const stopIdle = { title: "SIGTERM to exit, idle", unit: "ms", goal: { max: 1000 } };

export async function startup(context: Context): Promise<void> {
  for (let round = 0; round < Math.max(3, context.rounds); round++) {
    for (const subject of orderForRound(context, round)) {
      const dir = join(context.dir, subject.name);
      const server = await ServerProcess.start({ binary: subject.binary, dir });
      context.results.add(startEmpty, subject.name, await server.ready());
      context.results.add(stopIdle, subject.name, await server.stop());
      rmSync(dir, { recursive: true, force: true });
      await firstRequests(context, subject, dir);
    }
  }
}

const untilFirstPut = { title: "CPU time from start to first put", unit: "ms" };
const firstCycles = {
  title: "CPU time of the first four compaction cycles",
  unit: "ms",
  digits: 1,
  goal: { ratioMax: 2 },
};

/** Resolves when a server that has just been spawned has acknowledged a put. */
export async function firstPut(server: ServerProcess): Promise<void> {
  // Polling /health would add its own CPU time.
  await server.logged(/ready to serve client/);
  await eventually("the first put succeeds", () =>
    new TestClient(server.url).put("key", "1").then(Boolean, () => false),
  );
}

/** A cycle is a Txn and a Compact, as kube-apiserver's compactor sends them. */
async function firstRequests({ results }: Context, subject: Subject, dir: string): Promise<void> {
  const server = await ServerProcess.start({ binary: subject.binary, dir });
  await firstPut(server);
  results.add(untilFirstPut, subject.name, 1000 * server.cpuSeconds());

  const client = new TestClient(new GrpcClient(server.url));
  const key = bytesOf("compacted");
  const before = threadCpuMs(server);
  for (let version = 0n; version < 4n; version++) {
    const { header } = await client.call(KV.method.txn, {
      compare: [{ key, targetUnion: { case: "version", value: version } }],
      success: [{ request: { case: "requestPut", value: { key, value: key } } }],
    });
    await client.call(KV.method.compact, { revision: header!.revision });
  }
  results.add(firstCycles, subject.name, threadCpuMs(server) - before);
  client.close();
  await server.kill();
  rmSync(dir, { recursive: true, force: true });
}
