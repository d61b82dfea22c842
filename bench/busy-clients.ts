/**
 * The well-behaved load of abuse.ts: `busy-clients.ts TARGET_JSON`. Each caller alternates puts and gets
 * without a pause, until the process is killed. A failed call ends the process.
 */
import { randomBytes } from "node:crypto";
import { Client } from "../src/client/client.ts";
import { put, range } from "../src/client/methods/kv.ts";
import type { Target } from "../test/e2e/admission/patterns.ts";

const connections = 100;
const callers = 1_000;

const { clientPort, token } = JSON.parse(process.argv[2]!) as Target;
const endpoints = [`http://127.0.0.1:${clientPort}`];
const clients = Array.from({ length: connections }, () => new Client({ endpoints, token }));
const value = randomBytes(256);

async function putAndGet(caller: number): Promise<void> {
  const client = clients[caller % connections]!;
  const key = Buffer.from(`busy/${caller}`);
  await client.unary(put, { key, value });
  await client.unary(range, { key });
}

const ids = Array.from({ length: callers }, (_, caller) => caller);
await Promise.all(ids.map(putAndGet));
console.log("all callers have started");

await Promise.all(
  ids.map(async (caller) => {
    for (;;) await putAndGet(caller);
  }),
);
