/** Compares the batches with single searches, in stores with one stale or torn page. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import { Prng } from "../../../../lib/testing/prng.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { agedStore, pageFaults, putStore } from "../../testing/stale-pages.ts";
import { openReader, pragmaValue } from "../format/connection.ts";
import { fileName } from "../format/schema.ts";
import { readState } from "../format/state.ts";
import { attempt, IndexSalvager, LogSalvager } from "./salvage-reader.ts";

const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const root = mkdtempSync(join(tmpdir(), "etclite-salvage-reader-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Counts the queries of `db`. Without `hasBatches`, every batch is empty, as after an error. */
function observed(db: SqliteDatabase, hasBatches: boolean) {
  const counts = { queries: 0 };
  const prepare = <Row>(sql: string) => {
    const statement = db.prepare<Row>(sql);
    const isDisabled = !hasBatches && sql.includes("group_concat");
    const get: SqliteStatement<Row>["get"] = (...parameters) => {
      counts.queries++;
      return isDisabled ? undefined : statement.get(...parameters);
    };
    return { get } as SqliteStatement<Row>;
  };
  return { db: { prepare } as SqliteDatabase, counts };
}

/** Describes what the readers find. Undefined if the store has no readable position. */
async function readAll(dir: string, hasBatches: boolean) {
  const file = join(dir, fileName);
  const driver = await sqliteDriver();
  const opened = attempt(file, () => openReader(driver, file, 1e6));
  try {
    const state = opened && attempt(file, () => readState(opened, file));
    if (opened === undefined || state === undefined) return undefined;

    pragmaValue(opened, "cell_size_check = OFF");
    const { db, counts } = observed(opened, hasBatches);
    const log = new LogSalvager(db, file);
    const scanned = [...log.scan({ endSeq: state.next_seq, lastRemovable: state.compact_seq })];
    const rows = scanned.filter((row) => typeof row !== "number");

    const cur = new IndexSalvager(db, file, "cur");
    const curRows = ["", ...rows.map(({ key }) => key)].flatMap((key) => [...cur.scanFrom(key)]);
    assert.equal(new Set(curRows.map(({ key }) => key)).size, curRows.length, "a key is read twice");
    const { queries } = counts;

    const seqs = new Set(rows.map(({ seq }) => seq));
    for (const seq of seqs) assert.equal(log.get(seq, (other) => seqs.has(other))?.seq, seq);

    const found = {
      log: scanned.map((row) => (typeof row === "number" ? `lost ${row}` : row.seq)),
      cur: curRows.map(({ seq }) => seq),
      isCurCorrupt: cur.isCorrupt,
    };
    return { found, queries };
  } finally {
    opened?.close();
  }
}

it(`finds the same rows in batches as singly (seed ${seed})`, { timeout: 600_000 }, async () => {
  const store = await agedStore(mkdtempSync(join(root, "store-")), seed, "a compaction");
  const copy = join(root, "copy");
  putStore(copy, store);

  const [batched, single] = [(await readAll(copy, true))!, (await readAll(copy, false))!];
  assert.ok(batched.queries < single.queries / 4, `${batched.queries} and ${single.queries} queries`);

  const faults = [...pageFaults(store, new Prng(seed))];
  for (const fault of faults.filter(({ file, kind }) => file === fileName && kind !== "garbage")) {
    putStore(copy, store, fault);
    assert.deepEqual((await readAll(copy, true))?.found, (await readAll(copy, false))?.found, fault.name);
  }
});
