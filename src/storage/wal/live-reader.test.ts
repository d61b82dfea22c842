import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EntriesGoneError } from "../../codec/entry-record.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { LiveReader } from "./live-reader.ts";
import { EntryCollector } from "./testing/entry-collector.ts";
import {
  entries,
  formatEntries,
  hardState,
  logDir,
  SmallLog,
  smallSegments,
  snapshotAt,
} from "./testing/small-log.ts";

const to = (index: number, term = 1) => ({ index: index as RaftIndex, term: term as Term });

async function logOf(options = {}): Promise<{ log: SmallLog; open: (after: number) => Promise<LiveReader> }> {
  const log = new SmallLog();
  await log.open(0, options);
  const { disk, clock } = log;
  return { log, open: (after) => LiveReader.open({ disk, clock, dir: logDir }, after as RaftIndex) };
}

describe("EntryCursor", () => {
  it("reads the entries that follow a snapshot, given its term", async () => {
    const { log } = await logOf();
    await log.save({ entries: [], snapshot: snapshotAt(10, 2) });
    await log.save({ entries: entries(11, 15, 3), hardState: hardState(3, 0n, 15) });
    const cursor = log.wal.openCursor!();
    await assert.rejects(cursor.read(10 as RaftIndex, to(15, 3), 1e6), EntriesGoneError);
    const read = await cursor.read(10 as RaftIndex, to(15, 3), 1e6, 2 as Term);
    assert.deepEqual(read, { prevTerm: 2, entries: entries(11, 15, 3) });
  });

  it("reads sequentially, repeatedly and backwards across segments, with the preceding term", async () => {
    const { log } = await logOf(smallSegments);
    const termOf = (index: number) => Math.ceil(index / 20);
    for (let index = 1; index <= 60; index++)
      await log.save({ entries: entries(index, index, termOf(index), 500) });
    await log.save({ entries: [], hardState: hardState(3, 0n, 60) });
    const cursor = log.wal.openCursor!();
    const read = async (after: number) => {
      const { prevTerm, entries: found } = await cursor.read(after as RaftIndex, to(58, 3), 1200);
      assert.equal(prevTerm, termOf(after));
      assert.ok(found.length === 1 || found.length === 2, formatEntries(found));
      for (const [i, entry] of found.entries()) {
        assert.deepEqual(entry, entries(after + 1 + i, after + 1 + i, termOf(after + 1 + i), 500)[0]);
      }
      return found.at(-1)!.index;
    };
    let after = 0;
    while (after < 58) after = await read(after);
    assert.equal(after, 58);
    for (const again of [20, 20, 3, 41]) await read(again);
    log.wal.release(
      50 as RaftIndex,
      1,
      { after: 30 as RaftIndex, bytesMax: 1e9 },
      { after: 45 as RaftIndex, bytesMax: 1e9 },
    );
    await log.save({ entries: entries(61, 61, 3) });
    await read(31);
    await assert.rejects(read(3), EntriesGoneError);
  });
});

describe("LiveReader", () => {
  it("resumes at its position and returns no entry twice", async () => {
    const { log, open } = await logOf();
    await log.save({ entries: entries(1, 5) });
    const reader = await open(2);
    const got = new EntryCollector();
    await reader.read(to(4), got.onRun);
    assert.equal(got.text, "3@1 4@1");
    await reader.read(to(4), got.onRun);
    await log.save({ entries: entries(6, 7) });
    await reader.read(to(7), got.onRun);
    assert.equal(got.text, "3@1 4@1 5@1 6@1 7@1");
  });

  it("omits overwritten entries", async () => {
    const { log, open } = await logOf();
    await log.save({ entries: entries(1, 6, 1) });
    const reader = await open(0);
    const got = new EntryCollector();
    await reader.read(to(2), got.onRun);
    await log.save({ entries: entries(4, 5, 2) });
    await reader.read(to(4, 2), got.onRun);
    assert.equal(got.text, "1@1 2@1 3@1 4@2");
  });

  it("reads across segments and stops at the byte limit", async () => {
    const { log, open } = await logOf(smallSegments);
    const reader = await open(0);
    const got = new EntryCollector();
    for (let index = 1; index <= 60; index++) await log.save({ entries: entries(index, index, 1, 500) });
    assert.ok(log.files().length > 5);
    await reader.read(to(60), got.onRun, 5_000);
    assert.ok(got.entries.length >= 10 && got.entries.length < 20, got.text);
    await reader.read(to(60), got.onRun);
    assert.equal(got.text, formatEntries(entries(1, 60)));
  });

  it("throws EntriesGoneError for entries that were released or replaced by a snapshot", async () => {
    const { log, open } = await logOf(smallSegments);
    const early = await open(0);
    for (let index = 1; index <= 60; index++) await log.save({ entries: entries(index, index, 1, 500) });
    log.wal.release(50 as RaftIndex, 1);
    await log.save({ entries: entries(61, 61) });
    await assert.rejects(
      early.read(to(61), () => {}),
      EntriesGoneError,
    );
    await assert.rejects(open(0), EntriesGoneError);
    const late = await open(61);
    await log.save({
      snapshot: snapshotAt(100, 2),
      hardState: hardState(2, 0n, 100),
      entries: entries(101, 102, 2),
    });
    await assert.rejects(
      late.read(to(102, 2), () => {}),
      EntriesGoneError,
    );
    const got = new EntryCollector();
    await (await open(100)).read(to(102, 2), got.onRun);
    assert.equal(got.text, "101@2 102@2");
  });

  it("rejects a corrupt frame", async () => {
    const { log, open } = await logOf();
    await log.save({ entries: entries(1, 3, 1, 100) });
    const reader = await open(0);
    const [path] = log.disk.paths();
    const bytes = log.disk.contentOf(path!).slice();
    bytes[400]! ^= 1;
    log.disk.put(path!, bytes);
    await assert.rejects(
      reader.read(to(3), () => {}),
      {
        name: "WalCorruptError",
        message: /frame checksum mismatch before the applied entries after 0/,
      },
    );
  });
});
