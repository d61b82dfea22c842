/** An embedded get, which usually makes no call, as the application sees it. */
import assert from "node:assert/strict";
import { afterEach, describe, it } from "node:test";
import * as auth from "../client/methods/auth.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { Etcd } from "./index.ts";
import { newDataDir } from "./testing/store-process.ts";

const binary = Uint8Array.of(0xff, 0xfe, 0, 1);
const { now } = Date;

/** Otherwise a slow host would send some of the gets the ordinary way. */
const withoutTimeBudget = (context) =>
  context.mock.method(systemClock.iterationBudget, "isOver", () => false);

const describeKv = (kv) => kv && { ...kv, keyBytes: [...kv.keyBytes], valueBytes: [...kv.valueBytes] };
const outcomeOf = (get) => get.then(describeKv, ({ name, reason, message }) => ({ name, reason, message }));

/** `getMany` always makes a call. */
async function assertSameBothWays({ kv }, key, options) {
  const ordinary = await outcomeOf(kv.getMany([key], options).then(([found]) => found));
  assert.deepEqual(await outcomeOf(kv.get(key, options)), ordinary);
  return ordinary;
}

describe("an embedded get", { timeout: 60_000 }, () => {
  afterEach(() => {
    Date.now = now;
  });

  for (const [kind, options] of Object.entries({
    "in memory": () => ({ memory: true }),
    "on disk": () => ({ dataDir: newDataDir() }),
  })) {
    it(`${kind} makes no call, and returns what a call does`, async (context) => {
      await using etcd = await Etcd.start(options());
      const { client } = etcd;
      await client.kv.put("app/text", "\uFEFFé");
      await client.kv.put("app/text", "\uFEFFéé");
      await client.kv.put("app/empty", "");
      await client.kv.put("app/large", "x".repeat(100_000));
      await client.kv.put("app/deleted", "1");
      await client.kv.delete("app/deleted");
      await client.kv.put(binary, binary);

      withoutTimeBudget(context);
      const { mock } = context.mock.method(client.raw, "unary");
      const names = ["text", "empty", "large", "deleted", "absent"];
      for (const key of [binary, ...names.map((name) => `app/${name}`)])
        await assertSameBothWays(client, key);
      for (const name of names) await assertSameBothWays(client.namespace("app/"), name);

      mock.resetCalls();
      for (const name of names) await client.kv.get(`app/${name}`);
      assert.equal(mock.callCount(), 0);

      assert.equal((await assertSameBothWays(client, "app/text", { revision: 2 })).version, 1);
    });
  }

  it("returns bytes that the caller may modify", async (context) => {
    await using etcd = await Etcd.start({ memory: true });
    const { kv } = etcd.client;
    await kv.put(binary, binary);
    await kv.put("text", "text");

    withoutTimeBudget(context);
    for (const key of [binary, "text"]) {
      const found = await kv.get(key);
      const expected = describeKv(found);
      found.keyBytes.fill(7);
      found.valueBytes.fill(7);
      assert.deepEqual(describeKv(await kv.get(key)), expected);
    }
  });

  it("lets timers run during a loop", async () => {
    await using etcd = await Etcd.start({ memory: true });
    let hasFired = false;
    setTimeout(() => {
      hasFired = true;
    });
    for (let gets = 0; gets < 2_000_000 && !hasFired; gets++) await etcd.client.kv.get("key");
    assert.ok(hasFired);
  });

  it("fails as a call does: when aborted, unauthorized or closed", async (context) => {
    await using etcd = await Etcd.start({ memory: true, bcryptCost: 4 });
    const { client } = etcd;
    await client.kv.put("key", "1");
    withoutTimeBudget(context);
    assert.ok((await assertSameBothWays(client, "key", { signal: AbortSignal.abort() })).message);

    const closed = etcd.clientAs({ name: "root", password: "secret" });
    await closed.close();
    assert.ok((await assertSameBothWays(closed, "key")).message);

    await client.raw.unary(auth.userAdd, { name: "root", password: "secret" });
    await client.raw.unary(auth.userGrantRole, { user: "root", role: "root" });
    await client.raw.unary(auth.authEnable, {});
    assert.equal((await assertSameBothWays(client, "key")).reason, "userEmpty");

    await etcd.close();
    assert.ok((await assertSameBothWays(client, "key")).message);
  });

  it("does not return a key that expired while the host was suspended", async (context) => {
    await using etcd = await Etcd.start({ dataDir: newDataDir() });
    const { kv } = etcd.client;
    await kv.put("token", "secret", { ttlSeconds: 600 });
    withoutTimeBudget(context);
    assert.deepEqual(describeKv(await kv.get("token")), describeKv((await kv.getMany(["token"]))[0]));

    Date.now = () => now() + 3_600_000;
    assert.equal(await kv.get("token"), undefined);
  });

  it("is counted as a call is", async (context) => {
    await using etcd = await Etcd.start({ memory: true });
    withoutTimeBudget(context);
    const changesBy = async (get) => {
      const counts = () =>
        etcd
          .metrics()
          .split("\n")
          .filter((line) => /^(etcd|grpc).*(_total|_count)[{ ]/.test(line));
      const before = new Set(counts());
      await get();
      return counts().flatMap((line) => (before.has(line) ? [] : line.split(" ")[0]));
    };
    const ordinary = await changesBy(() => etcd.client.kv.get("key", { revision: 1 }));
    assert.deepEqual(await changesBy(() => etcd.client.kv.get("key")), ordinary);
  });
});
