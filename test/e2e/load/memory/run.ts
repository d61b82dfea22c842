/**
 * `npm run suite -- memory`: with `--memory-limit 128MiB`, no request fails, and the anonymous memory of every
 * member, sampled from /proc, stays below the limit.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { GrpcClient } from "../../../framework/grpc-client.ts";
import { httpGet } from "../../../framework/http.ts";
import { freePort } from "../../../framework/ports.ts";
import { Report } from "../../../framework/report.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { workloads } from "./workloads.ts";

const { binary, dir, options } = setUpSuite(
  "memory",
  { members: { type: "string", default: "1,3" } },
  "  --members N,...  the cluster sizes to test (default: 1,3)",
);
const report = new Report({ prefix: "memory" });
const MiB = 1024 * 1024;
const limitBytes = 128 * MiB;
async function startCluster(size: number): Promise<ServerProcess[]> {
  const peerPorts: number[] = [];
  while (peerPorts.length < size) peerPorts.push(await freePort());
  const cluster = peerPorts.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();
  // Leader changes fail requests, so the election timeout allows for a busy host.
  const flags = [`--initial-cluster=${cluster}`, "--memory-limit=128MiB", "--election-timeout=5000"];
  return Promise.all(
    peerPorts.map((peerPort, at) =>
      ServerProcess.ready({
        binary,
        dir: join(dir, `${size}-${at}`),
        peerPort,
        flags: [...flags, `--name=m${at}`],
      }),
    ),
  );
}

function anonymousBytes({ pid }: ServerProcess): number {
  return Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) * 1024;
}

/** Runs a workload, and resolves to the highest anonymous memory of any member in the meantime. */
async function peakDuring(servers: readonly ServerProcess[], run: () => Promise<unknown>): Promise<number> {
  let peakBytes = 0;
  const sample = () => {
    peakBytes = Math.max(peakBytes, ...servers.filter(({ exit }) => !exit).map(anonymousBytes));
  };
  const timer = setInterval(sample, 5);
  await run().finally(() => clearInterval(timer));
  sample();
  return peakBytes;
}

for (const size of options.members.split(",").map(Number)) {
  const servers = await startCluster(size);
  await report.check(`${size} members: the limit is logged and exported`, async () => {
    await servers[0]!.logged(new RegExp(`"memory-limit-bytes":${limitBytes},`));
    const { body } = await httpGet(servers[0]!.clientPort, "/metrics");
    assert.equal(Number(/^etclite_memory_limit_bytes (\S+)$/m.exec(body)?.[1]), limitBytes);
  });
  for (const [name, run] of Object.entries(workloads)) {
    const urls = Array.from({ length: 6 }, (_, at) => servers[at % size]!.url);
    const clients = urls.map((url) => new GrpcClient(url));
    const check = async () => {
      const peakBytes = await peakDuring(servers, () => run(clients, urls));
      console.log(`peak anonymous memory: ${Math.ceil(peakBytes / MiB)} MiB`);
      assert.ok(peakBytes < limitBytes, `${peakBytes} bytes exceed the limit`);
    };
    await report.check(`${size} members: ${name}`, check, 600_000);
    for (const client of clients) client.close();
  }
  await Promise.all(servers.map((server) => server.kill()));
}

report.finish();
process.exit();
