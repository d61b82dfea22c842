/** A list fetches about as many rows of SQLite's key index as it returns, with few statements. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { finish } from "../../../lib/steps.ts";
import type { SqliteDriver } from "../../../runtime/sqlite/sqlite.ts";
import { HistoryBuilder } from "../../../storage/backend/testing/history-builder.ts";
import { openLocally } from "../../../storage/backend/testing/local-client.ts";
import { MvccStore } from "../store.ts";
import { rangeRequest } from "../testing/requests.ts";
import { defaultBatches } from "./range.ts";

const keys = 1000;
const batchBytes = 16 * 1024;

/** Appends the number of rows of each batch that is fetched from `cur` to `fetches`. */
function recordingFetches(driver: SqliteDriver, fetches: number[]): SqliteDriver {
  return {
    ...driver,
    open(file, options) {
      const db = driver.open(file, options);
      const prepare = db.prepare.bind(db);
      db.prepare = <Row>(sql: string) => {
        const statement = prepare<Row & { count: number }>(sql);
        const isBatch = sql.includes("group_concat") && sql.includes("FROM cur");
        if (!isBatch) return statement;

        const get = statement.get.bind(statement);
        statement.get = (...parameters) => {
          const batch = get(...parameters);
          fetches.push(batch!.count);
          return batch;
        };
        return statement;
      };
      return db;
    },
  };
}

for (const valueBytes of [256, 5000]) {
  it(`a list of ${valueBytes}-byte values in small batches wastes few rows of the index`, async (context) => {
    const dir = mkdtempSync(join(tmpdir(), "etclite-index-fetches-"));
    const fetches: number[] = [];
    const backend = await openLocally(dir, {}, (driver) => recordingFetches(driver, fetches));
    context.after(async () => {
      await backend.close();
      rmSync(dir, { recursive: true, force: true });
    });

    const history = new HistoryBuilder();
    for (let i = 0; i < keys; i++) history.put(`k${1000 + i}`, "v".repeat(valueBytes));
    await backend.write(history.memtable());
    const store = new MvccStore({ backend, leases: { has: () => false } });

    fetches.length = 0;
    const range = finish(store.range(rangeRequest("k", "l"), { ...defaultBatches, bytes: batchBytes }));
    assert.equal(range.rows, keys);

    const fetchedRows = fetches.reduce((sum, rows) => sum + rows, 0);
    assert.ok(fetchedRows >= keys && fetchedRows < 1.5 * keys, `${fetchedRows} rows`);
    // Only the first batch has no estimate, and may take a second statement.
    assert.ok(fetches.length <= range.bytes / batchBytes + 2, `${fetches.length} statements`);
  });
}
