import assert from "node:assert/strict";
import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import {
  type SqliteDatabase,
  type SqliteDriverName,
  sqliteDriverNames,
} from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { BackendCorruptError, BackendIoError } from "../errors.ts";
import { contractSuite } from "../testing/contract-suite.ts";
import { HistoryBuilder } from "../testing/history-builder.ts";
import { importSuite } from "../testing/import-suite.ts";
import { openLocally } from "../testing/local-client.ts";
import { propertySuite } from "../testing/property-suite.ts";
import { checkStore } from "./check/check.ts";
import { originOf } from "./check/leftover-wal.ts";
import { toBackendError } from "./format/failures.ts";
import { fileName } from "./format/schema.ts";
import { openSqliteBackend, SqliteBackend } from "./sqlite-backend.ts";

const tempDir = mkdtempSync(join(tmpdir(), "etclite-backend-"));
after(() => rmSync(tempDir, { recursive: true, force: true }));

/** The drivers that this runtime has. */
const drivers: SqliteDriverName[] = [];
for (const name of sqliteDriverNames) {
  try {
    await sqliteDriver(name);
    drivers.push(name);
  } catch {
    // Not available on this runtime.
  }
}
const { name: preferred } = await sqliteDriver();

it("has a driver on every runtime", () => {
  assert.equal(preferred, "bun" in process.versions ? "bun:sqlite" : "node:sqlite");
  assert.ok(drivers.includes(preferred));
});

it("makes its files accessible only to the owner", {
  skip: process.platform === "win32" && "needs POSIX permissions",
}, async () => {
  const dir = join(tempDir, "private");
  const store = await openSqliteBackend({ dir });
  await store.write(new HistoryBuilder().put("secret").memtable());
  assert.equal(statSync(dir).mode & 0o777, 0o700);
  for (const file of readdirSync(dir)) assert.equal(statSync(join(dir, file)).mode & 0o777, 0o600, file);
  assert.ok(readdirSync(dir).includes(`${fileName}-wal`));
  await store.close();
});

it("keeps writing after it has released its memory, also during a write", async () => {
  const dir = mkdtempSync(join(tempDir, "released-"));
  const store = await openSqliteBackend({ dir, sync: false });
  const builder = new HistoryBuilder();
  for (const key of ["a", "b", "c"]) {
    const written = store.write(builder.put(key).memtable());
    store.releaseMemory();
    await Promise.all([written, store.write(builder.put(key).memtable())]);
  }
  assert.equal(store.position.revision, 7);
  await store.close();
  store.releaseMemory();
  assert.deepEqual((await checkStore(dir, preferred)).problems, []);
});

it("preserves error types across threads", async () => {
  const dir = mkdtempSync(join(tempDir, "full-"));
  const store = await openSqliteBackend({ dir, sync: false, fileBytesMax: 200_000 });
  const builder = new HistoryBuilder();
  for (let i = 0; i < 400; i++) builder.put(`k${i}`, new Uint8Array(1000));
  const isFull = (error: unknown) =>
    error instanceof BackendIoError && error.diskFull && error.file === store.file;
  await assert.rejects(store.write(builder.memtable()), isFull);
  await assert.rejects(store.write(builder.put("k").memtable()), isFull);
  assert.equal(store.position.revision, 1);
  await store.close();

  writeFileSync(join(dir, fileName), "something else ".repeat(500));
  await assert.rejects(openSqliteBackend({ dir }), (error) => {
    return error instanceof BackendCorruptError && /not a database/.test(error.message);
  });
  await assert.rejects(
    openSqliteBackend({ dir: join(dir, fileName, "x") }),
    /ENOTDIR|EEXIST|not a directory/i,
  );
});

// The server never uses node:sqlite on Bun. Deno and Node run these suites on it.
for (const driver of drivers.filter((name) => name === preferred || name !== "node:sqlite")) {
  const options = (dir: string) => ({
    dir,
    driver,
    sync: false,
    walBytesMax: 256 * 1024,
    missesBeforeFilter: 0,
  });
  const subject = {
    name: `sqlite on ${driver}`,
    open: () => openSqliteBackend(options(mkdtempSync(join(tempDir, "store-")))),
    reopen: async (backend: unknown) => {
      assert.ok(backend instanceof SqliteBackend);
      await backend.close();
      return await openSqliteBackend(options(dirname(backend.file)));
    },
    inspect: async (closed: unknown) => {
      assert.ok(closed instanceof SqliteBackend);
      assert.deepEqual((await checkStore(dirname(closed.file), driver)).problems, []);
    },
  };
  contractSuite(subject);
  propertySuite(subject);
  importSuite(subject);
  importSuite({
    ...subject,
    name: `sqlite on ${driver}, bulk-loaded without a WAL`,
    open: () =>
      openSqliteBackend({ ...options(mkdtempSync(join(tempDir, "filled-"))), sync: true, isBulkLoad: true }),
  });
  importSuite({
    ...subject,
    name: `sqlite on ${driver}, with an import buffer of seven keys`,
    open: () => openLocally(mkdtempSync(join(tempDir, "gathered-")), { importKeysMax: 7, isBulkLoad: true }),
  });
}

it("fails a write that the read connection cannot see", async () => {
  let reader: SqliteDatabase | undefined;
  const store = await openLocally(mkdtempSync(join(tempDir, "stale-")), {}, (driver) => ({
    ...driver,
    open: (file, options) => {
      const db = driver.open(file, options);
      if (!options.readOnly) return db;
      reader = db;
      // The test controls the read connection's transactions.
      const prepare = <Row>(sql: string) =>
        db.prepare<Row>(/^(BEGIN|ROLLBACK)$/.test(sql) ? "SELECT 1" : sql);
      return { ...db, prepare };
    },
  }));
  const builder = new HistoryBuilder();
  await store.write(builder.put("a").memtable());
  // An open transaction keeps its old snapshot.
  reader!.exec("BEGIN");
  assert.equal(store.versionAt("a", 2 as Revision)?.version, 1);
  await assert.rejects(
    store.write(builder.delete("a").memtable()),
    /revision 3 was written, but the read connection sees revision 2/,
  );
  reader!.exec("COMMIT");
  await store.write(builder.put("b").memtable());
  await store.close();
});

it("reports a reader that blocks checkpoints, and keeps writing and restarts meanwhile", async () => {
  const logger = recordingLogger();
  const dir = mkdtempSync(join(tempDir, "blocked-"));
  const options = { dir, sync: false, walBytesMax: 1, busyTimeoutMs: 200, logger };
  const builder = new HistoryBuilder();
  const write = async (store: SqliteBackend) => {
    for (let i = 0; i < 20; i++) builder.put(`k${i}`, new Uint8Array(1000));
    await store.write(builder.memtable());
    // The reply follows the checkpoint after the write.
    await store.sync();
  };
  const first = await openSqliteBackend(options);
  const reader = (await sqliteDriver()).open(first.file, { readOnly: true });
  reader.exec("BEGIN");
  reader.prepare("SELECT * FROM state").all();
  for (let i = 0; i < 3; i++) await write(first);
  await first.close();
  const second = await openSqliteBackend(options);
  await write(second);
  reader.exec("ROLLBACK");
  await write(second);
  await second.close();
  reader.close();
  const reports = logger.lines.map(({ message }) => /is (no longer )?blocked/.exec(message)?.[0]);
  assert.deepEqual(reports, ["is blocked", "is blocked", "is no longer blocked"]);
});

it("explains a file system without writable mmap, as each driver reports it", () => {
  for (const fields of [{ code: "SQLITE_IOERR_SHMMAP" }, { code: "ERR_SQLITE_ERROR", errcode: 5386 }]) {
    const error = toBackendError(Object.assign(new Error("disk I/O error"), fields), fileName);
    assert.match(error.message, /no shared memory/);
  }
});

it("becomes a regular durable store after a bulk load", async () => {
  const dir = mkdtempSync(join(tempDir, "filling-"));
  const store = await openSqliteBackend({ dir, isBulkLoad: true });
  const builder = new HistoryBuilder().put("a").put("b");
  await store.write({ ...builder.memtable(), isImport: true, importContinues: true });
  await store.write({ ...builder.put("a").memtable(), isImport: true });
  assert.ok(!readdirSync(dir).includes(`${fileName}-wal`));
  await store.sync();
  assert.deepEqual(store.durable, store.position);
  await store.write(builder.put("c").memtable());
  assert.ok(readdirSync(dir).includes(`${fileName}-wal`));
  await store.close();
  assert.deepEqual((await checkStore(dir)).problems, []);
  await assert.rejects(openSqliteBackend({ dir, isBulkLoad: true }), /bulk load requires a new database/);
});

it("reports why a bulk load cannot create its database", async () => {
  const dir = mkdtempSync(join(tempDir, "full-"));
  const opening = openSqliteBackend({ dir, isBulkLoad: true, fileBytesMax: 4096 });

  // On Deno, this error has no result code, and keeps SQLite's text.
  await assert.rejects(opening, /no space left on the disk|database or disk is full/);
});

it("counts only syncs as the wait of small commits, also a sync that follows a reply", async () => {
  const store = await openSqliteBackend({ dir: mkdtempSync(join(tempDir, "waits-")) });
  const history = new HistoryBuilder();
  const waitAfterPut = async () => {
    await store.write(history.put("small").memtable());
    return store.commitWaitMs;
  };

  const firstMs = await waitAfterPut();
  assert.equal(await waitAfterPut(), firstMs);

  await store.sync();
  assert.ok(store.commitWaitMs > firstMs);

  for (let i = 0; i < 1500; i++) history.put(`key ${i}`, "v".repeat(1000));
  await store.write(history.memtable());
  const beforeSyncMs = store.commitWaitMs;
  assert.ok((await waitAfterPut()) > beforeSyncMs);
  await store.close();
});

const movesOpenDirs = {
  skip: process.platform === "win32" && "cannot move an open directory",
  timeout: 60_000,
};

it("reports a failure of its maintenance without a further request", movesOpenDirs, async () => {
  const dir = mkdtempSync(join(tempDir, "moved-"));
  const store = await openSqliteBackend({ dir });
  renameSync(dir, `${dir}.old`);

  // This message has no reply.
  store.releaseMemory();
  assert.match((await store.failed!).message, /store\.db was moved, deleted or replaced/);
  await store.close();
});

it("names the file in the error of a call on a descriptor", () => {
  const cause = Object.assign(new Error("EIO: i/o error, fsync"), { code: "EIO", syscall: "fsync" });
  const error = toBackendError(cause, "store.db");
  assert.ok(error instanceof BackendIoError);
  assert.deepEqual([error.message, error.cause], ["backend: EIO: i/o error, fsync in store.db", cause]);
});

it("rejects a regular write during an import", async () => {
  const store = await openSqliteBackend({ dir: mkdtempSync(join(tempDir, "half-")), isBulkLoad: true });
  const builder = new HistoryBuilder().put("a");
  await store.write({ ...builder.memtable(), isImport: true, importContinues: true });
  await assert.rejects(store.write(builder.put("b").memtable()), /regular write during an unfinished import/);
  await store.close();
});

it("detects a corrupt column that the concatenated records of a batch would hide", async () => {
  const changes = [
    "UPDATE log SET seq = 6 WHERE seq = 5",
    "UPDATE log SET record = x'' WHERE seq = 5",
    "UPDATE cur SET record = x'', key = x'' WHERE key = x'61'",
    "UPDATE cur SET key = 'c' WHERE key = x'63'",
  ];
  for (const change of changes) {
    const dir = mkdtempSync(join(tempDir, "batch-"));
    const builder = new HistoryBuilder().put("a").put("b").put("c").put("d").put("e");
    const store = await openSqliteBackend({ dir });
    await store.write(builder.compactTo(builder.revision).memtable());
    await store.close();

    const db = (await sqliteDriver()).open(join(dir, fileName), { readOnly: false });
    db.exec(change);
    db.close();

    const corrupted = await openSqliteBackend({ dir });
    const read = () => {
      corrupted.history({ revision: 0 as Revision, sub: 0 }, 10, 1e6);
      corrupted.scan(
        { from: "", to: undefined },
        { atRevision: builder.revision as Revision, limit: 10, keysOnly: true },
      );
    };
    assert.throws(read, /fails its checksum/, change);
    await corrupted.close();
  }
});

it("makes a copied database the original without a write", async () => {
  const dir = mkdtempSync(join(tempDir, "original-"));
  const store = await openSqliteBackend({ dir });
  await store.write(new HistoryBuilder().put("a").memtable());
  await store.close();

  const copy = `${dir}.copy`;
  cpSync(dir, copy, { recursive: true });
  assert.equal(await originOf(join(copy, fileName)), "copy");

  await (await openSqliteBackend({ dir: copy })).close();
  assert.equal(await originOf(join(copy, fileName)), "original");
});

it("opens a database whose path has the special characters of a URI", async () => {
  const store = await openSqliteBackend({ dir: mkdtempSync(join(tempDir, "a #%41&ü-")) });
  await store.write(new HistoryBuilder().put("a").memtable());
  await store.close();
});
