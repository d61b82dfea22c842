import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { openWal, walExists } from "./open.ts";
import {
  assertCorrupt,
  entries,
  entry,
  formatEntries,
  hardState,
  logDir,
  logMetadata,
  longLog,
  SmallLog,
  smallSegments,
  snapshotAt,
} from "./testing/small-log.ts";

describe("openWal", () => {
  it("creates a WAL if none exists", async () => {
    const log = new SmallLog();
    assert.equal(await walExists(logDir, log.disk), false);
    const contents = await log.open();
    assert.deepEqual(contents, {
      metadata: logMetadata,
      hardState: undefined,
      snapshot: undefined,
      entries: [],
      lastIndex: 0,
      lastTerm: 0,
      created: true,
    });
    assert.deepEqual(log.files(), ["0000000000000000-0000000000000001.wal"]);
    assert.equal(await walExists(logDir, log.disk), true);
    assert.equal((await log.reopen()).created, false);
  });

  it("creates a WAL that continues after a restored store's index", async () => {
    const log = new SmallLog();
    const contents = await log.open(500);
    assert.equal(contents.lastIndex, 500);
    await log.save({ snapshot: snapshotAt(500, 4), hardState: hardState(4, 0n, 500) });
    await log.save({ entries: entries(501, 503, 5) });
    const found = await log.reopen(500);
    assert.equal(formatEntries(found.entries), "501@5 502@5 503@5");
    assert.deepEqual(found.snapshot, snapshotAt(500, 4));
    assert.deepEqual(log.files(), ["0000000000000000-00000000000001f5.wal"]);
  });

  it("keeps the segments before a gap while the store is older than those after it", async () => {
    const log = await longLog(40);
    await log.save({ snapshot: snapshotAt(40, 1) });
    const [first, second] = log.files();
    await log.disk.remove(`${logDir}/${second}`);

    await log.reopen(2);
    assert.ok(log.files().includes(first!));
    await log.reopen(40);
    assert.ok(!log.files().includes(first!));
  });

  it("returns the saved state", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: entries(1, 3), hardState: hardState(1, 9n, 0) });
    await log.save({
      entries: entries(4, 5, 2),
      hardState: hardState(2, 2n ** 64n - 1n, 3),
      snapshot: snapshotAt(2, 1),
    });
    const contents = await log.reopen();
    assert.deepEqual(contents.entries, [...entries(1, 3), ...entries(4, 5, 2)]);
    assert.deepEqual(contents.hardState, hardState(2, 2n ** 64n - 1n, 3));
    assert.deepEqual(contents.snapshot, snapshotAt(2, 1));
    assert.equal(contents.lastIndex, 5);
    assert.equal(contents.lastTerm, 2);
    assert.deepEqual(contents.metadata, logMetadata);
    assert.deepEqual(log.warnings, []);
  });

  it("returns only the entries after the requested index", async () => {
    const log = await longLog(30);
    for (let from = 0; from <= 30; from++) {
      const contents = await log.reopen(from, smallSegments);
      assert.deepEqual(
        contents.entries.map((item) => item.index),
        entries(from + 1, 30).map((item) => item.index),
      );
      assert.equal(contents.lastIndex, 30);
      assert.equal(contents.lastTerm, 1);
      assert.deepEqual(contents.hardState, hardState(1, 2n, 30));
    }
  });

  it("does not overwrite entry data by reusing read buffers", async () => {
    const log = new SmallLog();
    await log.open();
    const all = entries(1, 6000, 1, 300);
    for (let first = 0; first < all.length; first += 40)
      await log.save({ entries: all.slice(first, first + 40) });
    const contents = await log.reopen(3000);
    assert.deepEqual(contents.entries, all.slice(3000));
  });

  it("lets entries of a later term overwrite the log from their index", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: entries(1, 10) });
    await log.save({ entries: entries(6, 7, 3) });
    assert.equal(formatEntries((await log.reopen()).entries), "1@1 2@1 3@1 4@1 5@1 6@3 7@3");
    await log.save({ entries: [entry(8, 3)] });
    await log.save({ entries: [entry(2, 4)] });
    assert.equal(formatEntries((await log.reopen()).entries), "1@1 2@4");
    // Read from an index next to the overwritten range.
    assert.equal(formatEntries((await log.reopen(1)).entries), "2@4");
  });

  it("replaces the log with a snapshot that is past its end or conflicts with an entry", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: entries(1, 10) });
    await log.save({ snapshot: snapshotAt(5, 1) });
    assert.equal((await log.reopen()).entries.length, 10);
    await log.save({ snapshot: snapshotAt(7, 2), entries: entries(8, 9, 2) });
    let contents = await log.reopen();
    assert.equal(formatEntries(contents.entries), "8@2 9@2");
    assert.deepEqual(contents.snapshot, snapshotAt(7, 2));
    await log.save({ snapshot: snapshotAt(50, 3) });
    contents = await log.reopen();
    assert.equal(contents.entries.length, 0);
    assert.equal(contents.lastIndex, 50);
    assert.equal(contents.lastTerm, 3);
    await log.save({ entries: [entry(51, 3)] });
    assert.equal(formatEntries((await log.reopen(20)).entries), "51@3");
  });

  it("repeats the state in each segment, so that older segments can be removed", async () => {
    const log = await longLog(40);
    await log.save({ snapshot: snapshotAt(20, 1) });
    for (let index = 41; index <= 60; index++) await log.save({ entries: [entry(index, 1, 500)] });
    const before = log.files().length;
    log.wal.release(55 as never, 1);
    await log.close();
    assert.ok(log.files().length < before - 3);
    const contents = await log.open(55, smallSegments);
    assert.equal(formatEntries(contents.entries), "56@1 57@1 58@1 59@1 60@1");
    assert.deepEqual(contents.hardState, hardState(1, 2n, 40));
    assert.deepEqual(contents.snapshot, snapshotAt(20, 1));
    await assertCorrupt(log.reopen(3, smallSegments), /entries 4 to \d+ are missing/);
  });

  it("retains maxWals segments", async () => {
    const log = await longLog(60);
    const all = log.files();
    log.wal.release(60 as never, 5);
    await log.close();
    assert.deepEqual(log.files(), all.slice(-5));
  });

  it("reports its size on disk", async () => {
    const log = await longLog(30);
    const onDisk = () => log.disk.paths().reduce((sum, path) => sum + log.disk.contentOf(path).length, 0);
    assert.equal(log.wal.sizeBytes, onDisk());
    await log.reopen(0, smallSegments);
    assert.equal(log.wal.sizeBytes, onDisk());
    log.wal.release(30 as never, 2);
    const { sizeBytes } = log.wal;
    await log.close();
    assert.equal(sizeBytes, onDisk());
  });
});

describe("openWal on a failing disk", () => {
  it("reports the operation, the file and the cause", async () => {
    const faults: [string, string, RegExp][] = [
      ["makeDir", "EROFS", /cannot create directory \/d\/log: read-only file system \(EROFS\)/],
      ["open", "EACCES", /cannot create .*tmp: permission denied \(EACCES\)/],
      ["write", "ENOSPC", /cannot write .*tmp: no space left on device \(ENOSPC\)/],
      ["sync", "ENOSPC", /cannot sync .*tmp: no space left on device \(ENOSPC\)/],
      ["rename", "EIO", /cannot rename .*tmp: input\/output error \(EIO\)/],
      ["syncDir", "EIO", /cannot sync the directory of .*wal: input\/output error \(EIO\)/],
      ["list", "EMFILE", /cannot read directory .*: too many open files \(EMFILE\)/],
    ];
    for (const [kind, code, message] of faults) {
      const disk = new FaultDisk();
      disk.hook = (operation) => (operation.kind === kind ? { code } : undefined);
      await assert.rejects(openWal({ dir: logDir, metadata: logMetadata, disk }, 0 as never), {
        name: "WalIoError",
        code,
        message,
      });
    }
  });
});
