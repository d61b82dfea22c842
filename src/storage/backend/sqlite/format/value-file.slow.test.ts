/** Large values: reuse of their blocks, defragmentation, corruption, copies and a full disk. */
import assert from "node:assert/strict";
import fs, {
  cpSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, it } from "node:test";
import { setTimeout } from "node:timers/promises";
import { crc32c } from "../../../../lib/crc32c.ts";
import type { Revision } from "../../../../lib/ids.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../../backend.ts";
import { isStoreFull } from "../../errors.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { bytesOf, HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { checkStore } from "../check/check.ts";
import { Salvage } from "../check/salvage.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { WorkerClient } from "../worker-client.ts";
import { openReader } from "./connection.ts";
import { decodeRecord } from "./record.ts";
import type { LogColumns } from "./schema.ts";
import { ReadEpoch, referenceOf } from "./value-file.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-values-"));
after(() => rmSync(root, { recursive: true, force: true }));
const timeout = 60_000;
const start = { revision: 0 as Revision, sub: 0 };

const newDir = () => mkdtempSync(join(root, "store-"));
const valuesIn = (dir: string) => join(dir, "store.values");
/** A value whose blocks differ from each other and from those of other values. */
const largeValue = (name: string, bytes = 5000) =>
  bytesOf(`${name} is here. `.repeat(bytes / 8).slice(0, bytes));
const latest = (store: Backend, key: string) => store.versionAt(key, store.position.revision)?.value;

async function compactAll(store: Backend, history: HistoryBuilder): Promise<void> {
  await store.write(history.compactTo(history.revision).memtable());
  await store.compact(history.revision as Revision);
}

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);

it(`reuses freed blocks and defragments completely (seed ${seed})`, { timeout }, async () => {
  const random = new Prng(seed);
  const dir = newDir();
  const history = new HistoryBuilder();
  const expected = new Map<string, Uint8Array>();
  let store = await openLocally(dir);
  let [usedBytes, peakBytes] = [0, 0];
  const padded = ({ length }: Uint8Array) => (length < 2048 ? 0 : Math.ceil(length / 512) * 512);
  for (let round = 0; round < 30; round++) {
    for (let i = 0; i < 12; i++) {
      const key = `key ${random.below(30)}`;
      const bytes = random.chance(0.02) ? 600_000 : random.pick([2047, 2048, 2049, random.below(20_000)]);
      const value = largeValue(`${round}.${i}`, bytes);
      history.put(key, value);
      expected.set(key, value);
      usedBytes += padded(value);
    }
    await store.write(history.memtable());
    peakBytes = Math.max(peakBytes, usedBytes);
    const { size } = statSync(valuesIn(dir));
    assert.ok(size >= peakBytes && size <= 1.25 * peakBytes, `${size} bytes for a peak of ${peakBytes}`);
    await compactAll(store, history);
    usedBytes = [...expected.values()].reduce((sum, value) => sum + padded(value), 0);
    if (round % 10 === 9) {
      await store.defragment();
      assert.equal(statSync(valuesIn(dir)).size, usedBytes);
      assert.equal(store.sizes().totalBytes, store.sizes().inUseBytes);
      peakBytes = usedBytes;
    }
    if (round % 5 === 4) {
      await store.close();
      assert.deepEqual((await checkStore(dir)).problems, []);
      store = await openLocally(dir);
    }
    for (const [key, value] of expected) assert.equal(Buffer.compare(latest(store, key)!, value), 0, key);
  }
  await store.close();
});

it("returns the size and digest of a large value without reading it", async () => {
  const store = await openLocally(newDir());
  const value = largeValue("a");
  await store.write(new HistoryBuilder().put("a", value).put("b", "small").memtable());
  writeFileSync(valuesIn(dirname(store.file)), "");
  const [large, small] = store.encodedHistory(start, 10, 1e6, "digests");
  assert.deepEqual([large!.digest!.valueBytes, large!.digest!.crc32c], [5000, crc32c(value)]);
  assert.deepEqual([small!.digest, small!.value], [undefined, bytesOf("small")]);
  await store.close();
});

it("returns a verified digest only if the value is intact, and counts the bytes that it reads", async () => {
  const store = await openLocally(newDir());
  const history = new HistoryBuilder().put("a", largeValue("a")).put("b", largeValue("b"));
  await store.write(history.memtable());
  const read = (bytes: number) => store.encodedHistory(start, 10, bytes, "verified digests");
  assert.deepEqual(read(1e6), store.encodedHistory(start, 10, 1e6, "digests"));
  assert.equal(read(4000).length, 1);

  const file = valuesIn(dirname(store.file));
  writeFileSync(file, readFileSync(file, "latin1").replace("b is", "c is"), "latin1");
  assert.throws(() => read(1e6), /a value fails its checksum \(row 2 of log\)/);
  await store.close();
});

it("rejects a database that has lost the size of its value file", async () => {
  const dir = newDir();
  const store = await openLocally(dir);
  await store.write(new HistoryBuilder().put("a", largeValue("a")).memtable());
  await store.close();
  const db = (await sqliteDriver()).open(store.file, { readOnly: false });
  db.exec("DELETE FROM meta WHERE bucket = 'sqlite-blocks'");
  db.close();
  await assert.rejects(openLocally(dir), /the size of the value file is missing/);
});

it("overwrites freed blocks only after a sync and after the running read", { timeout }, async () => {
  const dir = newDir();
  const readEpoch = new SharedArrayBuffer(4);
  const sizes = { pageSize: 4096, cacheBytes: 1e6, walBytesMax: 1e8, pagesMax: 0 };
  const options = { ...sizes, sync: false, isBulkLoad: false, readEpoch };
  const client = await WorkerClient.start({
    file: join(dir, "store.db"),
    driver: undefined,
    boot: "",
    options,
  });
  const history = new HistoryBuilder().put("a", largeValue("old")).put("a", largeValue("new"));
  await client.write(history.put("small").put("small").compactTo(5).memtable());
  const epoch = new ReadEpoch(readEpoch);
  epoch.enter();
  // Only the first of two obsolete versions is removed, because a compaction ends with a checkpoint.
  await client.request({ kind: "compact", revision: 5, budgetMs: timeout, rowsMax: 1 });
  const { state: freed, durable } = client.status;
  assert.equal(durable.applied_index, 0);
  const written = client.write(history.put("b", largeValue("other")).memtable());
  await Promise.race([written, setTimeout(100)]);
  const during = readFileSync(valuesIn(dir), "latin1");
  epoch.leave();
  await written;
  await client.close();
  assert.match(during, /^old is here/);
  assert.match(readFileSync(valuesIn(dir), "latin1"), /^other is here/);
  assert.deepEqual((await written).status.durable, freed);
});

it("detects a corrupt value, salvages the others, and frees it in a compaction", async () => {
  const dir = newDir();
  const history = new HistoryBuilder().put("a", largeValue("a")).put("b", largeValue("b"));
  let store = await openLocally(dir);
  await store.write(history.memtable());
  await store.close();
  writeFileSync(valuesIn(dir), readFileSync(valuesIn(dir), "latin1").replace("b is", "c is"), "latin1");
  const error = /a value fails its checksum \(row 2 of log\) in .*store\.values/;
  assert.match(
    (await checkStore(dir)).problems.join(),
    /^log row 2: the value fails its checksum in \S+\.values, key "b" at revision 3$/,
  );

  const salvage = await Salvage.open(dir);
  const target = new MemoryBackend();
  const { placeholders } = await salvage.copyTo(target, { buckets: [], expendableBuckets: [] });
  salvage.close();
  assert.deepEqual([placeholders.map(({ key }) => key), latest(target, "a")], [["b"], largeValue("a")]);

  store = await openLocally(dir);
  assert.throws(() => latest(store, "b"), error);
  assert.throws(
    () => store.scan({ from: "", to: undefined }, { atRevision: 3 as Revision, limit: 5 }),
    error,
  );
  assert.throws(() => store.history(start, 10, 1e6), error);
  assert.ok("corruption" in store.history(start, 10, 1e6, true)[1]!);
  await compactAll(store, history.put("b", "small"));
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);

  rmSync(valuesIn(dir));
  await assert.rejects(openLocally(dir), /missing or truncated: expected 5120 bytes/);
});

it("rejects a copy whose value file is from a different time", { timeout }, async () => {
  const dir = newDir();
  const history = new HistoryBuilder().put("a", largeValue("first")).put("a", largeValue("second"));
  const store = await openLocally(dir);
  await compactAll(store, history);
  const staleValues = readFileSync(valuesIn(dir));
  await store.write(history.put("b", largeValue("third")).memtable());
  const [intact, mixed] = [newDir(), newDir()];
  for (const copy of [intact, mixed]) cpSync(dir, copy, { recursive: true });
  await store.close();
  writeFileSync(valuesIn(mixed), staleValues);
  await (await openSqliteBackend({ dir: intact, sync: false })).close();
  await assert.rejects(openSqliteBackend({ dir: mixed }), /copied while the server was running/);
});

it("releases the blocks of a memtable that the database has no space for", async () => {
  const dir = newDir();
  const store = await openLocally(dir, { pagesMax: 30 });
  const history = new HistoryBuilder();
  await store.write(history.put("kept", largeValue("kept")).memtable());
  history.put("lost", largeValue("lost", 600_000));
  for (let i = 0; i < 200; i++) history.put(`small ${i}`, largeValue("small", 1000));
  await assert.rejects(store.write(history.memtable()), isStoreFull);
  assert.equal(statSync(valuesIn(dir)).size, 5120);
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);
});

it("repeats a write after a quota has rejected it, the truncation of its blocks and a defragmentation", {
  skip: ("bun" in process.versions || "deno" in process.versions) && "needs to replace imports of node:fs",
}, async () => {
  const store = await openLocally(newDir());
  const memtable = new HistoryBuilder().put("k", largeValue("k")).memtable();
  const { writeSync, ftruncateSync } = fs;
  const exceedQuota = () => {
    throw Object.assign(new Error("disk quota exceeded"), { code: "EDQUOT" });
  };
  const writeFirstBlock = (descriptor: number, bytes: Uint8Array, at: number) =>
    at === 0 ? writeSync(descriptor, bytes, 0, 512, 0) : exceedQuota();

  Object.assign(fs, { writeSync: writeFirstBlock, ftruncateSync: exceedQuota });
  syncBuiltinESMExports();
  try {
    await assert.rejects(store.write(memtable), isStoreFull);
    await assert.rejects(store.defragment(), isStoreFull);
  } finally {
    Object.assign(fs, { writeSync, ftruncateSync });
    syncBuiltinESMExports();
  }

  await store.write(memtable);
  assert.deepEqual(latest(store, "k"), largeValue("k"));
  await store.close();
});

it("reports a full disk if the value file cannot grow", {
  skip: !existsSync("/dev/full") && "needs /dev/full",
}, async () => {
  const dir = newDir();
  symlinkSync("/dev/full", valuesIn(dir));
  const store = await openLocally(dir);
  const memtable = new HistoryBuilder().put("a", largeValue("a")).memtable();
  await assert.rejects(store.write(memtable), isStoreFull);
  // The same position can be retried.
  await store.write(new HistoryBuilder().put("a", "small").memtable());
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);
});

it(`keeps values in few extents under random overwrites (seed ${seed})`, { timeout }, async () => {
  const random = new Prng(seed);
  const store = await openLocally(newDir());
  const history = new HistoryBuilder();
  const put = (key: number) => history.put(`key ${key}`, new Uint8Array(2048 + random.below(18_000)));
  for (let key = 0; key < 60; key++) put(key);
  // Few keys change between compactions, so the freed blocks are seldom adjacent.
  for (let round = 0; round < 200; round++) {
    for (let i = 0; i < 3; i++) put(random.below(60));
    await compactAll(store, history);
  }
  const db = openReader(await sqliteDriver(), store.file, 1e6);
  const rows = db.prepare<LogColumns>("SELECT * FROM log").all();
  db.close();
  await store.close();
  const extents = rows.flatMap(({ record }) => referenceOf(decodeRecord(record)!)!.extents).length;
  assert.ok(extents < 3.5 * rows.length, `${rows.length} values have ${extents} extents`);
  assert.deepEqual((await checkStore(dirname(store.file))).problems, []);
});

it("uses short extents instead of growing the value file once the disk is full", async () => {
  const dir = newDir();
  const store = await openLocally(dir, { pagesMax: 30 });
  const build = () => {
    const history = new HistoryBuilder();
    for (let key = 0; key < 20; key++) history.put(`key ${key}`, largeValue("old", 2048));
    return history.put("key 3", "small").put("key 7", "small");
  };
  const [history, tooLarge] = [build(), build()];
  await compactAll(store, history);
  tooLarge.compactTo(tooLarge.revision).memtable();
  for (let i = 0; i < 200; i++) tooLarge.put(`small ${i}`, largeValue("small", 1000));
  const rejected = tooLarge.memtable();
  await assert.rejects(store.write(rejected), isStoreFull);
  const memtable = history.put("new", largeValue("new", 4096)).memtable();
  await store.write({ ...memtable, appliedIndex: rejected.appliedIndex });
  assert.equal(statSync(valuesIn(dir)).size, 20 * 2048);
  assert.deepEqual(latest(store, "new"), largeValue("new", 4096));
  await store.close();
});
