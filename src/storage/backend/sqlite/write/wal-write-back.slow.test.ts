/** The writer's paced write-back, on a model of the disk below the page cache. */
import assert from "node:assert/strict";
import {
  copyFileSync,
  fstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { DiskPacer } from "../../../../lib/disk-pacer.ts";
import type { Revision } from "../../../../lib/ids.ts";
import { eventually } from "../../../../lib/testing/eventually.ts";
import { DirClaim } from "../../../../runtime/disk/dir-claim.ts";
import {
  DirtyPages,
  loadWriteBack,
  type SyncFileRange,
  suspendWriteBack,
  WriteBack,
} from "../../../../runtime/disk/write-back.ts";
import type { SqliteDriver } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../../backend.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { openLocally } from "../../testing/local-client.ts";
import { queryInAnotherProcess, withoutExclusiveLock } from "../../testing/sharing.ts";
import { checkStore } from "../check/check.ts";
import { pragmaValue } from "../format/connection.ts";
import { fileName } from "../format/schema.ts";
import { valueFileOf } from "../format/value-file.ts";
import { WalWriteBack } from "./wal-write-back.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-write-back-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pageBytes = 4096;
const keys = 3000;
const skip = process.platform !== "linux" && "write-back is used only on Linux";

/** A store whose calls of sync_file_range go to `onChunk`, with the name of the file. */
async function openStore(
  onChunk: (name: string, fd: number, offset: number, bytes: number) => number,
  { isBulkLoad = false, wrap = (driver: SqliteDriver) => driver } = {},
) {
  const dir = mkdtempSync(join(root, "store-"));
  const syncFileRange: SyncFileRange = (fd, offset, bytes, flags) => {
    if (flags === 0) return 0;
    const name = readdirSync(dir).find((name) => statSync(join(dir, name)).ino === fstatSync(fd).ino)!;
    return onChunk(name, fd, offset, bytes);
  };
  const options = { sync: true, isBulkLoad, busyTimeoutMs: 1, writeBack: new WriteBack(syncFileRange) };
  return { dir, store: await openLocally(dir, options, wrap) };
}

/** Takes every chunk for instant, so that a busy host does not change their number. */
class InstantPacer extends DiskPacer {
  constructor() {
    super({ idleMs: 0 });
  }

  override pauseAfter(bytes: number): number {
    return super.pauseAfter(bytes, 0);
  }
}

function putAll(history: HistoryBuilder, valueBytes = 1000): HistoryBuilder {
  for (let i = 0; i < keys; i++) history.put(`key ${i}`, "v".repeat(valueBytes));
  return history;
}

/** Writes a few megabytes, and checkpoints them at the end of a compaction. */
async function writeAndCheckpoint(store: Backend): Promise<void> {
  await store.write(putAll(new HistoryBuilder()).compactTo(2).memtable());
  await store.compact(2 as Revision);
}

async function assertComplete(dir: string): Promise<void> {
  await (await openLocally(dir)).close();
  const report = await checkStore(dir);
  assert.deepEqual(report.problems, []);
  assert.equal(report.keys, keys);
}

/** Keeps a copy of what was written back to one file. */
class WrittenCopy {
  readonly #bytes = Buffer.alloc(32 * 1024 * 1024);
  #fd: number | undefined;

  add(fd: number, offset: number, bytes: number): number {
    this.#fd = fd;
    readSync(fd, this.#bytes, offset, bytes, offset);
    return 0;
  }

  /** The pages of the file that differ from the copy. The writer's descriptor must still be open. */
  dirtyPages(): number {
    assert.ok(this.#fd !== undefined, "nothing was written back");
    const page = Buffer.alloc(pageBytes);
    let count = 0;
    for (let at = 0; at < fstatSync(this.#fd).size; at += pageBytes) {
      const length = readSync(this.#fd, page, 0, pageBytes, at);
      if (this.#bytes.compare(page, 0, length, at, at + length) !== 0) count++;
    }
    return count;
  }
}

const failedWriteBack = {
  name: "BackendIoError",
  diskFull: false,
  message: /EIO: .*sync_file_range in .*store\.db/,
};

describe("paced write-back", { skip }, () => {
  it("leaves only the seal to the checkpoint that syncs the database", async () => {
    const copy = new WrittenCopy();
    const { dir, store } = await openStore((name, ...chunk) => (name === fileName ? copy.add(...chunk) : 0));
    await writeAndCheckpoint(store);

    assert.equal(statSync(`${store.file}-wal`).size, 0);
    const dirtyPages = copy.dirtyPages();
    assert.ok(dirtyPages >= 1 && dirtyPages <= 2, `${dirtyPages} pages`);
    await store.close();
    await assertComplete(dir);
  });

  it("finds a checkpoint's pages among thousands of frames", async () => {
    const copy = new WrittenCopy();
    const { store } = await openStore((name, ...chunk) => (name === fileName ? copy.add(...chunk) : 0));
    const history = new HistoryBuilder();
    for (let round = 0; round < 3; round++) putAll(history, 1500);
    await store.write(history.compactTo(2).memtable());
    assert.ok(statSync(`${store.file}-wal`).size > 4096 * pageBytes);

    await store.compact(2 as Revision);
    assert.ok(copy.dirtyPages() <= 2, `${copy.dirtyPages()} pages`);
    await store.close();
  });

  it("counts only the dirty pages of a chunk", () => {
    const chunks: number[][] = [];
    const syncFileRange: SyncFileRange = (_fd, offset, bytes, flags) => {
      if (flags !== 0) chunks.push([offset, offset + bytes]);
      return 0;
    };
    const writeBack = new WriteBack(syncFileRange, undefined, new InstantPacer());
    const gapBytes = 2 ** 28;
    const pages = new DirtyPages();
    for (let i = 32; i > 0; i--) pages.add(i * gapBytes, i * gapBytes + 1);
    writeBack.write(0, pages);
    assert.equal(chunks.length, 0);

    writeBack.write(0, pages.add(0, 1));
    assert.deepEqual(chunks, [
      [0, pageBytes],
      [gapBytes, 32 * gapBytes + pageBytes],
    ]);
  });

  it("does not measure the disk on frames that are synced already", async () => {
    const offsets: number[] = [];
    const { store } = await openStore((_name, _fd, offset) => {
      offsets.push(offset);
      return 0;
    });
    const history = new HistoryBuilder();
    await store.write(history.put("small").memtable());
    await store.sync();
    const syncedBytes = statSync(`${store.file}-wal`).size;

    await store.write(putAll(history).memtable());
    assert.ok(offsets[0]! + pageBytes > syncedBytes, `from offset ${offsets[0]}`);
    await store.close();
  });

  it("lists only the pages that a checkpoint copies", async () => {
    const driver = await sqliteDriver();
    const file = join(mkdtempSync(join(root, "store-")), fileName);
    const db = driver.open(file, { readOnly: false });
    // Page 3 has the table. The blob's pages are cut off again.
    db.exec(`PRAGMA auto_vacuum = FULL; PRAGMA journal_mode = WAL; CREATE TABLE state (value);
      INSERT INTO state VALUES (zeroblob(50000)); DELETE FROM state`);

    const wal = new WalWriteBack(driver, file, pageBytes, new WriteBack(() => 0));
    const offsets: number[] = [];
    wal.copyPages({
      commit: () => db.exec("INSERT INTO state VALUES (1)"),
      copy() {},
      syncDatabase: (copied) => offsets.push(...copied.offsets()),
    });
    db.close();
    wal.close();
    assert.deepEqual(offsets, [0, pageBytes]);
  });

  it("opens no database that has taken the place of its own before a checkpoint", async (t) => {
    const { dir, store } = await openStore(() => 0);
    await store.close();
    const claim = new DirClaim([dir]);
    t.after(() => claim.release());
    claim.pin(dir);
    const wal = new WalWriteBack(await sqliteDriver(), store.file, pageBytes, new WriteBack(() => 0));

    renameSync(dir, `${dir}.old`);
    mkdirSync(dir);
    copyFileSync(join(`${dir}.old`, fileName), store.file);
    const steps = { commit() {}, copy() {}, syncDatabase() {} };
    assert.throws(() => wal.copyPages(steps), { name: "DirReplacedError" });
    assert.deepEqual(readdirSync(dir), [fileName]);
  });

  it("writes back the new frames of the -wal file before a sync, also after a checkpoint", async () => {
    let end = 0;
    const { store } = await openStore((name, _fd, offset, bytes) => {
      if (name === `${fileName}-wal` && offset <= end + 32) end = Math.max(end, offset + bytes);
      return 0;
    });
    const history = new HistoryBuilder();
    for (const revision of [2, 3]) {
      end = 0;
      await store.write(putAll(history).compactTo(revision).memtable());
      await store.sync();
      assert.ok(end >= statSync(`${store.file}-wal`).size, `up to offset ${end}`);
      await store.compact(revision as Revision);
    }
    await store.close();
  });

  it("writes back large values", async () => {
    const copy = new WrittenCopy();
    const values = valueFileOf(fileName);
    const { store } = await openStore((name, ...chunk) => (name === values ? copy.add(...chunk) : 0));
    await store.write(putAll(new HistoryBuilder(), 3000).memtable());
    assert.equal(copy.dirtyPages(), 0);
    await store.close();
  });

  it("writes back a bulk load, and closes an incomplete one", async () => {
    let end = 0;
    const onChunk = (_name: string, _fd: number, offset: number, bytes: number) => {
      end = Math.max(end, offset + bytes);
      return 0;
    };
    const memtable = { ...putAll(new HistoryBuilder()).memtable(), isImport: true };
    const { store } = await openStore(onChunk, { isBulkLoad: true });
    await store.write(memtable);
    await store.sync();
    assert.ok(end >= statSync(store.file).size);
    await store.close();

    const incomplete = await openStore(onChunk, { isBulkLoad: true });
    await incomplete.store.write(memtable);
    await incomplete.store.close();
  });

  it("lets no other connection reset the -wal file before the database is synced", async () => {
    const driver = await sqliteDriver();
    const results = new Set<unknown>();
    const { dir, store } = await openStore((name) => {
      if (name !== fileName) return 0;
      const other = driver.open(store.file, { readOnly: false });
      results.add(pragmaValue(other, "wal_checkpoint(TRUNCATE)"));
      other.close();
      return 0;
    });
    await writeAndCheckpoint(store);

    const busy = 1;
    assert.deepEqual([...results], [busy]);
    await store.close();
    await assertComplete(dir);
  });

  it("loses nothing if the disk fails a checkpoint's write, the writer closes last, and the power fails", async () => {
    // The kernel takes the pages for clean, so after a power failure they have what the disk had: here,
    // nothing.
    const failOnce = (name: string, fd: number, offset: number, bytes: number) => {
      // The start of the file also has clean pages, which a failed write does not lose.
      if (name !== fileName || offset < 32 * pageBytes || hasFailed) return 0;
      hasFailed = true;
      writeSync(fd, new Uint8Array(bytes), 0, Math.min(bytes, fstatSync(fd).size - offset), offset);
      return -1;
    };
    let hasFailed = false;

    let closeReader: (() => void) | undefined;
    const closingEarly = (driver: SqliteDriver): SqliteDriver => ({
      ...driver,
      open(file, options) {
        const db = driver.open(file, options);
        if (!options.readOnly || closeReader !== undefined) return db;
        closeReader = db.close;
        return { ...db, close() {} };
      },
    });
    const { dir, store } = await openStore(failOnce, { wrap: closingEarly });

    await assert.rejects(writeAndCheckpoint(store), failedWriteBack);
    await assert.rejects(store.sync(), failedWriteBack);
    assert.match(queryInAnotherProcess(store.file), /database is locked/);
    closeReader!();
    await store.close();
    await assertComplete(dir);
  });

  it("leaves a checkpoint's syncs to SQLite if other processes can share the database", async () => {
    const { dir, store } = await openStore((name) => (name === fileName ? -1 : 0), {
      wrap: withoutExclusiveLock,
    });
    await writeAndCheckpoint(store);
    await store.close();
    await assertComplete(dir);
  });

  const valueBytesFor = { [`${fileName}-wal`]: 1000, [valueFileOf(fileName)]: 3000 };
  for (const [failing, valueBytes] of Object.entries(valueBytesFor)) {
    it(`treats a failed write-back of ${failing} as a failed sync`, async () => {
      let result = -1;
      const { store } = await openStore((name) => (name === failing ? result : 0));
      const written = store.write(putAll(new HistoryBuilder(), valueBytes).memtable());
      await assert.rejects(
        written.then(() => store.sync()),
        failedWriteBack,
      );

      result = 0;
      await assert.rejects(store.sync(), failedWriteBack);
      assert.equal(store.durable.appliedIndex, 0);
      await store.close();
    });
  }

  it("counts as a commit's wait for the disk, unless it belongs to a compaction", async () => {
    let diskMs = 0;
    const { store } = await openStore(() => {
      const startMs = performance.now();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2);
      diskMs += performance.now() - startMs;
      return 0;
    });
    const beforeMs = store.commitWaitMs;
    await store.write(putAll(new HistoryBuilder()).compactTo(2).memtable());
    const written = { diskMs, waitMs: store.commitWaitMs };
    assert.ok(diskMs > 0 && written.waitMs - beforeMs >= diskMs);

    await store.compact(2 as Revision);
    assert.ok(diskMs > written.diskMs);
    assert.equal(store.commitWaitMs, written.waitMs);
    await store.close();
  });

  it("lets a compaction run between memtables that wait for a slow disk", async () => {
    const dir = mkdtempSync(join(root, "store-"));
    const writeBack = new WriteBack((_fd, _offset, _bytes, flags) => {
      if (flags !== 0) writeBack.waitedMs += 60_000;
      return 0;
    });
    const store = await openLocally(dir, { sync: true, writeBack });
    const history = new HistoryBuilder();
    await store.write(putAll(putAll(history, 1), 1).compactTo(history.revision).memtable());

    const revision = history.revision as Revision;
    const compaction = store.compact(revision, undefined, { batchRows: 100, pause: () => nextIteration() });
    await store.write(putAll(history, 1500).memtable());
    assert.equal(store.position.compactedRevision, revision);
    await compaction;
    await store.close();
  });

  it("delays no memtable for a compaction while it is suspended", { timeout: 30_000 }, async () => {
    const writeBack = new WriteBack(() => {
      writeBack.waitedMs += 60_000;
      return 0;
    });
    const store = await openLocally(mkdtempSync(join(root, "store-")), { sync: true, writeBack });
    const history = new HistoryBuilder();
    await store.write(putAll(putAll(history, 1), 1).compactTo(history.revision).memtable());

    const resumed = Promise.withResolvers<void>();
    const pace = { batchRows: 100, pause: () => resumed.promise };
    const compaction = store.compact(history.revision as Revision, undefined, pace);
    const delayed = store.write(putAll(history, 1500).memtable());
    await eventually("the memtable is written", () => store.position.revision === history.revision);

    store.suspendPacing();
    await delayed;
    await store.write(putAll(history, 1500).memtable());

    resumed.resolve();
    await compaction;
    await store.close();
  });

  it("has a higher priority while the store or a compaction is behind", async () => {
    const writeBack = new WriteBack(() => 0);
    const options = { sync: true, writeBack, backlogBytes: 1e6 };
    const store = await openLocally(mkdtempSync(join(root, "store-")), options);
    const history = new HistoryBuilder();
    await store.write(putAll(history).memtable());
    assert.equal(writeBack.priority, "equal");

    const revision = putAll(history, 1).revision as Revision;
    await store.write(history.compactTo(revision).memtable());
    assert.equal(writeBack.priority, "low");

    const resumed = Promise.withResolvers<void>();
    const paused = Promise.withResolvers<void>();
    const pause = () => {
      paused.resolve();
      return resumed.promise;
    };
    const compaction = store.compact(revision, undefined, { batchRows: 100, pause });
    await paused.promise;
    await store.write(putAll(history, 1500).memtable());
    assert.equal(writeBack.priority, "high");

    resumed.resolve();
    await compaction;
    await store.write(history.put("small").memtable());
    assert.equal(writeBack.priority, "low");
    await store.close();
  });

  it("can be stopped in the middle of a checkpoint, which still completes", async () => {
    const dir = mkdtempSync(join(root, "store-"));
    const suspensions = new SharedArrayBuffer(4);
    let databaseChunks = 0;
    const syncFileRange: SyncFileRange = (fd, _offset, _bytes, flags) => {
      const isDatabase = fstatSync(fd).ino === statSync(join(dir, fileName)).ino;
      if (flags === 0 || !isDatabase) return 0;

      databaseChunks++;
      suspendWriteBack(suspensions);
      return 0;
    };
    const store = await openLocally(dir, {
      sync: true,
      writeBack: new WriteBack(syncFileRange, suspensions),
    });
    await writeAndCheckpoint(store);

    assert.equal(databaseChunks, 1);
    assert.equal(statSync(`${store.file}-wal`).size, 0);
    await store.close();
    await assertComplete(dir);
  });

  it("resumes once every suspension has ended", () => {
    const suspensions = new SharedArrayBuffer(4);
    let chunks = 0;
    const syncFileRange: SyncFileRange = (_fd, _offset, _bytes, flags) => {
      if (flags !== 0) chunks++;
      return 0;
    };
    const writeBack = new WriteBack(syncFileRange, suspensions, new InstantPacer());

    for (const resume of [suspendWriteBack(suspensions), suspendWriteBack(suspensions)]) {
      writeBack.write(0, new DirtyPages().add(0, 33 * pageBytes));
      assert.equal(chunks, 0);
      resume();
    }
    writeBack.write(0, new DirtyPages().add(0, 33 * pageBytes));
    assert.equal(chunks, 2);
  });

  it("only commits if it can open none of the files", async () => {
    const file = join(root, "missing", fileName);
    const wal = new WalWriteBack(await sqliteDriver(), file, pageBytes, new WriteBack(() => 0));
    wal.writeFrames();
    assert.equal(wal.needsPacing, false);

    const called: string[] = [];
    const step = (name: string) => () => void called.push(name);
    wal.copyPages({ commit: step("commit"), copy: step("copy"), syncDatabase: step("sync") });
    assert.deepEqual(called, ["commit"]);
  });

  it("works where the system call is forbidden", async () => {
    const dir = mkdtempSync(join(root, "store-"));
    const store = await openLocally(dir, { sync: true, writeBack: new WriteBack(() => -1) });
    await writeAndCheckpoint(store);
    await store.close();
    await assertComplete(dir);
  });

  it("works with the C library, where the runtime can call it", async () => {
    const writeBack = await loadWriteBack();
    assert.equal(writeBack !== undefined, "bun" in process.versions || "deno" in process.versions);

    const dir = mkdtempSync(join(root, "store-"));
    const store = await openLocally(dir, { sync: true, writeBack });
    await writeAndCheckpoint(store);
    await store.close();
    await assertComplete(dir);
  });
});
