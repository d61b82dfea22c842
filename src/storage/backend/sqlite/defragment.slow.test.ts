/** Defragmentation and the quota, verified by the sizes and contents of the files. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../backend.ts";
import { HistoryBuilder } from "../testing/history-builder.ts";
import { openLocally } from "../testing/local-client.ts";
import { checkStore } from "./check/check.ts";
import { openReader } from "./format/connection.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-defragment-"));
after(() => rmSync(root, { recursive: true, force: true }));
const timeout = 60_000;
const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);

const newDir = () => mkdtempSync(join(root, "store-"));
const sizeOf = (dir: string, name: string) => statSync(join(dir, name), { throwIfNoEntry: false })?.size ?? 0;
const sizeOnDisk = (dir: string) => sizeOf(dir, "store.db") + sizeOf(dir, "store.values");

async function compactAll(store: Backend, history: HistoryBuilder): Promise<void> {
  // A tombstone at the compact revision would be kept.
  history.put("last");
  await store.write(history.compactTo(history.revision).memtable());
  await store.compact(history.revision as Revision);
}

const shapes = [
  { name: "small values", count: 6000, keyBytes: 30, valueBytes: [0, 100], lease: 0n },
  { name: "leased keys", count: 2000, keyBytes: 200, valueBytes: [10], lease: 7n },
  { name: "mixed values", count: 1000, keyBytes: 30, valueBytes: [300, 900, 1900, 5000], lease: 0n },
  { name: "keys in overflow pages", count: 300, keyBytes: 1500, valueBytes: [50], lease: 0n },
];

for (const { name, count, keyBytes, valueBytes, lease } of shapes) {
  it(`frees and erases scattered deletions of ${name} (seed ${seed})`, { timeout }, async () => {
    const random = new Prng(seed);
    const dir = newDir();
    const store = await openLocally(dir);
    const history = new HistoryBuilder();
    const keys = Array.from({ length: count }, (_, i) =>
      `${random.below(1000)}/${i}/`.padEnd(keyBytes, i % 2 === 0 ? "kept " : "secret "),
    );
    for (const [i, key] of keys.entries()) {
      history.put(key, "".padEnd(random.pick(valueBytes), key), lease);
      if (i % 200 === 0) await store.write(history.memtable());
    }
    await compactAll(store, history);
    const before = store.sizes().totalBytes;
    for (const key of keys) if (key.includes("secret")) history.delete(key);
    await compactAll(store, history);
    const estimate = store.sizes().inUseBytes;

    let isRunning = true;
    const defragmented = store.defragment(true).finally(() => {
      isRunning = false;
    });
    for (let i = 0; isRunning; i++) await store.write(history.put(keys[(2 * i) % count]!).memtable());
    await defragmented;

    for (const file of readdirSync(dir)) {
      assert.ok(!readFileSync(join(dir, file)).includes("secret"), `${file} has deleted data`);
    }
    const size = sizeOnDisk(dir);
    assert.ok(size < 0.62 * before, `${size} bytes of ${before} are left`);
    assert.ok(Math.abs(estimate - size) < 0.1 * before, `estimated ${estimate} bytes for ${size}`);
    await store.close();
    const { problems, keys: keysLeft } = await checkStore(dir);
    assert.deepEqual([problems, keysLeft], [[], count / 2 + 1]);
  });
}

it("does not rewrite full pages", async () => {
  const dir = newDir();
  const store = await openLocally(dir);
  const history = new HistoryBuilder();
  for (let i = 0; i < 2000; i++) history.put(`key ${1000 + i}`, "v".repeat(500));
  await compactAll(store, history);
  const pages = () => new Set(readFileSync(store.file, "latin1").match(/.{4096}/gs));
  const before = pages();
  await store.defragment(true);
  const changed = [...pages()].filter((page) => !before.has(page));
  assert.ok(changed.length < before.size / 5, `${changed.length} of ${before.size} pages changed`);
  await store.close();
});

it("fails early while a reader blocks checkpoints", async () => {
  const dir = newDir();
  const store = await openLocally(dir, { walBytesMax: 100_000, busyTimeoutMs: 1 });
  const history = new HistoryBuilder();
  for (let i = 0; i < 6000; i++) history.put(`key ${i % 2 === 0 ? i : "hot"}`, "v".repeat(300));
  await compactAll(store, history);
  const reader = openReader(await sqliteDriver(), store.file, 1e6);
  reader.exec("BEGIN; SELECT count(*) FROM state");
  await assert.rejects(store.defragment(), /close the other connection to the database/);
  assert.ok(sizeOf(dir, "store.db-wal") < 300_000);
  reader.close();
  await store.defragment();
  await store.close();
});

it("rebuilds a corrupt key, instead of moving it to where reads would miss it", async () => {
  const dir = newDir();
  let store = await openLocally(dir);
  const history = new HistoryBuilder();
  for (let i = 1000; i < 3000; i++) history.put(`key ${i}`);
  for (let i = 1001; i < 3000; i += 2) history.delete(`key ${i}`);
  await compactAll(store, history);
  await store.close();
  const bytes = readFileSync(store.file);
  for (let at = bytes.indexOf("key 1500"); at >= 0; at = bytes.indexOf("key 1500", at + 1)) {
    const isLogPage = bytes[at - (at % 4096)] === 13;
    if (!isLogPage) bytes.write("key 2501", at);
  }
  writeFileSync(store.file, bytes);
  store = await openLocally(dir);
  await store.defragment();
  assert.equal(store.latestMetadata("key 1500")?.version, 1);
  assert.equal(store.latestMetadata("key 2501"), undefined);
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);
});

it("finds a corrupt version in the full pages that it does not rewrite", async () => {
  const dir = newDir();
  let store = await openLocally(dir);
  const history = new HistoryBuilder();
  for (let i = 1000; i < 5000; i++) history.put(`key ${i}`, "v".repeat(200));
  // A superseded version has no second copy.
  await store.write(history.put("key 4000").memtable());
  await store.close();

  const bytes = readFileSync(store.file);
  bytes.write("KEY", bytes.indexOf("vkey 4000") + 1);
  writeFileSync(store.file, bytes);
  store = await openLocally(dir);
  await assert.rejects(store.defragment(), /a version fails its checksum \(row 3001 of log\)/);
  await store.close();
});

it("keeps both files together within the quota when the size of the values changes", {
  timeout,
}, async () => {
  const quotaBytes = 2_000_000;
  const dir = newDir();
  const store = await openLocally(dir, { quotaBytes, walBytesMax: 100_000 });
  const history = new HistoryBuilder();
  for (const [round, valueBytes] of [900, 8000, 900, 8000].entries()) {
    let count = 0;
    while (store.sizes().inUseBytes < 0.85 * quotaBytes) {
      for (let bytes = 0; bytes < 80_000; bytes += valueBytes) {
        history.put(`${round}/${count++}`, "v".repeat(valueBytes));
      }
      await store.write(history.memtable());
      const size = Math.max(sizeOnDisk(dir), store.sizes().totalBytes);
      assert.ok(size <= quotaBytes, `${size} bytes in round ${round}`);
    }
    // The last key stays, so that the free space is not at the end of its file.
    for (let i = 0; i < count - 1; i++) history.delete(`${round}/${i}`);
    await compactAll(store, history);
  }
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);
});
