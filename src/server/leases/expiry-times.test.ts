import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  newWal,
  startTestServer,
  type TestServerOptions,
  testSettings,
} from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import { expiryMsOf, LeaseKind, leaseIdOf, payloadMax, timedPayloadOf } from "../../codec/lease-id.ts";
import type { LeaseId } from "../../lib/ids.ts";
import { encodeUtf8 } from "../../lib/utf8.ts";
import { ExpiryTimes } from "./expiry-times.ts";
import type { Target } from "./overdue-keys.ts";

const hourMs = 3_600_000;

async function setUp(options: TestServerOptions = {}) {
  const test = await startTestServer({ settings: { ...testSettings, hasExpiryTimes: true }, ...options });
  const { clock } = test;
  const trueWallMs = clock.wallMs.bind(clock);

  return {
    ...test,
    /** Makes the wall clock differ from the true time by `errorMs`. */
    setClock(errorMs: number) {
      clock.wallMs = () => trueWallMs() + errorMs;
    },
    async putTimed(key: string, ttlSeconds: number, kind: LeaseKind = LeaseKind.timedKey): Promise<LeaseId> {
      const id = leaseIdOf(kind, encodeUtf8(key), timedPayloadOf(clock.wallMs() + ttlSeconds * 1000));
      await test.grant(id, ttlSeconds);
      await test.put(key, "v", id);
      return id;
    },
    existing: (...keys: string[]) => keys.filter((key) => test.get(key) !== undefined),
  };
}

/** A server with an expired key, whose WAL no longer completes a write. */
async function setUpStalled() {
  let isStalled = false;
  const openWal = newWal({
    sizeBytes: 0,
    save(_batch, done) {
      if (!isStalled) queueMicrotask(() => done());
    },
    release() {},
    close: async () => {},
  });
  const test = await setUp({ openWal });
  await test.putTimed("k", 60);
  test.setClock(hourMs);
  isStalled = true;
  return test;
}

describe("a lease with a time of expiry", () => {
  it("is not extended by a promotion, unlike other leases", async () => {
    const test = await setUp();
    await test.putTimed("timed", 3);
    await test.putTimed("other kind", 3, LeaseKind.key);
    await test.put("shared 2", "v", await test.putTimed("shared 1", 3));
    const keys = ["timed", "other kind", "shared 1", "shared 2"];

    await test.pass(2000);
    test.server.leases.promote(undefined);
    await test.pass(900);
    assert.deepEqual(test.existing(...keys), keys);
    await test.pass(1000);
    assert.deepEqual(test.existing(...keys), keys.slice(1));
  });

  it("is not extended by a pause of the process", async () => {
    const test = await setUp();
    await test.putTimed("short", 60);
    await test.putTimed("long", 7200);
    test.clock.pause(hourMs);
    await test.pass(1200);
    assert.deepEqual(test.existing("short", "long"), ["long"]);
  });

  it("is not extended by a renewal", async () => {
    const test = await setUp();
    const id = await test.putTimed("k", 3);
    await test.pass(2000);
    await test.keepAlive(id);
    await test.pass(1900);
    assert.deepEqual(test.existing("k"), []);
  });

  it("is an ordinary lease in a server that is not embedded", async () => {
    const test = await setUp({ settings: testSettings });
    await test.putTimed("k", 60);
    test.clock.pause(hourMs);
    await test.pass(1200);
    assert.deepEqual(test.existing("k"), ["k"]);
  });

  it("gets no more than its TTL when the clock steps back", async () => {
    const test = await setUp();
    await test.putTimed("k", 3);
    test.setClock(-hourMs);
    await test.pass(2900);
    assert.deepEqual(test.existing("k"), ["k"]);
    await test.pass(1000);
    assert.deepEqual(test.existing("k"), []);
  });

  for (const year of [1970, 2100]) {
    it(`ignores a clock that shows ${year}, until it is set`, async () => {
      const test = await setUp();
      await test.putTimed("short", 60);
      await test.putTimed("long", 7200);
      test.setClock(Date.UTC(year, 0) - test.clock.wallMs());
      test.server.leases.overdueKeys!.check();
      await test.run();
      test.server.leases.promote(undefined);
      await test.pass(1200);
      assert.deepEqual(test.existing("short", "long"), ["short", "long"]);

      test.setClock(hourMs);
      await test.pass(1200);
      assert.deepEqual(test.existing("short", "long"), ["long"]);
    });
  }

  it("delays a start by 2 s if its revocation stalls", async () => {
    const test = await setUpStalled();

    let hasStarted = false;
    void test.server.leases.revokeOverdue().then(() => {
      hasStarted = true;
    });
    await test.run();
    await test.pass(1900);
    assert.equal(hasStarted, false);
    await test.pass(100);
    assert.equal(hasStarted, true);
  });
});

describe("a mass expiry", () => {
  const count = 3000;

  /** Creates `count` keys that expire after 5 s, and the key "token", which expires 1 s later. */
  async function setUpMany(idOf: (key: string, at: number) => bigint, options?: TestServerOptions) {
    const test = await setUp(options);
    const keys = Array.from({ length: count }, (_, at) => `k${at}`);
    await Promise.all(keys.map((key, at) => test.grant(idOf(key, at), 5)));
    await Promise.all(keys.map((key, at) => test.put(key, "v", idOf(key, at) as LeaseId)));
    await test.putTimed("token", 6);
    return { ...test, remaining: () => test.existing(...keys).length };
  }

  const ordinaryId = (_key: string, at: number) => BigInt(at + 1);
  const idOfKind = (kind: LeaseKind) => (key: string) => leaseIdOf(kind, encodeUtf8(key), payloadMax);

  for (const kind of ["timedKey", "key"] as const) {
    it(`has no rate limit for leases of the kind ${kind}`, async () => {
      const test = await setUpMany(idOfKind(LeaseKind[kind]));
      await test.pass(4900);
      assert.equal(test.remaining(), count);
      await test.pass(800);
      assert.equal(test.remaining(), 0);
      assert.deepEqual(test.existing("token"), ["token"]);
    });
  }

  it("keeps the rate limit of ordinary leases, which delay no key with a TTL", async () => {
    const test = await setUpMany(ordinaryId);
    await test.pass(6700);
    assert.deepEqual(test.existing("token"), []);
    assert.ok(test.remaining() >= count - 2000, `${test.remaining()} keys remain`);
    await test.pass(2500);
    assert.equal(test.remaining(), 0);
  });

  it("keeps the rate limit of all leases in a server that is not embedded", async () => {
    const test = await setUpMany(idOfKind(LeaseKind.timedKey), { settings: testSettings });
    await test.pass(6700);
    assert.deepEqual(test.existing("token"), ["token"]);
  });

  it("revokes nothing unless the leadership is confirmed", async () => {
    const test = await setUpMany(idOfKind(LeaseKind.timedKey));
    test.server.log.verifyLeader = (_ready, failed) => failed(errors.notLeader());
    await test.pass(6700);
    assert.equal(test.remaining(), count);
  });
});

describe("a call", () => {
  type Test = Awaited<ReturnType<typeof setUp>>;
  const single = (key: string) => ({ key: encodeUtf8(key), rangeEnd: new Uint8Array() });
  const everything = { key: new Uint8Array(), rangeEnd: Uint8Array.of(0) };

  function beforeCall({ server }: Test, target: Target = everything): Promise<void> | undefined {
    const overdueKeys = server.leases.overdueKeys!;
    return overdueKeys.check() ? overdueKeys.remove({ targets: [target], isSerializable: false }) : undefined;
  }

  const pauses: Record<string, (test: Test) => void> = {
    "of the process": (test) => test.clock.pause(hourMs),
    "in which the monotonic clock stops": (test) => test.setClock(hourMs),
    "that a tick notices first": (test) => {
      test.clock.pause(hourMs);
      test.server.leases.tick();
    },
  };

  for (const [name, pause] of Object.entries(pauses)) {
    it(`after a pause ${name} finds only the keys that have not expired`, async () => {
      const test = await setUp();
      await test.putTimed("short", 60);
      await test.putTimed("long", 7200);
      await test.putTimed("ordinary", 60, LeaseKind.key);
      pause(test);

      const found = beforeCall(test)?.then(() => test.existing("short", "long", "ordinary"));
      await test.run();
      assert.deepEqual(await found, ["long", "ordinary"]);
      assert.equal(beforeCall(test), undefined);
    });
  }

  it("finds a key until its time of expiry and never afterwards, whenever the poll runs", async () => {
    const test = await setUp();
    const expiries = new Map<string, number>();
    for (let step = 0; step < 80; step++) {
      const key = `k${step}`;
      expiries.set(key, expiryMsOf(await test.putTimed(key, 1 + (step % 3))));
      await test.pass(130);

      const nowMs = test.clock.wallMs();
      const found = Promise.resolve(beforeCall(test)).then(() => test.existing(...expiries.keys()));
      await test.run();
      const keys = await found;
      for (const [key, expiryMs] of expiries) {
        if (expiryMs <= nowMs) assert.ok(!keys.includes(key), `${key} has expired`);
        if (expiryMs - 1000 > nowMs) assert.ok(keys.includes(key), `${key} is live`);
      }
    }
  });

  it("for a single key does not wait for the search of all leases", async (context) => {
    const test = await setUp();
    await test.putTimed("k", 60);
    await test.putTimed("other", 60);
    const search = context.mock.method(ExpiryTimes.prototype, "findExpired", () => new Promise(() => {}));
    test.setClock(hourMs);

    const found = beforeCall(test, single("k"))!.then(() => test.existing("k", "other"));
    await test.run();
    // Deno would keep the mock for the later tests.
    search.mock.restore();
    assert.deepEqual(await found, ["other"]);
  });

  it("does not wait without leases, or while none is due", async () => {
    const test = await setUp();
    test.clock.pause(hourMs);
    assert.equal(beforeCall(test), undefined);

    await test.putTimed("k", 60);
    await test.pass(3000);
    assert.equal(beforeCall(test), undefined);
  });

  it("does not wait for the scan after a pause in which no key has expired", async () => {
    const test = await setUp();
    await test.putTimed("k", 7200);
    await test.pass(1200);

    test.clock.pause(hourMs);
    assert.equal(beforeCall(test), undefined);
    test.clock.pause(1000);
    test.server.leases.tick();
    assert.equal(beforeCall(test), undefined);
  });

  it("finds no key that has expired after the clock has stepped back and then forward", async () => {
    const test = await setUp();
    await test.putTimed("long", 7200);
    await test.pass(1200);
    test.setClock(-hourMs);
    await test.putTimed("k", 60);
    test.clock.pause(600);
    test.server.leases.tick();
    test.setClock(0);

    const found = beforeCall(test)?.then(() => test.existing("k", "long"));
    await test.run();
    assert.deepEqual(await found, ["long"]);
  });

  for (const pauseMs of [0, 60_000]) {
    it(`finds no expired key after a step back between two polls and a pause of ${pauseMs} ms`, async () => {
      const test = await setUp();
      await test.putTimed("long", 7200);
      await test.pass(1200);
      test.setClock(-hourMs);
      void beforeCall(test);
      await test.putTimed("k", 600);
      test.setClock(0);
      test.clock.pause(pauseMs);

      const found = beforeCall(test)?.then(() => test.existing("k", "long"));
      await test.run();
      assert.deepEqual(await found, ["long"]);
    });
  }

  it("waits for a search while a promotion's scan has not reached an expired key", async (context) => {
    const test = await setUp();
    await test.putTimed("k", 60);
    await test.pass(50_000);
    test.clock.pause(11_000);
    context.mock.method(test.server.lessor, "ids", () => []);
    test.server.leases.promote(undefined);

    assert.notEqual(beforeCall(test), undefined);
  });

  it("fails, and revokes nothing, if the leadership is not confirmed", async () => {
    const test = await setUp();
    await test.putTimed("k", 60);
    test.server.log.verifyLeader = (_ready, failed) => failed(errors.notLeader());
    test.setClock(hourMs);

    const rejection = assert.rejects(beforeCall(test)!, { reason: "timeout" });
    await test.pass(30_000);
    await rejection;
    assert.deepEqual(test.existing("k"), ["k"]);
  });

  it("fails if the revocation of its key stalls, while one for other keys proceeds", async () => {
    const test = await setUpStalled();
    const outcomes: string[] = [];
    for (const key of ["k", "other"]) {
      beforeCall(test, single(key))!.then(
        () => outcomes.push(`${key} proceeds`),
        () => outcomes.push(`${key} fails`),
      );
    }
    await test.run();
    assert.deepEqual(outcomes, ["other proceeds"]);

    await test.pass(30_000);
    assert.deepEqual(outcomes, ["other proceeds", "k fails"]);
  });
});
