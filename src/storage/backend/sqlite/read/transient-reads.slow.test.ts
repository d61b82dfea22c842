/** SQLite reports a failed read as corruption. That must not fail the operation, or any later one. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, it } from "node:test";
import type { Revision } from "../../../../lib/ids.ts";
import type { SqliteDriver, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import type { Backend, Retry } from "../../backend.ts";
import { BackendCorruptError } from "../../errors.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { checkStore } from "../check/check.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-transient-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** Opens a new store whose statements fail while `disk.fails` returns true. */
async function openFlaky() {
  const disk = { dir: mkdtempSync(join(root, "store-")), fails: (): boolean => false };
  const flaky = (statement: SqliteStatement, sql: string) =>
    new Proxy(statement, {
      get:
        (_, method: "get") =>
        (...parameters: never[]) => {
          if (sql !== "ROLLBACK" && disk.fails())
            throw Object.assign(new Error("database disk image is malformed"), { code: "SQLITE_CORRUPT" });
          return statement[method](...parameters);
        },
    });
  const wrap = (driver: SqliteDriver): SqliteDriver => ({
    ...driver,
    open(file, options) {
      const db = driver.open(file, options);
      return { ...db, prepare: (sql) => flaky(db.prepare(sql), sql) as never };
    },
  });
  return { disk, store: await openLocally(disk.dir, {}, wrap) };
}

const large = (letter: string) => letter.repeat(3000);
const latest = (store: Backend, key: string) =>
  new TextDecoder().decode(store.versionAt(key, store.position.revision)?.value);

// Each statement needs a new store. With 100 ms per sync, as on a disk that other tests keep busy, that takes
// 150 s.
it("no operation fails or reports corruption if any one statement fails", { timeout: 600_000 }, async () => {
  for (let bad = 0, statements = 1; bad < statements; bad++) {
    const { disk, store } = await openFlaky();
    const reported: Error[] = [];
    store.onCorruption((error) => reported.push(error));
    statements = 0;
    disk.fails = () => statements++ === bad;
    const history = new HistoryBuilder().put("a", large("x")).put("a", large("y"));
    await store.write({ ...history.memtable(), compactRevision: 3 as Revision });
    await store.compact(3 as Revision);
    await store.defragment();
    assert.equal(latest(store, "a"), large("y"));
    disk.fails = () => false;
    await store.close();
    assert.deepEqual([reported, (await checkStore(disk.dir)).problems], [[], []], `statement ${bad}`);
  }
});

it("reads and writes can be repeated after the disk has recovered", async () => {
  const { disk, store } = await openFlaky();
  const history = new HistoryBuilder().put("a", "1");
  await store.write(history.memtable());
  const retries: Retry[] = [];
  store.onCorruption((_, retry) => retries.push(retry));
  disk.fails = () => true;
  assert.throws(() => latest(store, "a"), { isUnconfirmed: true });
  const memtable = history.put("a", "2").memtable();
  await assert.rejects(store.write(memtable), BackendCorruptError);
  await assert.rejects(retries[0]!(), BackendCorruptError);
  disk.fails = () => false;
  await store.dropCaches();
  await retries[0]!();
  await store.write(memtable);
  assert.equal(latest(store, "a"), "2");
  await store.close();
});

it("defragmentation does not replace a value with what a bad read returned", async () => {
  const { disk, store } = await openFlaky();
  const history = new HistoryBuilder().put("a", large("x")).put("a", large("y"));
  await store.write({ ...history.memtable(), compactRevision: 3 as Revision });
  await store.compact(3 as Revision);
  const path = join(disk.dir, "store.values");
  const intact = readFileSync(path, "latin1");
  writeFileSync(path, intact.replace("y", "z"), "latin1");
  await store.defragment();
  writeFileSync(path, intact, "latin1");
  assert.equal(latest(store, "a"), large("y"));
  await store.close();
});
