/**
 * A watcher skips the history up to a key's next change, so a corrupt store must never report a later one.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { BackendCorruptError } from "../../errors.ts";
import { rev } from "../../testing/contract-subject.ts";
import { logRows } from "../../testing/edit-rows.ts";
import { bytesOf, HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { encodeRecord, fieldsOf } from "../format/record.ts";
import { fileName } from "../format/schema.ts";

/** Opens a store in which "key" has changed at every tenth revision from 11 to 201, after `edit`. */
async function storeAfter(context, edit) {
  const dir = mkdtempSync(join(tmpdir(), "etclite-next-change-"));
  const builder = new HistoryBuilder();
  for (let revision = 2; revision <= 205; revision++)
    builder.put(revision % 10 === 1 ? "key" : `other/${revision}`);

  const intact = await openLocally(dir);
  await intact.write(builder.memtable());
  await intact.close();

  const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
  edit(db);
  db.close();

  const store = await openLocally(dir);
  context.after(async () => {
    await store.close();
    rmSync(dir, { recursive: true, force: true });
  });
  return store;
}

const rowAt = (db, revision) => logRows(db).find(({ modRevision }) => modRevision === revision);

const rewritten = (key, changes) => (db) => {
  const row = rowAt(db, 31);
  const record = encodeRecord(bytesOf(key), fieldsOf(row, changes), row.value);
  db.prepare("UPDATE log SET record = ? WHERE seq = ?").run(record, row.seq);
};

const edits = {
  "the version is missing": (db) => db.exec(`DELETE FROM log WHERE seq = ${rowAt(db, 31).seq}`),
  "the version is of another key": rewritten("other", { modRevision: 35 }),
  "the version has an earlier revision": rewritten("key", { modRevision: 15 }),
  "the milestones are missing": (db) => db.exec("DELETE FROM milestone"),
};

for (const [name, edit] of Object.entries(edits)) {
  it(`reports corruption instead of a key's next change if ${name}`, async (context) => {
    const store = await storeAfter(context, edit);
    assert.throws(() => store.nextChange("key", rev(21)), BackendCorruptError);
    assert.equal(store.nextChange("key", rev(191)), 201);
  });
}
