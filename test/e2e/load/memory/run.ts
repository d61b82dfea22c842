/**
 * `npm run suite -- memory`: under heavy load with `--memory-limit`, no request fails, and the anonymous
 * memory of every member, sampled from /proc, stays below the limit. Under light load, machine code stays
 * below etcd's, also a minute after a burst. `--load capacity` fills a member with clients; see capacity.ts.
 * `--load leaks` repeats operations; see leaks.ts.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { encode } from "../../../../src/codec/messages.ts";
import { GrpcClient } from "../../../framework/grpc-client.ts";
import { httpGet } from "../../../framework/http.ts";
import { freePort } from "../../../framework/ports.ts";
import { Report } from "../../../framework/report.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { tool } from "../../../framework/tools.ts";
import { checkCapacity } from "./capacity.ts";
import { fleetWorkloads } from "./fleet.ts";
import { checkLeaks } from "./leaks.ts";
import { MiB, peakDuring } from "./peak.ts";
import { burst, lightLoad, workloads } from "./workloads.ts";

const clientKinds = Object.keys(fleetWorkloads).join();
const { binary, dir, options } = setUpSuite(
  "memory",
  {
    members: { type: "string", default: "1,3" },
    limits: { type: "string", default: "64,128" },
    "light-seconds": { type: "string", default: "600" },
    load: { type: "string", default: "light,heavy" },
    clients: { type: "string", default: clientKinds },
    repetitions: { type: "string", default: "100000" },
    operations: { type: "string", default: "" },
    checks: { type: "string", default: "each" },
  },
  `  --members N,...  the cluster sizes to test (default: 1,3)
  --load NAME,...  any of light,heavy,capacity,leaks (default: the first two)
                   capacity: the clients that etcd serves in N MiB must fit a limit of N + 32 MiB;
                   leaks: repeated operations must leave the heaps no larger; --keep keeps the last heap snapshots
  --limits N,...   the limits in MiB for heavy load and capacity (default: 64,128)
  --clients NAME,...  the kinds of clients for capacity (default: ${clientKinds})
  --repetitions N  how often leaks repeats each operation (default: 100000)
  --operations REGEX  the operations of churn.ts that leaks repeats (default: all)
  --checks each|mixed  whether leaks checks each operation separately, or all at once (default: each)
  --light-seconds N  the duration of light load, during which etcd's memory grows (default: 600)`,
);
const report = new Report({ prefix: "memory" });
let started = 0;

/** A snapshot's transfer has buffers outside `--memory-limit`: see docs/operations/memory.md. */
const transferBytes = 8 * MiB;

/** A limit of 0 is the default. */
async function startCluster(size: number, limitMiB: number, server = binary): Promise<ServerProcess[]> {
  const peerPorts: number[] = [];
  while (peerPorts.length < size) peerPorts.push(await freePort());
  const cluster = peerPorts.map((port, at) => `m${at}=http://127.0.0.1:${port}`).join();
  // Leader changes fail requests, so the election timeout allows for a busy host.
  const flags = [
    `--initial-cluster=${cluster}`,
    ...(limitMiB > 0 ? [`--memory-limit=${limitMiB * MiB}`] : []),
    "--election-timeout=5000",
  ];
  return Promise.all(
    peerPorts.map((peerPort, at) =>
      ServerProcess.ready({
        binary: server,
        dir: join(dir, `${++started}`),
        peerPort,
        flags: [...flags, `--name=m${at}`],
      }),
    ),
  );
}

/** Runs the same load on etcd and on etclite, without and with a limit, at the same time. */
async function checkLightLoad(size: number): Promise<void> {
  const clusters = [
    await startCluster(size, 0, await tool("etcd")),
    await startCluster(size, 0),
    await startCluster(size, 64),
  ];
  for (const hasBurst of [false, true]) {
    const settledMiB = async (servers: readonly ServerProcess[]) => {
      const clients = servers.map(({ url }) => new GrpcClient(url));
      if (hasBurst) await burst(clients);
      await lightLoad(clients, hasBurst ? 55 : Number(options["light-seconds"]) - 5);
      const usedBytes = await peakDuring(servers, () => lightLoad(clients, 5));
      for (const client of clients) client.close();
      return Number((usedBytes / MiB).toFixed(1));
    };
    const check = async () => {
      const [etcdMiB, ...ownMiB] = await Promise.all(clusters.map(settledMiB));
      console.log(
        `anonymous memory: ${ownMiB[0]} MiB; with a limit of 64 MiB, ${ownMiB[1]} MiB; etcd ${etcdMiB} MiB`,
      );
      assert.ok(Math.max(...ownMiB) <= etcdMiB!, "etcd uses less");
    };
    await report.check(
      `${size} members: at most etcd's memory ${hasBurst ? "after a burst" : "under light load"}`,
      check,
      1_800_000,
    );
  }
  await Promise.all(clusters.flat().map((server) => server.kill()));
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
    const check = () => checkPeak(servers, limitBytes, () => run(clients, urls));
    await report.check(`${size} members, ${limitMiB} MiB: ${name}`, check, 600_000);
    for (const client of clients) client.close();
  }

  const checkJoin = () => joinWithin(servers, limitBytes);
  await report.check(`${size} members, ${limitMiB} MiB: a learner takes all of that`, checkJoin, 600_000);
  await Promise.all(servers.map((server) => server.kill()));
}

/** Adds a learner with a limit of `limitBytes`, which must receive all of the data. */
async function joinWithin(servers: readonly ServerProcess[], limitBytes: number): Promise<void> {
  const peerPort = await freePort();
  const urlOf = (port: number) => `http://127.0.0.1:${port}`;
  const client = new GrpcClient(servers[0]!.url);
  const request = encode("MemberAddRequest", { peerURLs: [urlOf(peerPort)], isLearner: true });
  await client.unary("/etcdserverpb.Cluster/MemberAdd", request).finally(() => client.close());

  const ports = [...servers.map((server) => server.peerPort), peerPort];
  const flags = [
    `--name=m${servers.length}`,
    `--initial-cluster=${ports.map((port, at) => `m${at}=${urlOf(port)}`).join()}`,
    "--initial-cluster-state=existing",
    `--memory-limit=${limitBytes}`,
  ];
  const learner = await ServerProcess.start({ binary, dir: join(dir, `${++started}`), peerPort, flags });

  // A single member sends a snapshot. The leader of a cluster may still have every entry in its WAL.
  const done = servers.length === 1 ? /"applied snapshot"/ : /"ready to serve client requests"/;
  const catchUp = () => learner.logged(done, 500_000);
  await checkPeak([learner], limitBytes + transferBytes, catchUp).finally(() => learner.kill());
}

async function checkPeak(
  servers: readonly ServerProcess[],
  limitBytes: number,
  run: () => Promise<unknown>,
): Promise<void> {
  const peakBytes = await peakDuring(servers, run);
  console.log(`peak anonymous memory: ${Math.ceil(peakBytes / MiB)} MiB`);
  assert.ok(peakBytes < limitBytes, `${peakBytes} bytes exceed the limit`);
}

const loads = options.load.split(",");
const sizes = options.members.split(",").map(Number);
const limitsMiB = options.limits.split(",").map(Number);

if (loads.includes("light")) await Promise.all(sizes.map(checkLightLoad));

if (loads.includes("heavy")) {
  for (const size of sizes) {
    for (const limitMiB of limitsMiB) await checkHeavyLoad(size, limitMiB);
  }
}

if (loads.includes("capacity")) {
  const etcd = await tool("etcd");
  for (const limitMiB of limitsMiB) {
    for (const name of options.clients.split(",")) {
      const paths = { binary, etcd, dir: join(dir, `${++started}`) };
      const check = () => checkCapacity(paths, fleetWorkloads[name]!, limitMiB);
      await report.check(`capacity for ${name}, ${limitMiB} MiB`, check, 600_000);
    }
  }
}

if (loads.includes("leaks")) {
  const repetitions = Number(options.repetitions);
  const filter = new RegExp(options.operations);
  await checkLeaks(report, { binary, dir, repetitions, filter, isMixed: options.checks === "mixed" });
}

report.finish();
process.exit();
