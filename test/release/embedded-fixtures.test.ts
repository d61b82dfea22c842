/** Tests the current code on each release's embedded store, at fixed times after its last write. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { describe, it } from "node:test";
import { StoreProcess } from "../../src/embed/testing/store-process.ts";
import { eventually } from "../../src/lib/testing/eventually.ts";
import { type Released, releasedVersions } from "../framework/released.ts";
import { scratchDir } from "../framework/scratch.ts";
import { dailyTtlSeconds, type RecordedEmbedded, recordedIn, unpackFixture } from "./fixtures.ts";

const scratch = scratchDir("embedded-fixtures");
const slow = { timeout: 120_000 };
const hourSeconds = 3_600;

/** Opens a copy in a process whose wall clock starts `elapsedSeconds` after the last write. */
async function openAfter(version: Released, elapsedSeconds: number): Promise<StoreProcess> {
  const dataDir = join(await unpackFixture(version, "embedded", scratch), "data");
  const { writtenAtMs } = recordedIn<RecordedEmbedded>(version, "embedded");

  const store = new StoreProcess();
  try {
    await store.run(`
      const realNow = Date.now;
      const offsetMs = ${writtenAtMs + elapsedSeconds * 1000} - realNow();
      Date.now = () => realNow() + offsetMs;
      globalThis.kv = (await Etcd.start(${JSON.stringify({ dataDir })})).client.kv;`);
    await untilDeleted(store, "brief");
    return store;
  } catch (error) {
    await store.kill();
    throw error;
  }
}

const untilDeleted = (store: StoreProcess, key: string) =>
  eventually(`${key} has expired`, () => store.run<boolean>(`return (await kv.get("${key}")) === undefined`));

const keysIn = (store: StoreProcess) =>
  store.run('return (await kv.list("")).map(({ key, value, modRevision }) => ({ key, value, modRevision }))');

/** Rounded, so that the duration of the test does not matter. */
const hoursLeft = async (store: StoreProcess, key: string): Promise<number> =>
  Math.round((await store.run<number>(`return kv.ttl("${key}")`)) / hourSeconds);

for (const version of releasedVersions) {
  const { keys } = recordedIn<RecordedEmbedded>(version, "embedded");
  // The lease IDs of 0.1.0 have no time of expiry, so each start grants the full TTL.
  const hasExpiryTimes = version !== "0.1.0";

  describe(`an embedded store written by ${version}`, () => {
    it("has its keys and their TTLs five hours later, and a TTL can be replaced", slow, async () => {
      await using store = await openAfter(version, 5 * hourSeconds);
      assert.deepEqual(await keysIn(store), keys);

      for (const key of ["daily", "replaced"])
        assert.equal(await hoursLeft(store, key), hasExpiryTimes ? 19 : 24, key);
      assert.equal(await hoursLeft(store, "leased"), 24);

      assert.equal(await store.run('return kv.expire("daily", 1)'), true);
      await untilDeleted(store, "daily");
    });

    it("has lost exactly the keys whose time has passed two days later", slow, async () => {
      await using store = await openAfter(version, 2 * dailyTtlSeconds);

      const expired = hasExpiryTimes ? ["daily", "replaced"] : [];
      assert.deepEqual(
        await keysIn(store),
        keys.filter(({ key }) => !expired.includes(key)),
      );
    });
  });
}
