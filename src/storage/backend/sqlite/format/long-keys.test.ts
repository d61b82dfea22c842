/** The space and the corruption of long keys. The property suite covers their order. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { sqliteDriver } from "../../../../lib/runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { MemoryBackend } from "../../memory/memory-backend.ts";
import { everything, rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { checkOnce } from "../check/check.ts";
import { Salvage } from "../check/salvage.ts";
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
