/**
 * One worker of an application with sessions, a rate limit and jobs. Start any number of them in one
 * directory, each with its own PORT. See ../../docs/clients/from-redis.md.
 */
import type { AddressInfo } from "node:net";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd } from "etclite";
import { op } from "etclite/client";
import express from "express";
import session from "express-session";
import { JobQueue } from "./job-queue.ts";
import { isAllowed } from "./rate-limiter.ts";
import { SessionStore } from "./session-store.ts";

declare module "express-session" {
  interface SessionData {
    user: string;
  }
}

const { PORT: port = "3000", SESSION_SECRET: secret } = process.env;
if (!secret) throw new Error("set SESSION_SECRET");

const etcd = await Etcd.start({ dataDir: "app.etcd" });
const { client } = etcd;
const store = new SessionStore(client.namespace("sessions/").kv, 30 * 60);
const limits = client.namespace("limits/").kv;
const reports = new JobQueue<{ user: string }>(client, "reports");

const stop = new AbortController();
const working = reports.work(async ({ id, data, attempt, signal }) => {
  console.log(`attempt ${attempt} of report ${id}`);
  await sleep(200, undefined, { signal });
  return [op.put(`results/${data.user}/${id}`, `a report for ${data.user}`)];
}, stop.signal);

const app = express();

// A proxy that keeps its connections busy would otherwise keep this worker from stopping.
app.use((_request, response, next) => {
  if (stop.signal.aborted) response.set("Connection", "close");
  next();
});

app.use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { sameSite: "lax" } }));

// A real application checks a password here.
app.post("/login/:user", (request, response, next) => {
  request.session.regenerate((error) => {
    if (error) return next(error);

    // Without `save`, the response would report success before the session is stored.
    request.session.user = request.params.user;
    request.session.save((error) => (error ? next(error) : response.sendStatus(204)));
  });
});

app.post("/logout", (request, response, next) => {
  request.session.destroy((error) => (error ? next(error) : response.sendStatus(204)));
});

app.use((request, response, next) => (request.session.user ? next() : response.sendStatus(401)));

app.post("/reports", async (request, response) => {
  const user = request.session.user!;
  if (await isAllowed(limits, user, { requests: 3, windowSeconds: 1 })) {
    response.status(202).send(await reports.add({ user }));
  } else {
    response.sendStatus(429);
  }
});

app.get("/reports/:id", async (request, response) => {
  const result = await client.kv.get(`results/${request.session.user}/${request.params.id}`);
  if (result) response.type("text").send(result.value);
  else response.sendStatus(404);
});

const server = app.listen(Number(port), "127.0.0.1", (error) => {
  if (error) throw error;
  console.log(`serves http://127.0.0.1:${(server.address() as AddressInfo).port}`);
});

// The store closes last, because the running job and the open requests need it.
async function shutDown(): Promise<void> {
  stop.abort();
  await Promise.all([working, new Promise((resolve) => server.close(resolve))]);
  await etcd.close();

  // A worker of pm2 or node:cluster does not end by itself.
  process.exit();
}

// Docker and systemd send SIGTERM, and pm2 sends SIGINT.
process.once("SIGTERM", shutDown).once("SIGINT", shutDown);
