/** `checkStore` detects inconsistencies that SQLite and the checksums miss. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import type { SqliteDatabase } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { rev } from "../../testing/contract-subject.ts";
import { corruptLogRow, logRows, rewriteRow } from "../../testing/edit-rows.ts";
import { KnownHistory } from "../../testing/known-history.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName, type KeyColumns } from "../format/schema.ts";
import { checkStore } from "./check.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-check-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

type Change = { readonly finds: RegExp } & (
  | { readonly sql: string }
  | { readonly name: string; readonly edit: (db: SqliteDatabase) => void }
);

const lastLive = (db: SqliteDatabase) => logRows(db).findLast(({ valueBytes }) => valueBytes > 0)!;

/** Changes that corrupt the store, each with the problem that must be reported. */
const changes: readonly Change[] = [
  {
    sql: "DELETE FROM milestone WHERE seq = (SELECT max(seq) FROM milestone)",
    finds: /its milestone is missing/,
  },
  { sql: "INSERT INTO milestone VALUES (x'00', 7, x'01')", finds: /milestone: \d+ rows, \d+ expected/ },
  {
    sql: "DELETE FROM leased WHERE key = (SELECT min(key) FROM leased)",
    finds: /leased: \d+ rows, \d+ expected/,
  },
  {
    sql: "UPDATE leased SET lease = x'0000000000000009' WHERE key = (SELECT min(key) FROM leased)",
    finds: /leased .* fails its checksum/,
  },
  {
    sql: "DELETE FROM cur WHERE key = (SELECT min(key) FROM cur WHERE key NOT IN (SELECT key FROM leased))",
    finds: /rows belong to no key/,
  },
  {
    sql: "DELETE FROM log WHERE seq = (SELECT max(seq) FROM log)",
    finds: /log: ends at row \d+, but row \d+ is next/,
  },
  {
    name: "a missing predecessor",
    edit: (db) => db.exec(`DELETE FROM log WHERE seq = ${logRows(db).find(({ link }) => link > 400)!.link}`),
    finds: /log: rows \d+ to \d+ are missing/,
  },
  {
    name: "a corrupt value",
    edit: (db) => corruptLogRow(db, lastLive(db), "value"),
    finds: /value fails its checksum/,
  },
  {
    name: "corrupt fields",
    edit: (db) => corruptLogRow(db, lastLive(db), "fields"),
    finds: /the metadata fails/,
  },
  {
    name: "a key that points to another row",
    edit: (db) => {
      const key = toBinaryKey(db.prepare<KeyColumns>("SELECT * FROM cur").get()!.key);
      rewriteRow(db, "cur", key, { seq: logRows(db).at(-1)!.seq });
    },
    finds: /differs from log row/,
  },
  { sql: "UPDATE cur SET record = x'01'", finds: /cur .* fails its checksum/ },
  { sql: "UPDATE milestone SET record = x'01'", finds: /milestone .* fails its checksum/ },
  { sql: "UPDATE state SET revision = revision - 1", finds: /state row fails its checksum/ },
  { sql: "UPDATE meta SET value = x'00'", finds: /meta lease .* fails its checksum/ },
  { sql: "DELETE FROM state", finds: /state row is missing/ },
  { sql: "DROP TABLE milestone", finds: /schema differs from the expected one/ },
];

describe("checkStore", () => {
  const dir = join(tempDir, "store");
  let versions = 0;
  let liveKeys = 0;

  before(async () => {
    mkdirSync(dir);
    const store = await openLocally(dir);
    const history = new KnownHistory({ seed: 3, keys: 60, transactionsMax: 30, compactions: 0 });
    for (let i = 0; i < 30; i++) await store.write(history.next());
    const { revision, appliedIndex, appliedTerm } = store.position;
    const compactRevision = rev(100);
    await store.write({ versions: [], meta: [], appliedIndex, appliedTerm, revision, compactRevision });
    await store.compact(compactRevision);
    versions = store.history({ revision: rev(0), sub: 0 }, 1e6, Number.POSITIVE_INFINITY).length;
    liveKeys = store.scan({ from: "", to: undefined }, { atRevision: revision, limit: 100 }).length;
    await store.close();
  });

  it("accepts an intact store", async () => {
    const parts = new Set<string>();
    const report = await checkStore(dir, undefined, (part) => parts.add(part));
    assert.deepEqual([...parts], ["structure"], "a small store reports only the first phase");
    assert.deepEqual(report.problems, []);
    assert.equal(report.versions, versions);
    assert.equal(report.keys, liveKeys, "deleted keys do not count");
    assert.equal(report.state?.compacted_revision, 100);
  });

  it("reports a missing store", async () => {
    assert.match((await checkStore(join(tempDir, "nowhere"))).problems[0]!, /missing/);
  });

  for (const [i, change] of changes.entries()) {
    it(`finds: ${"sql" in change ? change.sql : change.name}`, async () => {
      const copy = join(tempDir, `changed-${i}`);
      cpSync(dir, copy, { recursive: true });
      const db = (await sqliteDriver()).open(join(copy, fileName), { readOnly: false });
      if ("sql" in change) db.exec(change.sql);
      else change.edit(db);
      db.close();
      const { problems } = await checkStore(copy);
      assert.ok(
        problems.some((problem) => change.finds.test(problem)),
        problems.slice(0, 5).join("\n") || "nothing",
      );
    });
  }
});
