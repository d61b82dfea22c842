/**
 * `npm run suite -- admission`: three members with `--memory-limit 128MiB` and authentication. While each
 * pattern runs against the leader, and then all of them together, anonymous memory stays below the limit, the
 * leader does not change, no lease is lost, no request of a well-behaved client fails, and that client's p99
 * stays below one heartbeat interval. The last needs an otherwise idle host.
 */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "../../../src/client/client.ts";
import { authEnable, authenticate, userAdd, userGrantRole } from "../../../src/client/methods/auth.ts";
import { put, range } from "../../../src/client/methods/kv.ts";
import { leaseGrant, leaseTimeToLive } from "../../../src/client/methods/lease.ts";
import { status } from "../../../src/client/methods/maintenance.ts";
import { encode } from "../../../src/codec/messages.ts";
import { killOnExit } from "../../framework/exec.ts";
import { GrpcClient } from "../../framework/grpc-client.ts";
import { httpGet } from "../../framework/http.ts";
import { freePort } from "../../framework/ports.ts";
import { Report } from "../../framework/report.ts";
import { select } from "../../framework/select.ts";
import { ServerProcess } from "../../framework/server-process.ts";
import { setUpSuite } from "../../framework/suite.ts";
import { largeKey, patterns, type Target } from "./patterns.ts";

const names = Object.keys(patterns);
const { binary, dir, options } = setUpSuite(
  "admission",
  {
    seconds: { type: "string", default: "20" },
    only: { type: "string" },
  },
  `  --seconds N      the duration of each check (default: 20)
  --only REGEX     the groups that match: each/PATTERN runs one pattern, and all runs them together.
                   Patterns: ${names.join(", ")}`,
);
const groups = select([...names.map((name) => `each/${name}`), "all"], options.only);
const report = new Report({ prefix: "admission" });
const MiB = 1024 * 1024;
const durationMs = Number(options.seconds) * 1000;
const heartbeatMs = 100;
const root = { name: "root", password: "secret" };

const ports: { peer: number; metrics: number }[] = [];
while (ports.length < 3) ports.push({ peer: await freePort(), metrics: await freePort() });
const cluster = ports.map(({ peer }, at) => `m${at}=http://127.0.0.1:${peer}`).join();
const servers = await Promise.all(
  ports.map(({ peer, metrics }, at) => {
    const own = [`--name=m${at}`, `--listen-metrics-urls=http://127.0.0.1:${metrics}`];
    const flags = [...own, `--initial-cluster=${cluster}`, "--memory-limit=128MiB", "--auth-token-ttl=3600"];
    return ServerProcess.ready({ binary, dir: join(dir, `m${at}`), peerPort: peer, flags });
  }),
);

/** Writes the lists, enables authentication, and returns root's token. */
async function prepare(): Promise<string> {
  const client = new Client({ endpoints: [servers[0]!.url] });
  const value = randomBytes(50_000);
  for (let at = 0; at < 480; at++)
    await client.unary(put, { key: Buffer.from(`${at < 400 ? "big" : "list"}/${at}`), value });
  await client.unary(put, { key: largeKey, value: randomBytes(1_000_000) });
  await client.unary(userAdd, root);
  await client.unary(userGrantRole, { user: root.name, role: "root" });
  await client.unary(authEnable, {});
  const { token } = await client.unary(authenticate, root);
  client.close();
  return token;
}

const token = await prepare();
const clientOf = ({ url }: ServerProcess) => new Client({ endpoints: [url], token });

async function leadership(): Promise<{ at: number; term: bigint }> {
  const clients = servers.map(clientOf);
  const all = await Promise.all(
    clients.map((client) => client.unary(status, {}).finally(() => client.close())),
  );
  const at = all.findIndex(({ header, leader }) => header?.member_id === leader);
  return { at, term: all[at]!.raftTerm };
}

/**
 * Calls `work` with pauses of `pauseMs` until `endMs`, and resolves to the sorted durations in milliseconds.
 */
async function repeat(endMs: number, pauseMs: number, work: () => Promise<unknown>): Promise<number[]> {
  const durations: number[] = [];
  while (performance.now() < endMs) {
    const startMs = performance.now();
    await work();
    durations.push(performance.now() - startMs);
    await sleep(pauseMs);
  }
  return durations.sort((a, b) => a - b);
}

/** Keeps a lease of 3 s alive through `server` until `endMs`. Rejects if it is lost. */
async function holdLease(server: ServerProcess, endMs: number): Promise<void> {
  const [client, renewals] = [clientOf(server), new GrpcClient(server.url)];
  try {
    const { ID } = await client.unary(leaseGrant, { TTL: 3n });
    const stream = renewals.call("/etcdserverpb.Lease/LeaseKeepAlive", () => {}, { token });
    await repeat(endMs, 1_000, async () => stream.send(encode("LeaseKeepAliveRequest", { ID })));
    assert.ok((await client.unary(leaseTimeToLive, { ID })).TTL >= 0n, "a lease was lost");
  } finally {
    client.close();
    renewals.close();
  }
}

const anonymousBytes = ({ pid }: ServerProcess) =>
  Number(/^RssAnon:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]) * 1024;

/** The CPU time of the event loop's thread. Unlike latency, it does not depend on what else the host runs. */
const cpuMs = ({ pid }: ServerProcess) =>
  Number.parseInt(readFileSync(`/proc/${pid}/schedstat`, "utf8"), 10) / 1e6;

/** Runs the well-behaved clients against the leader. Their calls are not retried, and any failure rejects. */
async function measure(leader: ServerProcess, metricsPort: number) {
  const endMs = performance.now() + durationMs;
  let peakBytes = 0;
  const sampler = setInterval(() => {
    peakBytes = Math.max(peakBytes, ...servers.filter(({ exit }) => !exit).map(anonymousBytes));
  }, 5);
  const small = new GrpcClient(leader.url);
  const call = (client: GrpcClient, { path }: { path: string }, request: Uint8Array) =>
    client.unary(path, request, 15_000, { token }).catch((cause: Error) => {
      throw new Error(`${path} of ${request.length} bytes failed: ${cause.message}`);
    });
  const key = Buffer.from("small");
  const [smallPut, get] = [encode(put.request, { key, value: key }), encode(range.request, { key })];
  const largePut = encode(put.request, { key: largeKey, value: randomBytes(1_000_000) });
  const list = encode(range.request, { key: Buffer.from("list/"), range_end: Buffer.from("list0") });
  const onNewConnection = (method: { path: string }, request: Uint8Array) => {
    const client = new GrpcClient(leader.url);
    return call(client, method, request).finally(() => client.close());
  };
  let count = 0;
  try {
    const [smalls, puts, lists, probes] = await Promise.all([
      repeat(endMs, 5, () => (count++ % 2 === 0 ? call(small, put, smallPut) : call(small, range, get))),
      repeat(endMs, 4_000, () => onNewConnection(put, largePut)),
      repeat(endMs, 4_300, () => onNewConnection(range, list)),
      repeat(endMs, 500, async () => {
        for (const port of [leader.clientPort, metricsPort])
          assert.equal((await httpGet(port, "/health", 5_000)).status, 200);
      }),
      ...servers.map((server) => holdLease(server, endMs)),
    ]);
    const slowest = { put: puts.at(-1)!, list: lists.at(-1)!, health: probes.at(-1)! };
    return { peakBytes, p99Ms: smalls[Math.floor(smalls.length * 0.99)]!, slowest };
  } finally {
    clearInterval(sampler);
    small.close();
  }
}

async function run(selected: readonly string[]) {
  const before = await leadership();
  const leader = servers[before.at]!;
  const metricsPort = ports[before.at]!.metrics;
  const target: Target = { clientPort: leader.clientPort, peerPort: leader.peerPort, metricsPort, token };
  const script = join(import.meta.dirname, "attack.ts");
  const attack = spawn(process.execPath, [script, JSON.stringify(target), ...selected], { stdio: "inherit" });
  killOnExit(attack);
  try {
    const startCpuMs = cpuMs(leader);
    const { peakBytes, p99Ms, slowest } = await measure(leader, metricsPort);
    const slowestText = Object.entries(slowest).map(([name, ms]) => `${name} ${Math.round(ms)} ms`);
    const cpuPercent = Math.round((100 * (cpuMs(leader) - startCpuMs)) / durationMs);
    console.log(
      `peak ${Math.ceil(peakBytes / MiB)} MiB; leader's CPU ${cpuPercent} %; p99 ${p99Ms.toFixed(1)} ms; slowest ${slowestText.join(", ")}`,
    );
    assert.ok(selected.length === 0 || attack.exitCode === null, "the pattern has stopped");
    assert.ok(peakBytes < 128 * MiB, "anonymous memory exceeds the limit");
    assert.deepEqual(await leadership(), before, "the leader has changed");
    assert.ok(p99Ms < heartbeatMs, "p99 exceeds the heartbeat interval");
  } finally {
    attack.kill();
  }
}

await report.check("undisturbed", () => run([]), durationMs + 60_000);
for (const group of groups) {
  const name = group.replace("each/", "");
  await report.check(name, () => run(name === "all" ? names : [name]), durationMs + 60_000);
}
await Promise.all(servers.map((server) => server.kill()));
report.finish();
process.exit();
