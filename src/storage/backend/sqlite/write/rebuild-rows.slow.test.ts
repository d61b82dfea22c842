/** A corrupt row whose metadata has a second copy is rebuilt, and one without it is left alone. */
import assert from "node:assert/strict";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../../../runtime/system-clock.ts";
import type { SealedMemtable } from "../../backend.ts";
import { BackendCorruptError, unlessCorrupt } from "../../errors.ts";
import { compareWith, type Expected, expectedOf } from "../../testing/compare.ts";
import { everything, rev } from "../../testing/contract-subject.ts";
import { corruptLogRow, latestLogRow, logRows } from "../../testing/edit-rows.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { NaiveModel } from "../../testing/naive-model.ts";
import { checkOnce } from "../check/check.ts";
import { fileName, type KeyColumns, type KeyTableName } from "../format/schema.ts";
import type { SqliteBackend } from "../sqlite-backend.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-rebuild-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pageSize = 1024;
const keyOf = (index: number): string => `key ${String(index).padStart(3, "0")}`;

describe("a corrupt row", () => {
  const original = join(root, "original");
  let expected: Expected;
  /** Updates key 150, and compacts the entire history. */
  let compaction: SealedMemtable;

  // Keys 0 to 99 are deleted. Key 150 has versions on both sides of a milestone and of the compact revision.
  before(async () => {
    mkdirSync(original);
    const history = new HistoryBuilder();
    const model = new NaiveModel();
    for (let index = 0; index < 200; index++) history.put(keyOf(index), "first");
    for (let count = 0; count < 10; count++) history.put(keyOf(150), `old ${count}`);
    history.compactTo(history.revision);
    for (let index = 0; index < 100; index++) {
      history.delete(keyOf(index));
      if (index % 30 === 0) history.put(keyOf(150), `new ${index}`);
    }

    const memtable = history.memtable();
    const store = await openLocally(original, { pageSize });
    model.write(memtable);
    await store.write(memtable);
    model.compact(history.compactRevision);
    await store.compact(rev(history.compactRevision));
    await store.close();
    expected = expectedOf(model);

    history.put(keyOf(150), "last").compactTo(history.revision);
    compaction = history.memtable();
  });

  function copy(): string {
    const dir = mkdtempSync(join(root, "copy-"));
    cpSync(original, dir, { recursive: true });
    return dir;
  }

  /**
   * Flips a bit of the row in the file, so that it keeps its position. `at` counts from the start of its key.
   */
  async function flip(dir: string, table: KeyTableName, key: string, at: number): Promise<void> {
    const file = join(dir, fileName);
    const db = (await sqliteDriver()).open(file, { readOnly: false });
    const { record } = db.prepare<KeyColumns>(`SELECT * FROM ${table} WHERE key = ?`).get(Buffer.from(key))!;
    db.close();

    const bytes = readFileSync(file);
    const row = Buffer.concat([Buffer.from(key), record]);
    for (let start = bytes.indexOf(row); start >= 0; start = bytes.indexOf(row, start + 1)) {
      const isInIndexPage = [2, 10].includes(bytes[start - (start % pageSize)]!);
      if (isInIndexPage) bytes[start + at]! ^= 4;
    }
    writeFileSync(file, bytes);
  }

  async function corruptLog(dir: string, key: string, part: "key" | "fields" | "value"): Promise<void> {
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    corruptLogRow(db, latestLogRow(db, key), part);
    db.close();
  }

  /**
   * Reads everything, which must fail, repeats the failed read as the server does, and returns whether that
   * succeeds.
   */
  async function heals(dir: string): Promise<boolean> {
    const store = await openLocally(dir, { pageSize });
    try {
      const isHealed = await retries(store, () => compareWith(store, expected));
      if (isHealed) compareWith(store, expected);
      return isHealed;
    } finally {
      await store.close();
    }
  }

  const parts = { "start of its key": 0, "end of its key": 6, record: 9 };
  for (const [part, at] of Object.entries(parts)) {
    for (const [table, index] of [
      ["cur", 150],
      ["tombstone", 50],
    ] as const) {
      it(`of ${table} is rebuilt after a read, with a flipped bit in the ${part}`, async () => {
        const dir = copy();
        await flip(dir, table, keyOf(index), at);
        assert.equal(await heals(dir), true);
        assert.deepEqual((await checkOnce(dir)).problems, []);
      });
    }

    it(`of cur is rebuilt by a write of its key, with a flipped bit in the ${part}`, async () => {
      const dir = copy();
      await flip(dir, "cur", keyOf(150), at);
      const store = await openLocally(dir, { pageSize });
      await store.write(compaction);
      await store.close();
      assert.deepEqual((await checkOnce(dir)).problems, []);
    });

    it(`of tombstone does not outlive a compaction, with a flipped bit in the ${part}`, async () => {
      const dir = copy();
      await flip(dir, "tombstone", keyOf(50), at);
      const store = await openLocally(dir, { pageSize });
      await store.write(compaction);
      await store.compact(compaction.compactRevision);
      assert.equal(store.latestMetadata("absent"), undefined);
      await store.close();
      assert.deepEqual((await checkOnce(dir)).problems, []);
    });
  }

  it("is rebuilt at every position, also in an interior page", async () => {
    for (let index = 100; index < 150; index++) {
      const dir = copy();
      await flip(dir, "cur", keyOf(index), 0);
      assert.equal(await heals(dir), true, keyOf(index));
    }
  });

  for (const [name, index] of Object.entries({ "a live key": 150, "a deleted key": 50 })) {
    it(`of log is rebuilt if it is the latest version of ${name}`, async () => {
      const dir = copy();
      await corruptLog(dir, keyOf(index), "fields");
      assert.equal(await heals(dir), true);
      assert.deepEqual((await checkOnce(dir)).problems, []);
    });
  }

  /** Runs a read that must fail, and returns whether its retry succeeds. */
  async function retries(store: SqliteBackend, read: () => unknown): Promise<boolean> {
    let retry: (() => Promise<unknown>) | undefined;
    store.onCorruption((_, again) => {
      retry = again;
    });
    assert.throws(read, BackendCorruptError);
    return await retry!().then(
      () => true,
      () => false,
    );
  }

  it("of a key is rebuilt although versions of other keys are corrupt", async () => {
    const dir = copy();
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    const superseded = logRows(db).find(({ key }) => key === keyOf(7))!;
    for (const row of [superseded, latestLogRow(db, keyOf(120))]) corruptLogRow(db, row, "key");
    db.close();
    await flip(dir, "cur", keyOf(150), 9);

    const store = await openLocally(dir, { pageSize });
    assert.equal(await retries(store, () => store.latestMetadata(keyOf(150))), true);
    const { modRevision } = expected.metadata.find(({ key }) => key === keyOf(150))!;
    assert.equal(store.latestMetadata(keyOf(150))?.modRevision, modRevision);
    await store.close();
  });

  it("is rebuilt after many others that cannot be", async () => {
    const dir = copy();
    const lost = Array.from({ length: 20 }, (_, index) => keyOf(index));
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    const superseded = logRows(db).filter(({ key, version }) => lost.includes(key) && version > 0);
    for (const row of superseded) corruptLogRow(db, row, "key");
    db.close();
    await flip(dir, "cur", keyOf(150), 9);

    const store = await openLocally(dir, { pageSize });
    for (const key of lost) {
      assert.equal(await retries(store, () => store.versionAt(key, expected.compactRevision)), false);
    }
    assert.equal(await retries(store, () => store.latestMetadata(keyOf(150))), true);
    await store.close();
  });

  for (const isLasting of [true, false]) {
    it(`is ${isLasting ? "found again" : "cleared"} by a retry that keeps running out of time`, async () => {
      const dir = copy();
      await corruptLog(dir, keyOf(190), "value");
      let nowMs = 0;
      let stepMs = 0;
      const { iterationBudget, nextIteration } = systemClock;
      const clock = { iterationBudget, nextIteration, monotonicMs: () => (nowMs += stepMs) };
      const store = await openLocally(dir, { pageSize }, undefined, { clock, diskReads: () => 0 });

      let retry: (() => Promise<unknown>) | undefined;
      store.onCorruption((_, again) => {
        retry = again;
      });
      const options = { atRevision: expected.revision, limit: 1000 };
      assert.throws(() => store.scanPart(everything, options), BackendCorruptError);

      stepMs = 5;
      if (!isLasting) await corruptLog(dir, keyOf(190), "value");
      await (isLasting ? assert.rejects(retry!(), BackendCorruptError) : retry!());
      await store.close();
    });
  }

  it("stays if its value is corrupt", async () => {
    const dir = copy();
    await corruptLog(dir, keyOf(150), "value");
    assert.equal(await heals(dir), false);
  });

  it("stays, and does not revert to an older version, if both copies are corrupt", async () => {
    const dir = copy();
    await corruptLog(dir, keyOf(150), "key");
    await flip(dir, "cur", keyOf(150), 9);
    const { problems } = await checkOnce(dir);
    assert.equal(await heals(dir), false);
    assert.deepEqual((await checkOnce(dir)).problems, problems);
  });
});

it("a cell pointer that leads to another row never hides a key", async () => {
  const dir = mkdtempSync(join(root, "pointers-"));
  const history = new HistoryBuilder();
  const model = new NaiveModel();
  const store = await openLocally(dir, { pageSize });
  const flush = async () => {
    const memtable = history.memtable();
    model.write(memtable);
    await store.write(memtable);
  };

  for (let index = 0; index < 16; index++) history.put(keyOf(index), "first");
  await flush();
  // SQLite overwrites the start of a deleted cell, unless it merges the cell into the free space before it.
  for (const index of [2, 1, 9, 8]) {
    history.delete(keyOf(index));
    await flush();
  }
  await store.close();

  const file = join(dir, fileName);
  const db = (await sqliteDriver()).open(file, { readOnly: false });
  const { rootpage } = db
    .prepare<{ rootpage: number }>("SELECT * FROM sqlite_schema WHERE name = 'cur'")
    .get()!;
  db.close();

  // Redirect pointers to the start of each cell, live or stale. A cell has four bytes before its key.
  const intact = readFileSync(file);
  const page = (rootpage - 1) * pageSize;
  const text = intact.toString("latin1", page, page + pageSize);
  const cells = [...text.matchAll(/key \d{3}/g)].map(({ index }) => index - 4);
  const { metadata } = expectedOf(model);
  assert.ok(cells.length >= metadata.length);

  for (const pointer of [0, 1, 5, metadata.length - 1]) {
    for (const cell of cells) {
      const bytes = Buffer.from(intact);
      bytes.writeUInt16BE(cell, page + 8 + 2 * pointer);
      writeFileSync(file, bytes);

      const corrupt = await openLocally(dir, { pageSize });
      for (const { key, modRevision } of metadata) {
        const found = unlessCorrupt(() => corrupt.latestMetadata(key)?.modRevision ?? "absent");
        assert.ok(
          found === undefined || found === modRevision,
          `pointer ${pointer} to ${cell}: ${key} is ${found}`,
        );
      }
      await corrupt.close();
    }
  }
});
