/** Corruption is detected, reported with its location, and never served. */
import assert from "node:assert/strict";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { flipBit } from "../../../../../test/framework/corrupt-files.ts";
import type { Revision } from "../../../../lib/ids.ts";
import { Prng } from "../../../../lib/testing/prng.ts";
import { trialsOf } from "../../../../lib/testing/share.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { BackendCorruptError, BackendIoError } from "../../errors.ts";
import { compareCounts, compareWith, type Expected, expectedOf } from "../../testing/compare.ts";
import { everything } from "../../testing/contract-subject.ts";
import { corruptLogRow, latestLogRow, logRows } from "../../testing/edit-rows.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { KnownHistory } from "../../testing/known-history.ts";
import { openLocally } from "../../testing/local-client.ts";
import { fileName } from "../format/schema.ts";
import { valueFileOf } from "../format/value-file.ts";
import type { SqliteBackend } from "../sqlite-backend.ts";
import { checkStore } from "./check.ts";

const pageSize = 4096;
const runs = Number(process.env["ETCLITE_TEST_DAMAGES"] ?? trialsOf(60));
const seed = Number(process.env["ETCLITE_TEST_SEED"] ?? 1);
const history = { seed: 7, keys: 200, transactionsMax: 40, compactions: 0 };

const tempDir = mkdtempSync(join(tmpdir(), "etclite-corruption-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

/** Copies a store so that it can be corrupted. */
function copyOf(store: string, withWal: boolean): string {
  const dir = mkdtempSync(join(tempDir, "copy-"));
  copyFileSync(join(store, fileName), join(dir, fileName));
  const values = valueFileOf(join(store, fileName));
  if (existsSync(values)) copyFileSync(values, valueFileOf(join(dir, fileName)));
  if (withWal) copyFileSync(join(store, `${fileName}-wal`), join(dir, `${fileName}-wal`));
  return dir;
}

/** Reads the entire store. Returns the corruption error, or undefined if all data was correct. */
async function readAll(
  dir: string,
  expected: (store: SqliteBackend) => Expected,
): Promise<Error | undefined> {
  let store: SqliteBackend | undefined;
  try {
    store = await openLocally(dir, { pageSize });
    compareWith(store, expected(store));
    return undefined;
  } catch (error) {
    if (!(error instanceof BackendCorruptError || error instanceof BackendIoError)) throw error;
    assert.ok(error.message.includes(join(dir, fileName)), error.message);
    return error;
  } finally {
    await store?.close().catch(() => undefined);
  }
}

/**
 * The offsets that neither row checksums nor SQLite protect: cell counts and child pointers. Only
 * `checkStore` detects corruption there (see ../read/DESIGN.md).
 */
function uncovered(bytes: Buffer): Set<number> {
  const offsets = new Set<number>();
  const addField = (at: number, length: number) => {
    for (let i = 0; i < length; i++) offsets.add(at + i);
  };

  for (let page = 0; page < bytes.length; page += pageSize) {
    const header = page + (page === 0 ? 100 : 0);
    const isInterior = [2, 5].includes(bytes[header]!);
    const isLeaf = [10, 13].includes(bytes[header]!);
    if (isInterior || isLeaf) addField(header + 3, 2);
    if (!isInterior) continue;

    // The rightmost child pointer is in the header. Each cell starts with another.
    addField(header + 8, 4);
    const cells = bytes.readUInt16BE(header + 3);
    for (let cell = 0; cell < cells; cell++) addField(page + bytes.readUInt16BE(header + 12 + cell * 2), 4);
  }
  return offsets;
}

describe("corruption in a closed store", () => {
  const dir = join(tempDir, "closed");
  const generator = new KnownHistory(history);
  let expected: Expected;

  before(async () => {
    mkdirSync(dir);
    const store = await openLocally(dir, { pageSize });
    for (let i = 0; i < 40; i++) await store.write(generator.next());
    expected = expectedOf(new KnownHistory(history).modelAt(generator.appliedIndex)!);
    compareWith(store, expected);
    compareCounts(store, expected);
    await store.close();
    assert.deepEqual((await checkStore(dir)).problems, []);
  });

  it(`is detected for any bit flip (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const intact = readFileSync(join(dir, fileName));
    const excluded = uncovered(intact);
    let found = 0;
    for (let run = 0; run < runs; run++) {
      const copy = copyOf(dir, false);
      let offset = random.below(intact.length);
      while (excluded.has(offset)) offset = random.below(intact.length);
      const bit = random.below(8);
      flipBit(join(copy, fileName), offset, bit);
      try {
        if (await readAll(copy, () => expected)) found++;
      } catch (error) {
        throw new Error(`seed ${seed}, run ${run}: bit ${bit} at ${offset} of ${intact.length}`, {
          cause: error,
        });
      }
      rmSync(copy, { recursive: true });
    }
    // The other flips hit unused bytes.
    assert.ok(found > runs / 2, `${found} of ${runs} were found`);
  });

  it("is detected by checkStore whenever a read detects it", async () => {
    const random = new Prng(seed + 1);
    const intact = readFileSync(join(dir, fileName));
    for (let run = 0; run < trialsOf(25); run++) {
      const copy = copyOf(dir, false);
      const offset = random.below(intact.length);
      flipBit(join(copy, fileName), offset, random.below(8));
      const corrupted = copyOf(copy, false);
      const { problems } = await checkStore(corrupted);
      const error = await readAll(copy, () => expected).catch((wrong: Error) => wrong);
      if (error) assert.ok(problems.length > 0, `bit flip at ${offset}: ${error.message}`);
    }
  });

  it("is detected when the file is truncated", async () => {
    const length = readFileSync(join(dir, fileName)).length;
    for (const left of [1, 100, pageSize, 5000, length >> 1, length - 5000, length - 1]) {
      const copy = copyOf(dir, false);
      truncateSync(join(copy, fileName), left);
      const error = await readAll(copy, () => expected);
      assert.ok(error, `truncated to ${left}`);
    }
  });

  it("rejects a file in another format", async () => {
    const copy = copyOf(dir, false);
    writeFileSync(join(copy, fileName), "not a database, but long enough to be one ".repeat(100));
    await assert.rejects(openLocally(copy), (error: Error) => {
      return error instanceof BackendCorruptError && /not a database/.test(error.message);
    });
    const foreign = copyOf(dir, false);
    // Offsets 71 and 63 are in application_id and user_version.
    flipBit(join(foreign, fileName), 71, 0);
    await assert.rejects(openLocally(foreign), /belongs to another application/);
    const newer = copyOf(dir, false);
    flipBit(join(newer, fileName), 63, 3);
    await assert.rejects(openLocally(newer), /format 15; expected format 7/);
  });
});

describe("corruption in the WAL of a store that was not closed", () => {
  const dir = join(tempDir, "open");
  const written: number[] = [];
  const known = new Map<number, Expected>();
  const expectedAt = ({ position: { appliedIndex } }: SqliteBackend): Expected => {
    const model = new KnownHistory(history).modelAt(appliedIndex);
    assert.ok(model, `applied index ${appliedIndex} is not a memtable boundary`);
    const expected = known.get(appliedIndex) ?? expectedOf(model);
    known.set(appliedIndex, expected);
    return expected;
  };
  let store: SqliteBackend;

  before(async () => {
    mkdirSync(dir);
    store = await openLocally(dir, { pageSize, walBytesMax: 1e9 });
    const generator = new KnownHistory(history);
    for (let i = 0; i < 25; i++) {
      await store.write(generator.next());
      written.push(generator.appliedIndex);
    }
  });
  after(() => store?.close());

  it("loses nothing if the WAL is intact", async () => {
    const copy = copyOf(dir, true);
    const again = await openLocally(copy);
    assert.equal(again.position.appliedIndex, written.at(-1));
    compareWith(again, expectedAt(again));
    await again.close();
    assert.deepEqual((await checkStore(copy)).problems, []);
  });

  it(`recovers complete memtables after a truncation or bit flip (seed ${seed})`, async () => {
    const random = new Prng(seed);
    const length = readFileSync(join(dir, `${fileName}-wal`)).length;
    const positions = new Set<number>();
    for (let run = 0; run < trialsOf(30); run++) {
      const copy = copyOf(dir, true);
      const wal = join(copy, `${fileName}-wal`);
      const offset = random.below(length);
      if (run % 2 === 0) truncateSync(wal, offset);
      else flipBit(wal, offset, random.below(8));
      try {
        const error = await readAll(copy, (opened) => {
          positions.add(opened.position.appliedIndex);
          return expectedAt(opened);
        });
        assert.equal(error, undefined);
      } catch (error) {
        throw new Error(`seed ${seed}, run ${run}: offset ${offset} of ${length}`, { cause: error });
      }
    }
    assert.ok(positions.size > 5, "too few distinct memtables were recovered");
  });
});

describe("a corrupt superseded version", () => {
  for (const part of ["fields", "key"] as const) {
    it(`is removed by compaction (${part})`, async () => {
      const dir = mkdtempSync(join(tempDir, "superseded-"));
      const builder = new HistoryBuilder();
      let store = await openLocally(dir);
      // The latest version of "a" is a milestone.
      for (let i = 0; i <= 8; i++) builder.put("a", `${i}`);
      builder.put("b").compactTo(builder.revision);
      await store.write(builder.memtable());
      await store.compact(builder.revision as Revision);
      await store.close();
      const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
      corruptLogRow(db, latestLogRow(db, "a"), part);
      db.close();
      store = await openLocally(dir);
      builder.put("a", "new").put("c").compactTo(builder.revision);
      await store.write(builder.memtable());
      assert.deepEqual(await store.compact(builder.revision as Revision), { removed: 1 });
      await store.close();
      assert.deepEqual((await checkStore(dir)).problems, []);
    });
  }

  /** Key "ä" has 19 versions on both sides of two milestones, in rows 1 to 19. Row 11 is a tombstone. */
  async function storeWithCorruptRows(seqs: readonly number[], part: "key" | "value" = "key") {
    const dir = mkdtempSync(join(tempDir, "superseded-"));
    const key = Buffer.from("ä").toString("latin1");
    const builder = new HistoryBuilder();
    for (let seq = 1; seq <= 19; seq++)
      builder.transaction(seq === 11 ? { delete: key } : { put: key, value: "v" });
    builder.put("b");

    const store = await openLocally(dir);
    await store.write(builder.memtable());
    await store.close();

    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    for (const row of logRows(db).filter(({ seq }) => seqs.includes(seq))) corruptLogRow(db, row, part);
    db.close();
    return { dir, key, builder };
  }

  for (const seqs of [[1], [2], [8], [9], [10], [11], [17], [18], [19], [7, 8, 9, 10, 11, 12], [3, 19]]) {
    it(`that no compaction has scanned is removed with its predecessors (rows ${seqs})`, async () => {
      const { dir, builder } = await storeWithCorruptRows(seqs);
      const store = await openLocally(dir);
      await store.write(builder.compactTo(builder.revision).memtable());
      assert.deepEqual(await store.compact(builder.revision as Revision), { removed: 18 });
      await store.close();
      assert.deepEqual((await checkStore(dir)).problems, []);
    });
  }

  it("does not make the scan skip rows if its seq is corrupt", async () => {
    const { dir, builder } = await storeWithCorruptRows([]);
    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    const { bytes } = logRows(db)[2]!;
    db.close();

    // The seq precedes the three bytes of SQLite's record header. It changes from 3 to 7.
    const file = join(dir, fileName);
    flipBit(file, readFileSync(file).indexOf(bytes) - 4, 2);

    const store = await openLocally(dir);
    await store.write(builder.compactTo(builder.revision).memtable());
    await assert.rejects(store.compact(builder.revision as Revision), /row 7 of log/);
    await store.close();
  });

  it("fails a compaction that must keep it, but not a later one", async () => {
    const { dir, builder } = await storeWithCorruptRows([5]);
    const store = await openLocally(dir);
    await store.write(builder.compactTo(6).memtable());
    await assert.rejects(store.compact(6 as Revision), /row 5 of log/);

    await store.write(builder.compactTo(7).memtable());
    assert.deepEqual(await store.compact(7 as Revision), { removed: 5 });
    await store.close();
    assert.deepEqual((await checkStore(dir)).problems, []);
  });

  for (const part of ["key", "value"] as const) {
    it(`is reported with its key, except in the message for clients (${part})`, async () => {
      const { dir, key } = await storeWithCorruptRows([5, 19], part);
      const { problems } = await checkStore(dir);
      assert.match(problems[0]!, /^log row 5: .*, key "ä"/);
      assert.match(problems[1]!, /^log row 19: .*, key "ä"/);

      const store = await openLocally(dir);
      const expected = { key: '"ä"', message: /^[^"]*$/ };
      assert.throws(() => store.versionAt(key, 21 as Revision), expected);
      assert.throws(() => store.scan(everything, { atRevision: 21 as Revision, limit: 8 }), expected);
      await store.close();
    });
  }
});

describe("a key whose type has changed from BLOB to TEXT", () => {
  it("is not returned by a scan whose span ends before it", async () => {
    const dir = mkdtempSync(join(tempDir, "text-"));
    const builder = new HistoryBuilder();
    for (const letter of "abcdefgh") builder.put(`key ${letter}`);
    const store = await openLocally(dir);
    await store.write(builder.memtable());
    await store.close();

    // A cell of `cur` has the type of the key, the type of the record, and then the key. `log` has no type of
    // a key.
    const file = join(dir, fileName);
    const bytes = readFileSync(file);
    const blobOfFiveBytes = 22;
    const typeAt = bytes.findIndex(
      (byte, at) => byte === blobOfFiveBytes && bytes.toString("latin1", at + 2, at + 7) === "key h",
    );
    flipBit(file, typeAt, 0);

    const corrupted = await openLocally(dir);
    const options = { atRevision: builder.revision as Revision, limit: 8 };
    assert.throws(() => corrupted.scan({ from: "key a", to: "key h" }, options), /row of cur, key "key h"/);
    await corrupted.close();
  });
});

describe("a full disk", () => {
  it("fails the write, keeps existing data, and accepts a retry once space is available", async () => {
    const dir = join(tempDir, "full");
    mkdirSync(dir);
    let file: SqliteDatabase | undefined;
    const store = await openLocally(dir, { pageSize, pagesMax: 60 }, (driver) => ({
      ...driver,
      open: (path, options) => {
        const db = driver.open(path, options);
        if (!options.readOnly) file ??= db;
        return db;
      },
    }));
    const generator = new KnownHistory(history);
    let failed: unknown;
    let applied = 0;
    let memtable = generator.next();
    for (let i = 0; i < 100; i++) {
      failed = await store.write(memtable).then(
        () => undefined,
        (error: unknown) => error,
      );
      if (failed) break;
      applied = memtable.appliedIndex;
      memtable = generator.next();
    }
    assert.ok(failed instanceof BackendIoError && failed.diskFull, String(failed));
    assert.match(failed.message, /no space left/);
    assert.ok(applied > 0);
    await assert.rejects(store.write(memtable), /no space left/);
    await store.sync();
    assert.equal(store.durable.appliedIndex, applied);
    compareWith(store, expectedOf(new KnownHistory(history).modelAt(applied)!));
    file!.exec("PRAGMA max_page_count = 100000");
    await store.write(memtable);
    const expected = expectedOf(new KnownHistory(history).modelAt(memtable.appliedIndex)!);
    assert.equal(store.position.revision, expected.revision);
    compareWith(store, expected);
    await store.close();
    const again = await openLocally(dir);
    compareWith(again, expected);
    await again.close();
    assert.deepEqual((await checkStore(dir)).problems, []);
  });

  it("fails a defragmentation without affecting the store", async () => {
    const dir = join(tempDir, "full-vacuum");
    mkdirSync(dir);
    let isFull = true;
    const store = await openLocally(dir, { pageSize }, (driver) => failingVacuums(driver, () => isFull));
    const builder = new HistoryBuilder();
    for (let i = 0; i < 2000; i++) builder.put(`k${i % 100}`, "value ".repeat(50));
    await store.write(builder.memtable());
    builder.compactTo(builder.revision);
    await store.write(builder.memtable());
    await store.compact(builder.revision as Revision);
    const before = store.sizes();
    assert.ok(before.inUseBytes < before.totalBytes / 2);
    await assert.rejects(store.defragment(), (error) => error instanceof BackendIoError && error.diskFull);
    // Other processes change the disk's free space.
    assert.deepEqual({ ...store.sizes(), spareBytes: 0 }, { ...before, spareBytes: 0 });
    await store.write(builder.put("after").memtable());
    isFull = false;
    await store.defragment();
    const { totalBytes, inUseBytes } = store.sizes();
    assert.equal(totalBytes, inUseBytes);
    assert.equal(store.position.revision, builder.revision);
    await store.close();
    assert.deepEqual((await checkStore(dir)).problems, []);
  });
});

/** Wraps a driver so that incremental vacuums fail with a full disk while `isFull` returns true. */
function failingVacuums(driver: SqliteDriver, isFull: () => boolean): SqliteDriver {
  return {
    ...driver,
    open: (file, options) => {
      const db = driver.open(file, options);
      return {
        prepare: (sql) => db.prepare(sql),
        close: () => db.close(),
        exec: (sql) => {
          if (isFull() && /^PRAGMA incremental_vacuum\(/.test(sql)) {
            throw Object.assign(new Error("database or disk is full"), { code: "SQLITE_FULL", errno: 13 });
          }
          db.exec(sql);
        },
      };
    },
  };
}
