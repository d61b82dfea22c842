/**
 * A service that counts page visits, with its database inside. Every instance serves requests, and the
 * elected one writes a report. It runs as one process or as three. See ../README.md for how to run it.
 */
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { Etcd } from "etclite";
import { ClientError, type KeyValue, type Leadership, OutcomeUnknownError, op } from "etclite/client";
import { Hono } from "hono";
import { basicAuth } from "hono/basic-auth";
import { bodyLimit } from "hono/body-limit";
import { HTTPException } from "hono/http-exception";
import { mount } from "hono/mount";
import { z } from "zod";

const { NAME: name = "a", PORT: port = "3000", PEERS: peers, ADMIN_PASSWORD: password } = process.env;

const Config = z.strictObject({
  pages: z.array(z.string().min(1)).default(["home"]),
  reportIntervalMs: z.int().min(100).max(3_600_000).default(5_000),
});

/**
 * `peers` lists every instance, such as
 * "a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380".
 */
function clusterSettings(peers: string) {
  const url = new Map(peers.split(",").map((peer) => peer.split("=") as [string, string])).get(name);
  if (url === undefined) throw new Error(`PEERS does not list the name "${name}"`);
  return { initialCluster: peers, listenPeerUrls: url, initialAdvertisePeerUrls: url };
}

// In a cluster, this waits until a majority of the instances runs.
const etcd = await Etcd.start({
  name,
  dataDir: `${name}.etcd`,
  listenClientUrls: [],
  ...(peers ? clusterSettings(peers) : {}),
  onFatal(error) {
    // Without its database the instance is useless, so let the service manager restart it.
    console.error(error);
    process.exit(1);
  },
});
const { kv } = etcd.client;

// The live configuration. Any client can write the key, so it is validated where it is used.
let config = Config.parse({});

function applyConfig(stored: KeyValue | undefined): void {
  try {
    config = Config.parse(stored?.json() ?? {});
  } catch (error) {
    console.error(`ignoring the stored configuration: ${error}`);
  }
}

async function followConfig(view: AsyncIterable<KeyValue[]>): Promise<void> {
  for await (const [stored] of view) applyConfig(stored);
}

const configView = await etcd.client.view("config", { prefix: false });
applyConfig(configView.get("config"));
void followConfig(configView);

// The job. `term.signal` ends the loop when another instance may take over.
async function writeReports(term: Leadership): Promise<void> {
  while (!term.signal.aborted) {
    let visits = 0;
    for await (const { value } of kv.scan("visits/", { signal: term.signal })) visits += Number(value);

    // A paused instance can be replaced without noticing in time, so the server checks the term of the write.
    const report = JSON.stringify({ visits, by: name, at: new Date() });
    await kv.txn().if(term.guard).then(op.put("report", report)).commit();
    await sleep(config.reportIntervalMs, undefined, { signal: term.signal }).catch(() => {});
  }
}

void etcd.client.election("reporter").lead(name, writeReports, { ttlSeconds: 5 });

const app = new Hono();
const limit = { timeoutMs: 5_000 };
let isStopping = false;

// A client that keeps its connection busy would delay the shutdown.
app.use(async (context, next) => {
  await next();
  if (isStopping) context.header("Connection", "close");
});

// Validating a large body would block the event loop, and with it the member.
app.use(
  "/config",
  bodyLimit({ maxSize: 16_384, onError: (context) => context.json({ error: "too large" }, 413) }),
);

app.post("/visits/:page", async (context) => {
  const page = context.req.param("page");
  if (!config.pages.includes(page)) return context.json({ error: `unknown page "${page}"` }, 404);
  await kv.update(`visits/${page}`, (current) => String(Number(current?.value ?? 0) + 1), limit);
  return context.body(null, 204);
});

app.get("/report", async (context) => context.json((await kv.getJson<object>("report", limit)) ?? {}));

app.get("/config", (context) => context.json(config));

app.put("/config", async (context) => {
  const parsed = Config.safeParse(await context.req.json().catch(() => undefined));
  if (!parsed.success) return context.json({ error: z.prettifyError(parsed.error) }, 400);
  await kv.putJson("config", parsed.data, limit);
  return context.json(parsed.data);
});

// The console and etcd's HTTP API can read and change every key.
if (password) {
  app.use("/etcd/*", basicAuth({ username: "admin", password }));
  app.all("/etcd/*", mount(etcd.fetch));
}

app.onError((error, context) => {
  if (error instanceof HTTPException) return error.getResponse();
  if (!(error instanceof ClientError)) throw error;
  return context.json({ error: error.message, mayBeApplied: error instanceof OutcomeUnknownError }, 503);
});

// On Bun and Deno, `mount` fails with the server's replacement for the global `Request`.
const server = serve({ fetch: app.fetch, port: Number(port), overrideGlobalObjects: false }, (address) =>
  console.log(`${name} serves http://localhost:${address.port}`),
);

// Closing hands over the job and the Raft leadership, so the other instances do not wait for a timeout.
async function stop(): Promise<void> {
  isStopping = true;
  const drained = new Promise((resolve) => server.close(resolve));
  await Promise.race([drained, sleep(limit.timeoutMs)]);

  await etcd.close();
  process.exit(0);
}

process.once("SIGTERM", stop);
process.once("SIGINT", stop);
