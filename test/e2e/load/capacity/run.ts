/**
 * `npm run suite -- capacity`: whatever etcd serves in N MiB of anonymous memory, etclite serves with a limit of N + 32 MiB. Each
 * workload grows until etclite rejects it, and then etcd gets as much. The full member must keep its clients and its limit, and
 * serve heavy load from new clients.
 */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Report } from "../../../framework/report.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { tool } from "../../../framework/tools.ts";
import { listPages, writeObjects } from "../memory/workloads.ts";
import { Fleet, type Workload, workloads } from "./workloads.ts";

const names = Object.keys(workloads).join();
const { binary, dir, options } = setUpSuite(
  "capacity",
  { limits: { type: "string", default: "64,128,256" }, only: { type: "string", default: names } },
  `  --limits N,...   the limits in MiB (default: 64,128,256)
  --only NAME,...  the workloads (default: ${names})`,
);
const report = new Report({ prefix: "capacity" });
const etcd = await tool("etcd");
let started = 0;

/** Runs `use` against a new server, and resolves to the server's highest anonymous memory in MiB. */
async function peakOf(
  binary: string,
  flags: string[],
  use: (fleet: Fleet) => Promise<void>,
): Promise<number> {
  const server = await ServerProcess.ready({
    binary,
    dir: join(dir, `${++started}`),
    flags: [...flags, "--bcrypt-cost=4"],
  });
  const fleet = new Fleet(server);
  let peakKiB = 0;
  const sampler = setInterval(() => {
    const status = readFileSync(`/proc/${server.pid}/status`, "utf8");
    peakKiB = Math.max(peakKiB, Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1]));
  }, 5);
  try {
    await use(fleet);
    return peakKiB / 1024;
  } finally {
    clearInterval(sampler);
    await server.kill();
    fleet.close();
  }
}

async function compare({ batch, isReplaced, start }: Workload, limitMiB: number): Promise<void> {
  let rounds = 0;
  const ownMiB = await peakOf(binary, [`--memory-limit=${limitMiB}MiB`], async (fleet) => {
    const { add, release } = await start(fleet);
    try {
      for (await add(0); fleet.lost === 0; ) await add(++rounds);
    } catch (error) {
      if (!isReplaced) assert.match((error as Error).message, /--memory-limit/);
    }
    await release?.();
    if (fleet.token) await fleet.post("auth/disable", {});
    const clients = [fleet.connect(), fleet.connect()];
    await writeObjects(clients);
    await listPages(clients);
    if (!isReplaced) assert.equal(fleet.lost, 0, "admitted clients were disconnected");
  });
  const etcdMiB = await peakOf(etcd, [], async (fleet) => {
    const { add } = await start(fleet);
    for (let round = 0; round < rounds; round++) await add(round);
  });
  console.log(`capacity ${rounds * batch}; peak ${Math.ceil(ownMiB)} MiB; etcd ${Math.floor(etcdMiB)} MiB`);
  assert.ok(ownMiB < limitMiB, "anonymous memory exceeds the limit");
  assert.ok(etcdMiB + 32 >= limitMiB, "etcd serves more in 32 MiB less");
}

for (const limitMiB of options.limits.split(",").map(Number)) {
  for (const name of options.only.split(","))
    await report.check(`${name}, ${limitMiB} MiB`, () => compare(workloads[name]!, limitMiB), 600_000);
}
report.finish();
process.exit();
