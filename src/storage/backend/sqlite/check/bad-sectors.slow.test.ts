/** What the check makes of reads that fail with EIO. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { systemClock } from "../../../../lib/runtime/system-clock.ts";
import { HistoryBuilder } from "../../testing/history-builder.ts";
import { editStore } from "../../testing/small-store.ts";
import { fileName } from "../format/schema.ts";
import { openSqliteBackend } from "../sqlite-backend.ts";
import { checkStore } from "./check.ts";
import { DatabaseFiles } from "./pages/database-pages.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-sectors-"));
after(() => rmSync(root, { recursive: true, force: true }));

const pageBytes = 4096;
/** The first byte of a leaf of a table with rowids. */
const tableLeaf = 13;
const lostRow = "DELETE FROM cur WHERE key = CAST('key 1999' AS BLOB)";

/** Also returns the leaves of `log` that have the first half of the keys. */
async function createStore(...faults: readonly string[]) {
  const dir = mkdtempSync(join(root, "store-"));
  const history = new HistoryBuilder();
  for (let key = 0; key < 2000; key++)
    history.put(`key ${key}`, (key < 1000 ? "early" : "later").repeat(100));

  const store = await openSqliteBackend({ dir, sync: false });
  await store.write(history.memtable());
  await store.close();
  await editStore(dir, ...faults);

  const bytes = readFileSync(join(dir, fileName));
  const leaves: number[] = [];
  for (let at = 0; at < bytes.length; at += pageBytes) {
    const page = bytes.subarray(at, at + pageBytes);
    if (page[0] === tableLeaf && page.includes("early")) leaves.push(at / pageBytes + 1);
  }
  return { dir, leaves };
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
    try {
      if (!passesBetweenAttempts) access(0, Number.POSITIVE_INFINITY, sweepFailureMs);
    } finally {
      failedBeforeAttempt = failedReads;
    }
    return readHandle.apply(this, args);
  };

  try {
    const { result, problems } = await checkStore(dir);
    return { kind: result.kind, problems, elapsedMs, failedReads };
  } finally {
    Object.assign(files, { read, probe });
    handles.read = readHandle;
    systemClock.monotonicMs = monotonicMs;
  }
}

describe("a sector that fails with EIO", { timeout: 120_000 }, () => {
  it("is an unreadable page after 10 seconds", async () => {
    const { dir, leaves } = await createStore();
    const { kind, problems, elapsedMs } = await checkWith(dir, { fails: (page) => page === leaves[5] });

    assert.equal(kind, "unreadable");
    assert.match(problems[0]!, new RegExp(`the disk cannot read page ${leaves[5]}\\b`));
    assert.ok(elapsedMs >= 10_000);
  });

  it("hides no stale page", async () => {
    const { dir, leaves } = await createStore(lostRow);
    const { kind } = await checkWith(dir, { fails: (page) => page === leaves[5] });
    assert.equal(kind, "inconsistent");
  });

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

  it("ends the check after a minute if there are many, and each read takes long to fail", async () => {
    const { dir, leaves } = await createStore();
    const { kind, elapsedMs } = await checkWith(dir, {
      fails: (page) => leaves.includes(page),
      failureMs: 1000,
      probeMs: 2000,
    });

    assert.equal(kind, "not run");
    assert.ok(elapsedMs < 70_000, `${elapsedMs} ms`);
  });
});
