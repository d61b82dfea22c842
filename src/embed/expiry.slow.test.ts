/** `ttlSeconds` in an embedded store. server/leases/expiry-times.test.ts covers pauses and promotions. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { afterEach, describe, it } from "node:test";
import { scratchDir } from "../../test/framework/scratch.ts";
import { putWithGrant } from "../client/api/timed-put.ts";
import { connect, type EtcdClient, op } from "../client/entry/client.ts";
import { auth, lease } from "../client/entry/methods.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { Lessor } from "../state/lease/lessor.ts";
import { Etcd } from "./index.ts";

const slow = { timeout: 120_000 };
const startMs = Date.UTC(2030, 0);
const minuteMs = 60_000;
const realNow = Date.now;

/** Stops the wall clock at `wallMs`, so that all puts fall into one second. */
function setClock(wallMs: number): void {
  Date.now = () => wallMs;
}

const newDataDir = () => join(scratchDir("expiry"), "data");
const keysOf = async ({ kv }: EtcdClient) => (await kv.list("")).map(({ key }) => key);
const leaseCountOf = async ({ raw }: EtcdClient) => (await raw.unary(lease.leaseLeases, {})).leases.length;

function assertAscending(revisions: readonly number[]): void {
  assert.deepEqual(
    revisions,
    revisions.toSorted((a, b) => a - b),
  );
}

async function keysAfterStart(dataDir: string, wallMs: number): Promise<string[]> {
  setClock(wallMs);
  await using etcd = await Etcd.start({ dataDir });
  return await keysOf(etcd.client);
}

/** Runs `write` on a new store, and returns its data directory. */
async function written(wallMs: number, write: (client: EtcdClient, etcd: Etcd) => Promise<unknown>) {
  const dataDir = newDataDir();
  setClock(wallMs);
  await using etcd = await Etcd.start({ dataDir, listenClientUrls: "http://127.0.0.1:0" });
  await write(etcd.client, etcd);
  return dataDir;
}

describe("a put with a TTL in an embedded store", () => {
  afterEach(() => {
    Date.now = realNow;
  });

  it("has an equivalent in an update, whose key keeps its first time of expiry", slow, async () => {
    const dataDir = await written(startMs, async ({ kv }) => {
      await kv.update("k", () => "1", { ttlSeconds: 600 });
      await kv.update("k", () => "2", { ttlSeconds: 6_000 });
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 9 * minuteMs), ["k"]);
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 11 * minuteMs), []);
  });

  it("expires while the store is closed, unlike other leases", slow, async () => {
    const dataDir = await written(startMs, async ({ kv, lease }, etcd) => {
      await kv.put("own", "v", { ttlSeconds: 600 });
      await kv.put("updated", "v", { ttlSeconds: 600 });
      await kv.update("updated", () => "w");
      await kv.put("granted", "v", { lease: await lease.grant(600) });
      await kv.put("century", "v", { ttlSeconds: 100 * 365 * 86_400 });
      await using remote = await connect(etcd.endpoint);
      await remote.kv.put("remote", "v", { ttlSeconds: 600 });
    });

    assert.equal((await keysAfterStart(dataDir, startMs + 5 * minuteMs)).length, 5);
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 10 * minuteMs), [
      "century",
      "granted",
      "remote",
    ]);
  });

  it("is gone when the start resolves, also above the rate limit", slow, async () => {
    const keys = Array.from({ length: 600 }, (_, at) => `k${at}`);
    const dataDir = await written(startMs, ({ kv }) =>
      Promise.all(keys.map((key) => kv.put(key, "v", { ttlSeconds: 600 }))),
    );
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 10 * minuteMs), []);
  });

  it("loses no key that was written in 1970", slow, async () => {
    // The second TTL ends at a time that an ID can hold.
    const dataDir = await written(minuteMs, async ({ kv }) => {
      await kv.put("a", "v", { ttlSeconds: 600 });
      await kv.put("b", "v", { ttlSeconds: 57 * 365 * 86_400 });
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs), ["a", "b"]);
  });

  it("shares one lease among the puts of a key within a second", slow, async () => {
    const dataDir = await written(startMs, async (client, etcd) => {
      // The puts of one client would not overlap.
      const newClient = () => etcd.clientAs({ name: "app", password: "secret" });
      const put = (value: number) => newClient().kv.put("k", `${value}`, { ttlSeconds: 600 });
      const revisions = await Promise.all(Array.from({ length: 100 }, (_, at) => put(at)));
      assert.equal(new Set(revisions).size, 100);

      for (let value = 0; value < 5; value++) await put(value);
      assert.equal((await client.kv.get("k"))?.value, "4");
      assert.equal(await leaseCountOf(client), 1);
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 10 * minuteMs), []);
  });

  it("applies one client's concurrent puts of a key in order", slow, async () => {
    await written(startMs, async ({ kv }) => {
      await kv.put("k", "0", { ttlSeconds: 600 });

      // The first needs a new lease, while the second could share the key's.
      await Promise.all([kv.put("k", "1", { ttlSeconds: 900 }), kv.put("k", "2", { ttlSeconds: 600 })]);
      assert.equal((await kv.get("k"))?.value, "2");
    });
  });

  it("sends one client's waiting puts of a key together", slow, async () => {
    for (const wallMs of [startMs, minuteMs]) {
      await written(wallMs, async ({ kv, raw }) => {
        let inFlight = 0;
        let inFlightMax = 0;
        const unary = raw.unary.bind(raw);
        raw.unary = (method, ...rest) => {
          inFlight++;
          inFlightMax = Math.max(inFlightMax, inFlight);
          return unary(method, ...rest).finally(() => inFlight--);
        };

        const puts = Array.from({ length: 50 }, (_, at) => kv.put("k", `${at}`, { ttlSeconds: 600 }));
        assertAscending(await Promise.all(puts));
        assert.equal(inFlightMax, 49, "only the first put needs to find a lease");
      });
    }
  });

  it("keeps the order of waiting puts that cannot use the lease of their first", slow, async () => {
    await written(startMs, async ({ kv, raw }, etcd) => {
      const other = etcd.clientAs({ name: "app", password: "secret" });
      let interruption: Promise<unknown> | undefined;
      let isGranting = false;
      const unary = raw.unary.bind(raw);
      raw.unary = async (method, ...rest) => {
        if (method.path.endsWith("/Txn")) {
          interruption ??= other.kv.put("k", "other");
          await interruption;
        }
        if (method !== putWithGrant) return unary(method, ...rest);

        assert.ok(!isGranting, "two puts request a lease at once");
        isGranting = true;
        return unary(method, ...rest).finally(() => {
          isGranting = false;
        });
      };

      const ttls = [600, 600, 600, 900, 900, 600];
      const puts = ttls.map((ttlSeconds, at) => kv.put("k", `${at}`, { ttlSeconds }));
      assertAscending(await Promise.all(puts));
      assert.ok(interruption);
    });
  });

  it("gives a waiting put its own TTL", slow, async () => {
    const dataDir = await written(startMs, ({ kv }) =>
      Promise.all([600, 900].map((ttlSeconds) => kv.put("k", "v", { ttlSeconds }))),
    );
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 12 * minuteMs), ["k"]);
  });

  it("gives a put its full TTL although an earlier put is still running", slow, async () => {
    const dataDir = await written(startMs, async ({ kv, raw }) => {
      let second: Promise<unknown> | undefined;
      const unary = raw.unary.bind(raw);
      raw.unary = (method, ...rest) => {
        if (second === undefined && method.path.endsWith("/Put")) {
          setClock(startMs + 5 * minuteMs);
          second = kv.put("k", "2", { ttlSeconds: 600 });
        }
        return unary(method, ...rest);
      };
      await kv.put("k", "1", { ttlSeconds: 600 });
      await second;
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 12 * minuteMs), ["k"]);
  });

  it("can be aborted while it waits for an earlier put of its key", slow, async () => {
    await written(startMs, async ({ kv, raw }) => {
      const resumed = Promise.withResolvers<void>();
      const unary = raw.unary.bind(raw);
      raw.unary = (method, ...rest) => resumed.promise.then(() => unary(method, ...rest));

      const controller = new AbortController();
      const { signal } = controller;
      const first = kv.put("k", "1", { ttlSeconds: 600 });
      // One of these waits for the lease of the first put, and the other for its turn.
      const aborted = [600, 900].map((ttlSeconds) => kv.put("k", "aborted", { ttlSeconds, signal }));
      const last = kv.put("k", "2", { ttlSeconds: 900 });
      controller.abort();
      await Promise.all(aborted.map((put) => assert.rejects(put, { name: "AbortError" })));

      resumed.resolve();
      assert.equal(await last, (await first) + 1);
      assert.equal((await kv.get("k"))?.value, "2");
    });
  });

  it("revokes the lease that it replaces, and takes none with another TTL", slow, async () => {
    await written(startMs, async (client, etcd) => {
      await client.kv.put("k", "v", { ttlSeconds: 900 });
      setClock(startMs + 5 * minuteMs);
      await client.kv.put("k", "v", { ttlSeconds: 600 });
      const ID = BigInt(`0x${(await client.kv.get("k"))!.lease}`);
      assert.equal((await client.raw.unary(lease.leaseTimeToLive, { ID })).grantedTTL, 600n);

      await using remote = await connect(etcd.endpoint);
      await remote.kv.put("k", "v", { ttlSeconds: 600 });
      assert.equal(await leaseCountOf(client), 1);
    });
  });

  it("does not return to a lease that another put is about to revoke", slow, async () => {
    await written(startMs, async (client, etcd) => {
      await client.kv.put("k", "first", { ttlSeconds: 600 });
      const first = (await client.kv.get("k"))!.lease!;
      // Otherwise, the server would revoke the lease as soon as the key leaves it.
      await client.kv.put("other", "", { lease: first });

      const unary = client.raw.unary.bind(client.raw);
      client.raw.unary = async (method, ...rest) => {
        if (method.path.endsWith("/Txn")) await client.kv.put("k", "second");
        return unary(method, ...rest);
      };
      await client.kv.put("k", "third", { ttlSeconds: 600 });
      await etcd.client.lease.revoke(first);
      assert.equal((await client.kv.get("k"))?.value, "third");
    });
  });

  it("finds a new lease after each deletion of its key", slow, async () => {
    const dataDir = await written(startMs, async ({ kv }) => {
      for (let round = 0; round < 10; round++) {
        await kv.delete("k");
        await kv.put("k", "v", { ttlSeconds: 600 });
      }
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 30 * minuteMs), []);
  });

  it("leaves no lease after a deletion, also by prefix or in a transaction", slow, async () => {
    const dataDir = await written(startMs, async (client) => {
      const { kv } = client;
      const keys = ["one", "in txn", "kept", ...Array.from({ length: 1500 }, (_, at) => `many/${at}`)];
      await Promise.all(keys.map((key) => kv.put(key, "v", { ttlSeconds: 600 })));

      const ID = BigInt(`0x${(await kv.get("one"))!.lease}`);
      await kv.delete("one");
      assert.equal((await client.raw.unary(lease.leaseTimeToLive, { ID })).TTL, -1n);

      await kv.txn().then(op.delete("in txn")).commit();
      await kv.delete("many/", { prefix: true });
      assert.equal(await leaseCountOf(client), 1);
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + minuteMs), ["kept"]);
  });

  it("works repeatedly for a user who may only write", slow, async () => {
    const dataDir = await written(startMs, async ({ raw }, etcd) => {
      const writer = { name: "writer", password: "secret" };
      const root = { name: "root", password: "secret" };
      for (const user of [root, writer]) {
        await raw.unary(auth.userAdd, user);
        await raw.unary(auth.roleAdd, { name: user.name });
        await raw.unary(auth.userGrantRole, { user: user.name, role: user.name });
      }
      const perm = { permType: 1, key: Uint8Array.of(0x6b) };
      await raw.unary(auth.roleGrantPermission, { name: "writer", perm });
      await raw.unary(auth.authEnable, {});

      const { kv } = etcd.clientAs(writer);
      for (const value of ["1", "2", "3"]) await kv.put("k", value, { ttlSeconds: 600 });
      assert.match(
        etcd.metrics(),
        /^etcd_debugging_lease_granted_total 3$/m,
        "no attempt has wasted a grant",
      );
      const admin = etcd.clientAs(root);
      assert.equal((await admin.kv.get("k"))?.value, "3");
      await admin.raw.unary(auth.authDisable, {});
    });
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 30 * minuteMs), []);
  });
});

describe("`expire` in an embedded store", () => {
  afterEach(() => {
    Date.now = realNow;
  });

  it("shares its lease with the same call of another client", slow, async () => {
    await written(startMs, async ({ kv }, etcd) => {
      await kv.put("k", "v", { ttlSeconds: 600 });
      const alone = await kv.get("k");
      await kv.expire("k", 900);
      await leaseCountOf(etcd.client);

      const clients = [etcd.client, etcd.clientAs({ name: "other", password: "unused" })];
      // A client's first call tries to authenticate, which would delay it.
      for (const client of clients) await client.kv.get("k");
      await Promise.all(clients.map((client) => client.kv.expire("k", 600)));
      assert.equal((await kv.get("k"))?.lease, alone?.lease);
    });
  });

  it("sets a time of expiry, which a restart keeps", slow, async () => {
    const dataDir = await written(startMs, async ({ kv }) => {
      await kv.put("longer", "v", { ttlSeconds: 60 });
      await kv.put("shorter", "v", { ttlSeconds: 6_000 });
      await kv.put("permanent", "v");
      for (const key of ["longer", "shorter", "permanent"]) await kv.expire(key, 600);
    });
    assert.equal((await keysAfterStart(dataDir, startMs + 9 * minuteMs)).length, 3);
    assert.deepEqual(await keysAfterStart(dataDir, startMs + 10 * minuteMs), []);
  });

  it("returns to a time of expiry that it has just replaced", slow, async () => {
    await written(startMs, async ({ kv }) => {
      await kv.put("k", "v", { ttlSeconds: 600 });
      const first = await kv.get("k");

      // The put of `other` proposes the revocation, which is then in flight.
      for (const hasOtherWrite of [false, true]) {
        await kv.expire("k", 900);
        await Promise.all([hasOtherWrite && kv.put("other", "v"), kv.expire("k", 600)]);
        assert.equal((await kv.get("k"))?.lease, first?.lease);
      }
    });
  });

  it("revives no key whose lease has expired, and is not yet revoked", slow, async () => {
    const { expired, findDelayed } = Lessor.prototype;
    const findNone = () => ({ leases: [], more: false });
    Object.assign(Lessor.prototype, { expired: findNone, findDelayed: findNone });
    try {
      await using etcd = await Etcd.start({ memory: true });
      const { kv, lease } = etcd.client;
      const granted = await lease.grant(2);
      await kv.put("k", "v", { lease: granted });
      await eventually("the lease expires", async () => (await kv.ttl("k")) === undefined);

      assert.equal(await kv.expire("k", 600), false);
      assert.equal((await kv.get("k"))?.version, 1);
      assert.equal(await lease.timeToLive(granted), 0, "-1 would mean that its keys are gone");
    } finally {
      Object.assign(Lessor.prototype, { expired, findDelayed });
    }
  });

  it("follows the time of expiry before the server does, unless the lease is shared", slow, async () => {
    await written(startMs, async ({ kv, raw }) => {
      await kv.put("overdue", "v", { ttlSeconds: 600 });
      await kv.put("live", "v", { ttlSeconds: 601 });
      await kv.put("shared", "v", { ttlSeconds: 600 });
      await kv.put("other", "v", { lease: (await kv.get("shared"))!.lease });

      // Only the client sees the later time, until its next request.
      const unary = raw.unary.bind(raw);
      raw.unary = async (method, ...rest) => {
        setClock(startMs);
        const response = await unary(method, ...rest);
        if (method.path.endsWith("/Range")) setClock(startMs + 10 * minuteMs);
        return response;
      };

      assert.equal(await kv.ttl("overdue"), undefined);
      assert.equal(await kv.expire("overdue", 6_000), false);
      assert.equal(await kv.expire("live", 6_000), true);
      assert.equal(await kv.expire("shared", 6_000), true);
      assert.equal((await kv.get("overdue"))?.version, 1);
    });
  });
});
