import assert from "node:assert/strict";
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { eventually } from "../../../lib/testing/eventually.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import type { SqliteDriver } from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import { HistoryBuilder } from "../testing/history-builder.ts";
import { openLocally } from "../testing/local-client.ts";
import { holdInAnotherProcess, queryInAnotherProcess, withoutExclusiveLock } from "../testing/sharing.ts";
import { checkOnce, checkStore } from "./check/check.ts";
import { originOf } from "./check/leftover-wal.ts";
import { openReader } from "./format/connection.ts";
import { fileName } from "./format/schema.ts";
import { openSqliteBackend } from "./sqlite-backend.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-lock-"));
after(() => rmSync(root, { recursive: true, force: true }));

const newDir = () => mkdtempSync(join(root, "store-"));
const options = { skip: process.platform !== "linux" && "needs /proc", timeout: 120_000 };

/** The type of this process's lock on `file`, as the kernel reports it: "READ" or "WRITE". */
function lockOn(file: string): string | undefined {
  const pattern = new RegExp(
    `POSIX +ADVISORY +(\\w+) \\d+ \\w+:\\w+:${statSync(file, { bigint: true }).ino} `,
  );

  // Unlike /proc/locks, these files skip no line while other processes change their locks.
  for (const descriptor of readdirSync("/proc/self/fdinfo")) {
    try {
      const found = pattern.exec(readFileSync(`/proc/self/fdinfo/${descriptor}`, "utf8"));
      if (found) return found[1];
    } catch {
      // The descriptor has been closed since it was listed.
    }
  }
  return undefined;
}

/** How many bytes this process or this thread has read, also from the page cache. */
function bytesReadBy(reader: "self" | "thread-self"): number {
  return Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${reader}/io`, "utf8"))![1]);
}

function putMany(history: HistoryBuilder): HistoryBuilder {
  for (let at = 0; at < 500; at++) history.put(`key ${at}`, "v".repeat(at % 10 === 0 ? 10_000 : 1_000));
  return history;
}

/** Returns the files that a crash leaves, with one key that is only in the -wal file. */
async function crashedStore(): Promise<{ dir: string; file: string }> {
  const [store, dir] = [await openLocally(newDir()), newDir()];
  const file = join(dir, fileName);
  await store.write(new HistoryBuilder().put("key").memtable());
  for (const suffix of ["", "-wal"]) copyFileSync(store.file + suffix, file + suffix);
  await store.close();
  return { dir, file };
}

const contentsOf = (dir: string) =>
  readdirSync(dir).map((name) => [name, readFileSync(join(dir, name), "hex")]);

describe("the lock on the database", options, () => {
  for (const isBulkLoad of [false, true]) {
    it(`outlasts every operation${isBulkLoad ? " after a bulk load" : ""}`, async (t) => {
      const store = await openSqliteBackend({ dir: newDir(), isBulkLoad });
      t.after(() => store.close());
      const history = putMany(new HistoryBuilder());
      await store.write({ ...history.memtable(), isImport: isBulkLoad });

      const operations = {
        sync: () => store.sync(),
        write: () => store.write(putMany(history).compactTo(900).memtable()),
        compact: () => store.compact(900 as Revision),
        defragment: () => store.defragment(true),
        dropCaches: () => store.dropCaches(),
        releaseMemory: () => store.releaseMemory(),
        check: async () => assert.deepEqual(await store.check(), { kind: "intact" }),
        probe: () => originOf(store.file),
        read: () => store.history({ revision: 0 as Revision, sub: 0 }, 1_000, 1e7),
      };
      for (const [name, run] of Object.entries(operations)) {
        await run();
        assert.equal(lockOn(store.file), "WRITE", `after ${name}`);
      }
      assert.match(queryInAnotherProcess(store.file), /database is locked/);
      assert.ok(!existsSync(`${store.file}-shm`));
    });

    it(`is shared where it cannot be exclusive${isBulkLoad ? ", after a bulk load" : ""}`, async (t) => {
      const store = await openLocally(newDir(), { isBulkLoad, sync: true }, withoutExclusiveLock);
      t.after(() => store.close());
      await store.write({ ...putMany(new HistoryBuilder()).memtable(), isImport: isBulkLoad });
      await store.sync();

      assert.equal(queryInAnotherProcess(store.file), "read");
      assert.equal(lockOn(store.file), "READ");
      assert.ok(existsSync(`${store.file}-wal`));
    });
  }

  it("outlasts the loading of the page cache, which does not block the event loop", async (t) => {
    // The values are too small for the value file, and the close moves them out of the -wal file.
    const history = new HistoryBuilder();
    for (let at = 0; at < 2_000; at++) history.put(`key ${at}`, "v".repeat(1_000));
    const dir = newDir();
    const filled = await openSqliteBackend({ dir });
    await filled.write(history.memtable());
    await filled.close();

    const clock = new FakeClock();
    let diskReads = 0;
    const store = await openSqliteBackend({ dir, clock, diskReads: () => diskReads, warmBytesMax: 1e9 });
    t.after(() => store.close());

    // From now on, each read seems to wait 200 ms for the disk.
    clock.monotonicMs = () => 200 * diskReads++;
    const { size } = statSync(store.file);
    const bytesOfOtherThreads = () => bytesReadBy("self") - bytesReadBy("thread-self");
    const endBytes = bytesOfOtherThreads() + size / 2;
    store.history({ revision: 0 as Revision, sub: 0 }, 1, 1e7);
    await eventually("another thread loads the database", () => bytesOfOtherThreads() >= endBytes);
    assert.equal(lockOn(store.file), "WRITE");
  });

  for (const isEmpty of [false, true]) {
    it(`is held after the recovery of ${isEmpty ? "an empty database" : "a copy"}`, async (t) => {
      const { dir, file } = await crashedStore();
      if (isEmpty) {
        // A start moves such a -wal file aside first. No other caller may destroy it.
        writeFileSync(file, "");
        const before = contentsOf(dir);
        await assert.rejects(openSqliteBackend({ dir }), /the file is empty/);
        assert.deepEqual(contentsOf(dir), before);
        rmSync(`${file}-wal`);
      }
      const store = await openSqliteBackend({ dir });
      t.after(() => store.close());
      assert.equal(lockOn(file), "WRITE");
    });
  }
});

describe("a reader changes no file", options, () => {
  it("if it cannot recover any frame, as after one bad read", async () => {
    const { dir, file } = await crashedStore();
    writeFileSync(`${file}-wal`, readFileSync(`${file}-wal`).fill(0, 0, 4));
    const before = contentsOf(dir);
    await checkStore(dir);
    assert.deepEqual(contentsOf(dir), before);
  });

  for (const failing of ["open", "read"]) {
    it(`if it fails to ${failing}, as without a free descriptor`, async () => {
      const driver = await sqliteDriver();
      let hasFailed = false;
      const failOnce = (step: string) => {
        if (step !== failing || hasFailed) return;
        hasFailed = true;
        throw new Error("no descriptor");
      };
      const open: SqliteDriver["open"] = (file, options) => {
        if (!options.readOnly) return driver.open(file, options);

        failOnce("open");
        const db = driver.open(file, options);
        const prepare: typeof db.prepare = (sql) => {
          if (sql.includes("schema_version")) failOnce("read");
          return db.prepare(sql);
        };
        return { ...db, prepare };
      };

      const { dir, file } = await crashedStore();
      const before = contentsOf(dir);
      assert.throws(() => openReader({ ...driver, open }, file, 0), /no descriptor/);
      assert.deepEqual(contentsOf(dir), before);
    });
  }
});

it("another process's lock is no finding about the database", options, async (t) => {
  const { dir, file } = await crashedStore();
  const viewer = await holdInAnotherProcess(file);
  t.after(() => viewer.kill());
  await assert.rejects(checkOnce(dir), { name: "BackendIoError", message: /database is locked/ });
});
