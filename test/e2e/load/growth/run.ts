/**
 * `npm run suite -- growth`: grows a store to a million keys at full speed and checks every response against
 * a model. Covers the code paths that only large stores reach.
 */
import { setTimeout as delay } from "node:timers/promises";
import { Client } from "../../../../src/client/client.ts";
import { compact, range } from "../../../../src/client/methods/kv.ts";
import { Random, seedFrom } from "../../../framework/random.ts";
import { Report } from "../../../framework/report.ts";
import { ServerProcess } from "../../../framework/server-process.ts";
import { setUpSuite } from "../../../framework/suite.ts";
import { bytesOf } from "../../../framework/test-client.ts";
import { Owner } from "./owner.ts";

const { options, binary, dir } = setUpSuite(
  "growth",
  { keys: { type: "string", default: "1000000" }, seed: { type: "string" } },
  `  --keys N        number of keys to create (1,000,000)
  --seed S        repeat each client's requests, but not their interleaving`,
);

const connections = 8;
const owners = 400;
const compactionMs = 3_000;
const timeoutMs = 3_600_000;

const keysMax = Number(options.keys);
const seed = seedFrom(options.seed);
const random = new Random(seed);
const report = new Report();
console.log(`seed ${seed}`);

let server = await ServerProcess.ready({ binary, dir });
const clients = Array.from({ length: connections }, () => new Client({ endpoints: [server.url] }));
const all = Array.from(
  { length: owners },
  (_, at) => new Owner(clients[at % connections]!, random.fork(), at),
);
const keys = (): number => all.reduce((sum, owner) => sum + owner.keys, 0);

await report.check(
  `all responses are correct while ${keysMax.toLocaleString("en")} keys are created`,
  grow,
  timeoutMs,
);
if (report.failures.length === 0) {
  await report.check("all keys survive SIGKILL", afterKill, timeoutMs);
}
for (const client of clients) client.close();
report.finish();
process.exit();

async function grow(): Promise<void> {
  let isDone = false;
  let steps = 0;
  let longestMs = 0;
  const work = all.map(async (owner) => {
    while (!isDone) {
      const startMs = performance.now();
      await owner.step();
      longestMs = Math.max(longestMs, performance.now() - startMs);
      steps++;
    }
  });
  const watch = async () => {
    for (let created = keys(); created < keysMax && !isDone; created = keys()) {
      await delay(compactionMs);
      const { header } = await clients[0]!.unary(range, { key: bytesOf("x") });
      await clients[0]!.unary(compact, { revision: header!.revision });
    }
  };
  try {
    await Promise.race([watch(), Promise.all(work)]);
  } finally {
    isDone = true;
  }
  await Promise.all(work);
  console.log(`  ${steps} responses compared, ${keys()} keys; maximum latency ${Math.round(longestMs)} ms`);
}

async function afterKill(): Promise<void> {
  await server.kill();
  const { clientPort, peerPort } = server;
  server = await ServerProcess.ready({ binary, dir, clientPort, peerPort });
  for (const owner of all) await owner.checkAll();
}
