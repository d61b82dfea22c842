/**
 * A module that checks each recipe of examples/from-redis in one process, and prints "ok". It replaces the
 * recipes' clock, and runs in a project that has them in `from-redis`.
 */
export const contractsSample = `
import assert from "node:assert/strict";
import { promisify } from "node:util";
import { Etcd } from "etclite";
import { op } from "etclite/client";
import { JobQueue } from "./from-redis/job-queue.ts";
import { isAllowed } from "./from-redis/rate-limiter.ts";
import { SessionStore } from "./from-redis/session-store.ts";

const etcd = await Etcd.start({ memory: true, listenClientUrls: [] });
const { client } = etcd;
const { kv } = client;
const revision = async () => (await kv.txn().then(op.get("any")).commit()).revision;

const { now } = Date;
let nowMs = now();
Date.now = () => nowMs;

async function untilPut(key) {
  for await (const { kv } of await client.watch(key, { startRevision: 1 })) return kv;
}

/** The rows of the guide's table that combine calls. */
async function checkCommands() {
  const { kv } = client.namespace("commands/");
  const setIfMissing = (value) => kv.update("k", (found) => (found ? undefined : value), { ttlSeconds: 60 });
  const setIfPresent = (value) => kv.update("k", (found) => found && value);

  assert.equal(await setIfPresent("0"), undefined);
  assert.deepEqual([(await setIfMissing("1")).value, (await setIfMissing("2")).value], ["1", "1"]);
  assert.equal((await setIfPresent("3")).value, "3");
  assert.ok((await kv.ttl("k")) <= 60);

  await kv.updateMany(["k"], ([found]) => found && [op.put("k", found.valueBytes)]);
  assert.equal(await kv.ttl("k"), Infinity);

  assert.equal((await kv.txn().then(op.get("k"), op.put("k", "4")).commit()).results[0].value, "3");
  assert.equal((await kv.txn().then(op.get("k"), op.delete("k")).commit()).results[0].value, "4");
  assert.equal(await kv.ttl("k"), undefined);

  await assert.rejects(kv.txn().then(op.put("k", "5"), op.put("k", "6")).commit(), /duplicate key/);
  await kv.txn().then(op.put("a", "1"), op.put("b", "2")).commit();
  assert.deepEqual([await kv.count(""), await kv.delete("", { prefix: true })], [2, 2]);
}

async function checkSessions() {
  const store = new SessionStore(kv, 1000);
  const [get, set, destroy] = [store.get, store.set, store.destroy].map((call) => promisify(call.bind(store)));
  await set("s", { user: "ada" });
  const created = await kv.get("s");

  nowMs += 99_000;
  assert.equal((await get("s")).user, "ada");
  assert.equal(await revision(), created.modRevision, "an early request writes nothing");

  nowMs += 2_000;
  const loaded = await get("s");
  const extended = await kv.get("s");
  assert.ok(extended.lease && extended.lease !== created.lease, "a later request extends the session");
  await get("s");
  assert.equal(await revision(), extended.modRevision, "the next request writes nothing");

  await set("s", { ...loaded, user: "bob" });
  assert.equal((await get("s")).user, "bob");
  assert.equal((await kv.get("s")).lease, extended.lease, "a change keeps the expiry");

  // A server that restarts gives an ordinary lease its full TTL again.
  await kv.putJson("outlived", { data: { user: "ada" }, extendedAtMs: nowMs - 1_000_000 }, { ttlSeconds: 1000 });
  assert.equal(await get("outlived"), undefined, "a session ends although its key remains");
  await destroy("outlived");

  nowMs += 101_000;
  await Promise.all([get("s"), destroy("s")]);
  await set("s", loaded);
  assert.equal(await kv.get("s"), undefined, "a logout is final");
}

async function checkLimiter() {
  const request = () => isAllowed(kv, "ada", { requests: 3, windowSeconds: 1 });
  const countAllowed = async () => (await Promise.all(Array.from({ length: 20 }, request))).filter(Boolean).length;

  nowMs = 1000 * Math.ceil(nowMs / 1000);
  assert.equal(await countAllowed(), 3);

  const before = await revision();
  nowMs += 999;
  assert.equal(await countAllowed(), 0);
  assert.equal(await revision(), before, "a rejection writes nothing");

  nowMs += 1;
  assert.equal(await countAllowed(), 3);
  assert.ok((await kv.list("ada/")).every(({ lease }) => lease), "each count expires");
}

async function checkQueue() {
  const queue = new JobQueue(client, "q");
  const ids = {};
  for (const name of ["throws", "loses its claim", "fails", "returns nothing"]) {
    nowMs++;
    ids[name] = await queue.add(name);
  }

  // Each put of a job stands for an attempt.
  for (let attempt = 1; attempt <= 4; attempt++) await kv.putJson("q/jobs/" + ids.fails, "fails");

  const runs = [];
  console.error = () => {};
  const working = queue.work(async ({ id, data, attempt }) => {
    runs.push(data + " " + attempt);
    if (data === "fails" || (data === "throws" && attempt === 1)) throw new Error(data);
    if (data === "loses its claim" && attempt === 1) await kv.delete("q/claims/" + id);
    if (data === "returns nothing") return;
    return [op.put("done/" + data, String(attempt))];
  });

  await Promise.all([untilPut("done/throws"), untilPut("q/failed/" + ids.fails)]);
  assert.deepEqual(runs, ["throws 1", "loses its claim 1", "loses its claim 2", "fails 5", "returns nothing 1", "throws 2"]);
  assert.equal((await untilPut("done/loses its claim")).value, "2");
  assert.equal(await kv.count("q/"), 1);

  await etcd.close();
  await working;
}

async function checkStops() {
  const queue = new JobQueue(client, "s");
  const id = await queue.add("long");
  nowMs++;
  const next = await queue.add("next");

  // Each worker is stopped during the job. All but the last then lose their claim, as if they were killed.
  for (let worker = 1; worker <= 7; worker++) {
    const stop = new AbortController();
    const isKilled = worker < 7;
    const runs = [];
    await queue.work(async ({ data, attempt }) => {
      runs.push(data + " " + attempt);
      const stops = await client.watch("s/stops/" + id);
      stop.abort();
      for await (const _put of stops) break;

      if (isKilled) await kv.delete("s/claims/" + id);
      return [op.put("done/long", String(worker))];
    }, stop.signal);
    assert.deepEqual(runs, ["long 1"]);
  }
  assert.equal((await kv.get("done/long")).value, "7");
  assert.deepEqual((await kv.list("s/")).map(({ key }) => key), ["s/jobs/" + next]);

  const stop = new AbortController();
  const idle = queue.work(async () => [op.put("done/next", "")], stop.signal);
  await untilPut("done/next");
  stop.abort();
  await idle;
}

await checkCommands();
await checkSessions();
await checkLimiter();
await checkStops();
await checkQueue();
console.log("ok");
`;
