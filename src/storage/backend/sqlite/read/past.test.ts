/** Reads at revisions that a history has skipped, as after a revision jump or an import from kine. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { jumpRevisions } from "../../../../lib/ids.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { countAll, everything, rev } from "../../testing/contract-subject.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName } from "../format/schema.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-past-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

const afterRevision = (revision: number) => ({ revision: rev(revision), sub: Number.MAX_SAFE_INTEGER });

/** Creates a store whose history skips the revisions up to 1,000, and compacts it at 500. */
async function compactWithinSkip(builder: HistoryBuilder) {
  const dir = mkdtempSync(join(tempDir, "store-"));
  const store = await openLocally(dir);
  builder.revision = 1000;
  await store.write(builder.put("kept", "new").put("later").compactTo(500).memtable());
  await store.compact(rev(500));
  return { dir, store };
}

it("reads a skipped revision after compaction has removed the deletion before it", async () => {
  const { store } = await compactWithinSkip(
    new HistoryBuilder().put("kept", "old").put("gone").delete("gone"),
  );
  for (const revision of [500, 501, 1000]) {
    const rows = store.scan(everything, { atRevision: rev(revision), limit: 10 });
    const pairs = rows.map(({ key, value }) => `${key}=${Buffer.from(value)}`);
    assert.deepEqual(pairs, ["kept=old"]);
    assert.equal(countAll(store, everything, revision, 10), 1);

    const later = store.history(afterRevision(revision), 10, 1e6).map(({ modRevision }) => modRevision);
    assert.deepEqual(later, [1001, 1002]);
  }
  await store.close();
});

it("reads a skipped revision after compaction has removed every version before it", async () => {
  const { store } = await compactWithinSkip(new HistoryBuilder().put("gone").delete("gone"));
  assert.equal(store.history(afterRevision(700), 10, 1e6).length, 2);
  await store.close();
});

it("reads a skipped revision while a compaction is in progress", async () => {
  const store = await openLocally(mkdtempSync(join(tempDir, "store-")));
  const builder = new HistoryBuilder().put("gone").delete("gone");
  builder.revision = 1000;
  await store.write(builder.put("later").compactTo(500).memtable());

  // Each slice removes one version, and the slice that removes the deletion completes the compaction.
  const counts: number[] = [];
  const pause = async () => {
    // Each read is at another revision, because the reader remembers its last search.
    counts.push(store.history(afterRevision(700 + counts.length), 10, 1e6).length);
  };
  await store.compact(rev(500), undefined, { batchRows: 1, pause });
  assert.deepEqual(counts, [1]);
  await store.close();
});

it("reports a missing version that follows the skipped revisions", async () => {
  const { dir, store } = await compactWithinSkip(
    new HistoryBuilder().put("kept", "old").put("gone").delete("gone"),
  );
  await store.close();

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
  db.exec("DELETE FROM log WHERE seq = 4");
  db.close();

  const corrupted = await openLocally(dir);
  assert.throws(() => corrupted.history(afterRevision(700), 10, 1e6), /missing/);
  await corrupted.close();
});

it("reports missing versions between the compact revision and a later jump", async () => {
  const dir = mkdtempSync(join(tempDir, "store-"));
  const store = await openLocally(dir);
  const builder = new HistoryBuilder();
  for (let revision = 2; revision <= 10; revision++) builder.put(`key${revision}`);
  builder.revision += jumpRevisions - 1;
  await store.write(builder.put("").put("later").compactTo(5).memtable());
  await store.compact(rev(5));
  await store.close();

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
  db.exec("DELETE FROM log WHERE seq BETWEEN 4 AND 9");
  db.close();

  const corrupted = await openLocally(dir);
  assert.throws(() => corrupted.history(afterRevision(7), 10, 1e6), /missing/);
  await corrupted.close();
});
