/** Compares the headroom with the disk space that a deletion of all keys takes. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName, milestoneEvery } from "../format/schema.ts";
import { Headroom } from "./headroom.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-headroom-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

const keys = Array.from({ length: 1000 }, (_, index) => `${index}`.padStart(60, "0"));
const onFullDisk = (headroom: Headroom) => headroom.bytes(Number.POSITIVE_INFINITY, 0);

for (const versions of [1, milestoneEvery]) {
  it(`covers the deletion of keys at version ${versions}`, async () => {
    const dir = mkdtempSync(join(tempDir, "store-"));
    const history = new HistoryBuilder();
    for (let version = 0; version < versions; version++) {
      for (const key of keys) history.put(key);
    }
    const filled = await openLocally(dir);
    await filled.write(history.memtable());
    await filled.close();

    const store = await openLocally(dir);
    const file = join(dir, fileName);
    const db = (await sqliteDriver()).open(file, { readOnly: true });
    const headroom = new Headroom(db, file);
    const keptBytes = onFullDisk(headroom);
    const { totalBytes } = store.sizes();

    for (const key of keys) history.delete(key);
    await store.write(history.memtable());
    const usedBytes = statSync(`${file}-wal`).size + store.sizes().totalBytes - totalBytes;
    assert.ok(usedBytes <= keptBytes, `used ${usedBytes} bytes, kept ${keptBytes}`);

    const live = { version: versions, chain: versions - 1 };
    const tombstone = { version: 0, chain: versions };
    for (const key of keys.slice(1)) headroom.replace(Buffer.from(key), live, tombstone);
    assert.equal(onFullDisk(headroom), keptBytes / keys.length);
    db.close();
    await store.close();
  });
}

it("counts again when deletions leave a count that stopped early below the maximum", async () => {
  const dir = mkdtempSync(join(tempDir, "store-"));
  const history = new HistoryBuilder();
  for (const key of keys) history.put(key);
  const store = await openLocally(dir);
  await store.write(history.memtable());

  // The count stops after 100 keys, and 35 of these keys reach the maximum.
  const bytesMax = 12_800;
  const file = join(dir, fileName);
  const db = (await sqliteDriver()).open(file, { readOnly: true });
  const headroom = new Headroom(db, file, bytesMax);
  assert.equal(onFullDisk(headroom), bytesMax);

  const deleted = keys.slice(0, 90);
  for (const key of deleted) history.delete(key);
  await store.write(history.memtable());
  for (const key of deleted)
    headroom.replace(Buffer.from(key), { version: 1, chain: 0 }, { version: 0, chain: 1 });
  assert.equal(onFullDisk(headroom), bytesMax);
  db.close();
  await store.close();
});
