/** What the check makes of reads that fail with EIO. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import type { OpenOptions } from "../../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../../runtime/sqlite/sqlite-driver.ts";
import { systemClock } from "../../../../runtime/system-clock.ts";
import { BackendCorruptError } from "../../errors.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { editStore } from "../../testing/small-store.ts";
import { KeyTable } from "../format/key-tables.ts";
import { fileName } from "../format/schema.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { checkFiles, checkStore } from "./check.ts";
import { BadSectors } from "./pages/bad-sectors.ts";
import { DatabaseFiles } from "./pages/database-pages.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-sectors-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pageBytes = 4096;
/** The first byte of a leaf of a table with rowids. */
const tableLeaf = 13;
const indexLeaf = 10;
const lostRow = "DELETE FROM cur WHERE key = CAST('key 1999' AS BLOB)";

/** Also returns the leaves of `log` with the first half of the keys, and that of `cur` with "key 1500". */
const createStore = (...faults: readonly string[]) => createStoreFrom(new HistoryBuilder(), faults);

async function createStoreFrom(history: HistoryBuilder, faults: readonly string[]) {
  const dir = mkdtempSync(join(root, "store-"));
  for (let key = 0; key < 2000; key++)
    history.put(`key ${key}`, (key < 1000 ? "early" : "later").repeat(100));

  const store = await openSqliteBackend({ dir, sync: false });
  await store.write(history.memtable());
  await store.close();
  await editStore(dir, ...faults);

  const bytes = readFileSync(join(dir, fileName));
  const leaves: number[] = [];
  let curLeaf = 0;
  for (let at = 0; at < bytes.length; at += pageBytes) {
    const page = bytes.subarray(at, at + pageBytes);
    if (page[0] === tableLeaf && page.includes("early")) leaves.push(at / pageBytes + 1);
    if (page[0] === indexLeaf && page.includes("key 1500")) curLeaf = at / pageBytes + 1;
  }
  return { dir, leaves, curLeaf };
}

/** Gives `leased`, `milestone` and `stem` some rows. */
function variedHistory(): HistoryBuilder {
  const history = new HistoryBuilder().put("long".repeat(1000), "value");
  for (let version = 0; version < 300; version++) history.put("busy", "value", 7n);
  return history;
}

/** How long a read between two attempts takes to fail. With less, the wait would take real time. */
const sweepFailureMs = 10_000;

const ioError = () => Object.assign(new Error("EIO: i/o error, read"), { code: "EIO", syscall: "read" });

interface Faults {
  /** Whether a read of `page` fails, this long after the first read that has failed. */
  readonly fails: (page: number, elapsedMs: number) => boolean;
  /** How long the disk takes to fail a read of the check. */
  readonly failureMs?: number;
  /** How long a probe waits behind the kernel's read-ahead, which fails too. */
  readonly probeMs?: number;
  /** The reads between two attempts succeed. */
  readonly passesBetweenAttempts?: boolean;
  /** After a failed read, so does every one that bypasses the page cache, until the next attempt. */
  readonly failsProbeAfterError?: boolean;
}

/**
 * Checks a store on a failing disk. SQLite's own reads do not fail. Only faults take time.
 */
async function checkWith(dir: string, faults: Faults) {
  const { fails, failureMs = 0, probeMs = 0, passesBetweenAttempts, failsProbeAfterError } = faults;
  const file = join(dir, fileName);
  const pages = Array.from({ length: readFileSync(file).length / pageBytes }, (_, at) => at + 1);
  const handle = await open(file);
  const handles = Object.getPrototypeOf(handle) as { read(...args: unknown[]): Promise<unknown> };
  await handle.close();

  const files = DatabaseFiles.prototype;
  const { read, probe } = files;
  const readHandle = handles.read;
  const { monotonicMs } = systemClock;
  let elapsedMs = 0;
  let failedReads = 0;
  let failedBeforeAttempt = 0;

  const access = (offset: number, bytes: number, durationMs: number) => {
    const wanted = pages.slice(offset / pageBytes, (offset + bytes) / pageBytes);
    if (!wanted.some((page) => fails(page, elapsedMs))) return;
    elapsedMs += durationMs;
    failedReads++;
    throw ioError();
  };

  systemClock.monotonicMs = () => elapsedMs;
  files.read = function (descriptor, into, offset) {
    access(offset, into.length, failureMs);
    return read.call(this, descriptor, into, offset);
  };
  files.probe = function () {
    elapsedMs += probeMs;
    if (failsProbeAfterError && failedReads > failedBeforeAttempt) throw ioError();
    access(0, pageBytes, failureMs);
    probe.call(this);
  };
  handles.read = async function (...args) {
    // The first failure starts the wait, and the second ends it.
    const isWaitOver = elapsedMs >= 2 * sweepFailureMs;
    try {
      if (!passesBetweenAttempts) access(0, Number.POSITIVE_INFINITY, isWaitOver ? 0 : sweepFailureMs);
    } finally {
      failedBeforeAttempt = failedReads;
    }
    return readHandle.apply(this, args);
  };

  try {
    const { result, problems } = await checkStore(dir);
    return { kind: result.kind, result, problems, elapsedMs, failedReads };
  } finally {
    Object.assign(files, { read, probe });
    handles.read = readHandle;
    systemClock.monotonicMs = monotonicMs;
  }
}

describe("a sector that fails with EIO", { timeout: 120_000 }, () => {
  it("is an unreadable page after 10 seconds", async () => {
    const { dir, leaves } = await createStore();
    const { result, problems, elapsedMs } = await checkWith(dir, { fails: (page) => page === leaves[5] });

    assert.ok(result.kind === "unreadable" && result.hasBadSectors);
    assert.match(problems[0]!, new RegExp(`the disk cannot read page ${leaves[5]}\\b`));
    assert.ok(elapsedMs >= 10_000);
  });

  it("hides no stale page", async () => {
    const { dir, leaves } = await createStore(lostRow);
    const { kind } = await checkWith(dir, { fails: (page) => page === leaves[5] });
    assert.equal(kind, "inconsistent");
  });

  it("hides no stale page that only the first attempt reaches", async () => {
    const earlier = await createStoreFrom(new HistoryBuilder().put("stale"), []);
    const { dir, leaves, curLeaf } = await createStoreFrom(new HistoryBuilder().put("stale").put("stale"), [
      `ATTACH '${join(earlier.dir, fileName)}' AS earlier`,
      "REPLACE INTO cur SELECT * FROM earlier.cur WHERE key = CAST('stale' AS BLOB)",
    ]);
    const { kind } = await checkWith(dir, {
      fails: (page, elapsedMs) => page === leaves.at(-1) || (elapsedMs > 0 && page === curLeaf),
    });
    assert.equal(kind, "inconsistent");
  });

  it("leaves the check on if each attempt fails on other pages around it", async () => {
    const { dir, leaves } = await createStore();
    const fails = (page: number, elapsedMs: number) =>
      page === leaves[5] || page === leaves[6 + Math.floor(elapsedMs / sweepFailureMs)];
    assert.equal((await checkWith(dir, { fails })).kind, "unreadable");
  });

  it("is not read again for each key of its leaf of the index, and hides no other key", async (t) => {
    const { dir, curLeaf } = await createStore(lostRow);
    const get = t.mock.method(KeyTable.prototype, "get");
    const { kind } = await checkWith(dir, { fails: (page) => page === curLeaf });

    const keys = get.mock.calls.map((call) => Buffer.from(call.arguments[0]).toString());
    assert.equal(kind, "inconsistent");
    assert.ok(keys.includes("key 1999"));
    assert.ok(!keys.includes("key 1500"));
  });

  for (const [table, badTable] of [
    ["cur", "milestone"],
    ["milestone", "cur"],
    ["stem", "leased"],
  ] as const) {
    it(`causes no contradiction if SQLite cannot read the intact ${table} beside it`, async (t) => {
      const { dir } = await createStoreFrom(variedHistory(), []);
      const file = join(dir, fileName);
      const get = t.mock.fn(() => {
        throw new BackendCorruptError(file, table, "a read has failed");
      });
      const driver = await sqliteDriver();
      const badSectors = new BadSectors(systemClock);
      const openFailing = (path: string, options: OpenOptions) => {
        const db = driver.open(path, options);
        const rootOf = db.prepare<{ rootpage: number }>("SELECT rootpage FROM sqlite_schema WHERE name = ?");
        badSectors.add(rootOf.get(badTable)!.rootpage);

        const prepareIntact = db.prepare.bind(db);
        const prepare = (sql: string) =>
          sql.includes(`FROM ${table} WHERE key = +?`) ? { get } : prepareIntact(sql);
        return Object.assign(db, { prepare });
      };

      const files = new DatabaseFiles(file, badSectors);
      t.after(() => files.close());
      const { result } = checkFiles({ ...driver, open: openFailing }, files, {});

      assert.ok(get.mock.callCount() > 0);
      assert.equal(result.kind, "unreadable");
    });
  }

  it("is no finding if it recovers within 10 seconds", async () => {
    const { dir, leaves } = await createStore();
    const { kind } = await checkWith(dir, {
      fails: (page, elapsedMs) => page === leaves[5] && elapsedMs < 8000,
    });
    assert.equal(kind, "intact");
  });

  it("is no finding if only the check's own reads fail, and they are less than 10 seconds apart", async () => {
    const { dir, leaves } = await createStore();
    const { kind } = await checkWith(dir, {
      fails: (page) => page === leaves[5],
      passesBetweenAttempts: true,
    });
    assert.equal(kind, "not run");
  });

  it("is no finding, and ends the attempt, while the disk can read nothing else", async () => {
    const { dir, leaves } = await createStore();
    let isGone = false;
    const fails = (page: number) => {
      isGone ||= page === leaves[5];
      return isGone;
    };
    const { kind, failedReads } = await checkWith(dir, { fails });

    assert.equal(kind, "not run");
    assert.ok(failedReads < 20, `${failedReads} failed reads`);
  });

  it("is not blamed on pages if the disk fails while SQLite reads", async () => {
    // The header is not read beside a -wal file, and a wrong schema stands for SQLite's failed read.
    const { dir } = await createStore("DROP TABLE milestone");
    writeFileSync(join(dir, `${fileName}-wal`), "no frames");
    assert.equal((await checkWith(dir, { fails: () => false })).kind, "unreadable");

    writeFileSync(join(dir, `${fileName}-wal`), "no frames");
    assert.equal((await checkWith(dir, { fails: () => true })).kind, "not run");
  });

  it("is no finding if the page cache still has the pages that are read first", async () => {
    const { dir, leaves } = await createStore();
    const { kind } = await checkWith(dir, {
      fails: (page) => leaves.includes(page),
      failsProbeAfterError: true,
    });
    assert.equal(kind, "not run");
  });

  it("shares one wait with all others, and is read twice", async () => {
    const { dir, leaves } = await createStore(lostRow);
    const { kind, elapsedMs, failedReads } = await checkWith(dir, { fails: (page) => leaves.includes(page) });

    assert.equal(kind, "inconsistent");
    assert.ok(leaves.length > 100);
    assert.ok(elapsedMs <= 3 * sweepFailureMs, `${elapsedMs} ms`);
    assert.ok(failedReads < 2 * leaves.length + 30, `${failedReads} failed reads of ${leaves.length} pages`);
  });

  it("ends the check after 10 more seconds if there are many, and each read takes long to fail", async () => {
    const { dir, leaves } = await createStore();
    const { kind, elapsedMs } = await checkWith(dir, {
      fails: (page) => leaves.includes(page),
      failureMs: 1000,
      probeMs: 2000,
    });

    assert.equal(kind, "not run");
    assert.ok(elapsedMs < 20_000 + 2 * sweepFailureMs, `${elapsedMs} ms`);
  });
});
