/** The space and the corruption of long keys. The property suite covers their order. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import type { SqliteDriver } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { everything, rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { checkOnce } from "../check/check.ts";
import { Salvage } from "../check/salvage.ts";
import { KeyCodec } from "./long-keys.ts";
import { fileName } from "./schema.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-long-keys-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

async function storeWith(keys: readonly string[]) {
  const dir = mkdtempSync(join(tempDir, "store-"));
  const store = await openLocally(dir);
  const history = new HistoryBuilder();
  for (const key of keys) history.put(key, "value");
  await store.write(history.memtable());
  return { dir, store, history };
}

function keysIn(store: Backend): string[] {
  return store.scan(everything, { atRevision: store.position.revision, limit: 1000 }).map(({ key }) => key);
}

const shapes: Record<string, (index: number) => string> = {
  start: (index) => `${index}`.padEnd(2000, "k"),
  middle: (index) => `${index}`.padStart(1000, "k").padEnd(2000, "k"),
  end: (index) => `${index}`.padStart(2000, "k"),
};

for (const [name, keyOf] of Object.entries(shapes)) {
  it(`stores keys that differ at the ${name} once, and frees them with the last of them`, async () => {
    const keys = Array.from({ length: 200 }, (_, index) => keyOf(index));
    const { dir, store, history } = await storeWith(keys);
    const remove = async (removed: readonly string[]) => {
      for (const key of removed) history.delete(key);
      history.put("short", "value").compactTo(history.revision);
      await store.write(history.memtable());
      await store.compact(rev(history.revision));
    };
    assert.deepEqual(keysIn(store), keys.toSorted());
    assert.ok(store.sizes().totalBytes < 1.75 * 200 * 2000, `${store.sizes().totalBytes} bytes`);

    await remove(keys.slice(0, 100));
    assert.deepEqual(keysIn(store), [...keys.slice(100).sort(), "short"]);

    await remove(keys.slice(100));
    await store.defragment();
    assert.ok(store.sizes().totalBytes < 64 * 1024, `${store.sizes().totalBytes} bytes`);
    await store.close();
    assert.deepEqual((await checkOnce(dir)).problems, []);
  });
}

it("bounds what a key reads of another one by its own length, and keeps their order", async () => {
  const start = "k".repeat(300);
  // These end or differ just before, at and after the end of each tail of the first.
  const lengths = [4351, 4352, 4353, 4384, 4385, 74_527, 74_528, 74_529, 500_000];
  const keys = [
    start.padEnd(1_000_000, "m"),
    ...lengths.flatMap((length) => ["", "a", "z"].map((end) => start.padEnd(length, "m") + end)),
    `${start}/short`,
  ];
  const { dir, store, history } = await storeWith(keys);
  assert.ok(keysIn(store).join() === keys.toSorted().join());

  for (const key of keys.slice(0, -1)) history.delete(key);
  history.put("other").compactTo(history.revision);
  await store.write(history.memtable());
  await store.compact(rev(history.revision));
  assert.deepEqual(keysIn(store), [`${start}/short`, "other"]);
  await store.close();
  assert.deepEqual((await checkOnce(dir)).problems, []);

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: true });
  const { bytes } = db.prepare<{ bytes: number }>("SELECT sum(length(key)) AS bytes FROM tail").get()!;
  db.close();
  assert.ok(bytes <= 16 * 300, `${bytes} bytes of tails remain for a key of 306 bytes`);
});

/** Each key is the previous one, extended by more than a level. */
const chainOf = (depth: number, filler: string): string[] =>
  Array.from({ length: depth }, (_, index) => "k".repeat(256) + filler.repeat(37 * (index + 1)));

/** Counts the lookups in `stem` and in the tables of keys, on all connections. */
function countingLookups(counter: { lookups: number }): (driver: SqliteDriver) => SqliteDriver {
  return (driver) => ({
    ...driver,
    open(...args) {
      const db = driver.open(...args);
      const prepare = db.prepare.bind(db);
      db.prepare = <Row>(sql: string) => {
        const statement = prepare<Row>(sql);
        if (!/FROM (stem|cur|tombstone)\b/.test(sql)) return statement;

        return new Proxy(statement, {
          get(target, name) {
            counter.lookups++;
            const member = Reflect.get(target, name);
            return typeof member === "function" ? member.bind(target) : member;
          },
        });
      };
      return db;
    },
  });
}

it("writes, lists and compacts nested keys with a few lookups for each", async () => {
  const keys = chainOf(150, "a");
  const counter = { lookups: 0 };
  const store = await openLocally(mkdtempSync(join(tempDir, "store-")), {}, countingLookups(counter));
  const history = new HistoryBuilder();
  const expectFewLookups = async (name: string, work: () => unknown) => {
    counter.lookups = 0;
    await work();
    assert.ok(counter.lookups > 0 && counter.lookups < 25 * keys.length, `${name}: ${counter.lookups}`);
  };

  for (const key of keys) history.put(key, "value");
  await expectFewLookups("write", () => store.write(history.memtable()));
  await expectFewLookups("list", () => assert.ok(keysIn(store).join() === keys.join()));
  await expectFewLookups("get each", () => {
    for (const key of keys.toReversed()) assert.ok(store.latestMetadata(key));
  });

  for (const key of keys) history.delete(key);
  history.put("short").compactTo(history.revision);
  await store.write(history.memtable());
  await expectFewLookups("compact", () => store.compact(rev(history.revision)));
  await store.close();
});

it("reads nested keys whose stems had other tails at the previous read", async () => {
  const { dir, store, history } = await storeWith([]);
  const random = new Prng(1);
  let live: string[] = [];
  for (let round = 0; round < 12; round++) {
    const kept = round % 3 === 2 ? live.filter(() => random.chance(0.5)) : [];
    for (const key of live) if (!kept.includes(key)) history.delete(key);
    history.put("short").compactTo(history.revision);
    await store.write(history.memtable());
    await store.compact(rev(history.revision));

    // These differ only in their tails, so that their stored keys can be equal.
    const filler = `${random.pick(["a", "b"]).repeat(36)}/`;
    const chain = Array.from({ length: 24 }, (_, index) => {
      const path = "k".repeat(256) + `${filler}${"x".repeat(32)}`.repeat(index >> 1);
      return path + (index % 2 === 0 ? filler : `${filler}y`);
    });
    for (const key of chain) history.put(key, "value");
    await store.write(history.memtable());

    live = [...new Set([...kept, ...chain])].sort();
    assert.ok(keysIn(store).join() === [...live, "short"].join(), `round ${round}`);
    for (const key of live) {
      assert.ok(store.latestMetadata(key), `round ${round}`);
      assert.equal(store.latestMetadata(`${key}${"z".repeat(100)}`), undefined);
    }
  }
  await store.close();
  assert.deepEqual((await checkOnce(dir)).problems, []);
});

it("converts a nested key in the same way whichever key came before", async () => {
  const random = new Prng(2);
  const chain = chainOf(12, "m");
  const near = () =>
    random.pick(chain) + random.pick(["", "a", "m", "z"]).repeat(random.pick([1, 31, 32, 70]));
  const keys = [...new Set([...chain, ...Array.from({ length: 40 }, near)])];
  const { dir, store } = await storeWith(keys);
  await store.close();

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: true });
  const [plain, reader] = [new KeyCodec(db, fileName), KeyCodec.ofReader(db, fileName)];
  for (let round = 0; round < 1000; round++) {
    const key = random.pick(keys);
    assert.ok(reader.decode(plain.encode(key)) === key, `round ${round}`);

    const other = random.pick([key, near()]) + "n".repeat(random.pick([0, 1, 40, 20_000]));
    assert.deepEqual(reader.encode(other), plain.encode(other), `round ${round}`);
    assert.deepEqual(reader.encodeIfKnown(other), plain.encodeIfKnown(other), `round ${round}`);
  }

  // This key would end with the literal bytes after the longest tail of a new stem.
  const start = `${chain.at(-1)}${"q".repeat(100)}`;
  let tailBytes = 0;
  plain.encodeBytes(Buffer.from(start.padEnd(100_000, "q")), (_, tail) => {
    tailBytes ||= tail.length;
  });
  const absent = start.padEnd((17 * tailBytes) / 16 + 32, "q");
  assert.deepEqual([reader.encodeIfKnown(absent), reader.encodeIfKnown(absent)], [undefined, undefined]);
  db.close();
});

for (const sql of [
  "UPDATE tail SET key = zeroblob(length(key)) WHERE seq = 2",
  "DELETE FROM tail WHERE seq = 2",
  "UPDATE stem SET seq = 1 WHERE seq = 2",
  "UPDATE stem SET key = x'62' WHERE seq = 2",
]) {
  it(`loses only the affected key after: ${sql}`, async () => {
    const [intact, lost] = ["a".repeat(1000), "b".repeat(1000)];
    const { dir, store } = await storeWith([intact, lost, "short"]);
    await store.close();
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    db.exec(sql);
    db.close();

    assert.match((await checkOnce(dir)).problems.join(), /a part of the key is missing or corrupt/);
    const corrupt = await openLocally(dir);
    assert.throws(() => corrupt.latestMetadata(lost), BackendCorruptError);
    assert.throws(() => keysIn(corrupt), BackendCorruptError);
    await corrupt.close();

    const salvage = await Salvage.open(dir);
    const copy = new MemoryBackend();
    const { unidentified } = await salvage.copyTo(copy, { buckets: [], expendableBuckets: [] });
    salvage.close();
    assert.deepEqual(keysIn(copy), [intact, "short"]);
    assert.match(unidentified.join(), /rows 2 to 2.*bbb/);
  });
}
