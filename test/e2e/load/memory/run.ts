/**
 * `npm run suite -- memory`: under heavy load with `--memory-limit`, no request fails, and the anonymous memory of every
 * member, sampled from /proc, stays below the limit. Under light load, machine code stays below etcd's, also a minute after a burst.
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
import { burst, lightLoad, workloads } from "./workloads.ts";

const { binary, dir, options } = setUpSuite(
  "memory",
  {
    members: { type: "string", default: "1,3" },
    limits: { type: "string", default: "64,128" },
    load: { type: "string", default: "light,heavy" },
  },
  `  --members N,...  the cluster sizes to test (default: 1,3)
  --load NAME,...  light, heavy or both (default)
  --limits N,...   the limits in MiB for heavy load (default: 64,128)`,
);
const report = new Report({ prefix: "memory" });
const MiB = 1024 * 1024;
let started = 0;

async function startCluster(size: number, limitMiB: number): Promise<ServerProcess[]> {
  const peerPorts: number[] = [];
  while (peerPorts.length < size) peerPorts.push(await freePort());
  const cluster = peerPorts.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();
  // Leader changes fail requests, so the election timeout allows for a busy host.
  const flags = [
    `--initial-cluster=${cluster}`,
    `--memory-limit=${limitMiB * MiB}`,
    "--election-timeout=5000",
  ];
  return Promise.all(
    peerPorts.map((peerPort, at) =>
      ServerProcess.ready({
        binary,
        dir: join(dir, `${++started}`),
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

/** etcd 3.7.5's anonymous memory in MiB: after ten minutes of ten updates per second, and a minute after `burst`. */
const etcdMiB = { single: [22, 31], cluster: [27, 41] } as const;

async function checkLightLoad(size: number, limitMiB: number): Promise<void> {
  const servers = await startCluster(size, limitMiB);
  const clients = servers.map(({ url }) => new GrpcClient(url));
  const [steadyMiB, afterBurstMiB] = etcdMiB[size === 1 ? "single" : "cluster"];
  async function settlesBelow(boundMiB: number): Promise<void> {
    await lightLoad(clients, 55);
    const usedMiB = (await peakDuring(servers, () => lightLoad(clients, 5))) / MiB;
    console.log(`anonymous memory: ${usedMiB.toFixed(1)} MiB`);
    assert.ok(usedMiB <= boundMiB, `${usedMiB} MiB exceed ${boundMiB} MiB`);
  }
  const name = `${size} members, ${limitMiB === 0 ? "no limit" : `${limitMiB} MiB`}: at most etcd's memory`;
  await report.check(`${name} under light load`, () => settlesBelow(steadyMiB), 600_000);
  await report.check(
    `${name} after a burst`,
    () => burst(clients).then(() => settlesBelow(afterBurstMiB)),
    600_000,
  );
  for (const client of clients) client.close();
  await Promise.all(servers.map((server) => server.kill()));
}

async function checkHeavyLoad(size: number, limitMiB: number): Promise<void> {
  const servers = await startCluster(size, limitMiB);
  const limitBytes = limitMiB * MiB;
  await report.check(`${size} members, ${limitMiB} MiB: the limit is logged and exported`, async () => {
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
    await report.check(`${size} members, ${limitMiB} MiB: ${name}`, check, 600_000);
    for (const client of clients) client.close();
  }
  await Promise.all(servers.map((server) => server.kill()));
}

for (const size of options.members.split(",").map(Number)) {
  if (options.load.includes("light")) await Promise.all([checkLightLoad(size, 0), checkLightLoad(size, 64)]);
  if (!options.load.includes("heavy")) continue;
  for (const limitMiB of options.limits.split(",").map(Number)) await checkHeavyLoad(size, limitMiB);
}

report.finish();
process.exit();
