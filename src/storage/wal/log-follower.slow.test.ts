import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EntriesGoneError } from "../../codec/entry-record.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { Prng } from "../../lib/testing/prng.ts";
import { randomSeed } from "../../lib/testing/random-seed.ts";
import { LogFollower } from "./log-follower.ts";
import { openWal } from "./open.ts";
import type { RecentOptions } from "./recent-entries.ts";
import { optionsFor, Recorder } from "./testing/crash-trial.ts";
import { EntryCollector } from "./testing/entry-collector.ts";
import { entries, formatEntries, SmallLog, snapshotAt } from "./testing/small-log.ts";

const to = (index: number, term = 1) => ({ index: index as RaftIndex, term: term as Term });
const smallTail = { bytesMax: 2000, chunkBytes: 1000 };

/** Creates a WAL and a follower that has read up to entry 3 from the files. */
async function createFollower(tail: RecentOptions = {}) {
  const log = new SmallLog();
  await log.open();
  await log.save({ entries: entries(1, 3) });
  const follower = await LogFollower.open(log.wal, 0 as RaftIndex, tail);
  const got = new EntryCollector();
  await follower.read(to(3), got.onRun);
  return { log, follower, got };
}

/** Makes all further reads of the files fail. */
function corruptFiles({ disk }: SmallLog): void {
  for (const path of disk.paths()) disk.put(path, new Uint8Array(10));
}

describe("LogFollower", () => {
  it("reads from memory once it has caught up", async () => {
    const { log, follower, got } = await createFollower();
    await log.save({ entries: entries(4, 9) });
    await log.save({ entries: entries(10, 12) });
    corruptFiles(log);
    await follower.read(to(5), got.onRun);
    assert.equal(got.text, formatEntries(entries(1, 5)));
    await follower.read(to(11), got.onRun);
    assert.equal(got.text, formatEntries(entries(1, 11)));
    assert.equal(follower.index, 11);
  });

  it("reads from memory what was written before its first read, also after the WAL was idle", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: entries(1, 3) });
    const follower = await LogFollower.open(log.wal, 3 as RaftIndex, {});
    log.wal.releaseMemory!();
    await log.save({ entries: entries(4, 9) });
    log.wal.releaseMemory!();
    corruptFiles(log);

    const got = new EntryCollector();
    await follower.read(to(9), got.onRun);
    assert.equal(got.text, formatEntries(entries(4, 9)));
  });

  it("falls back to the files when the memory limit is exceeded", async () => {
    const { log, follower, got } = await createFollower(smallTail);
    for (let index = 4; index <= 30; index++) await log.save({ entries: entries(index, index, 1, 300) });
    await follower.read(to(30), got.onRun);
    await log.save({ entries: entries(31, 31, 1, 5000) });
    corruptFiles(log);
    await follower.read(to(31), got.onRun);
    assert.deepEqual(got.entries.slice(-28), [...entries(4, 30, 1, 300), ...entries(31, 31, 1, 5000)]);
  });

  it("respects the memory limit with entries larger than a chunk", async () => {
    const { log, follower, got } = await createFollower(smallTail);
    for (let index = 4; index <= 8; index++) await log.save({ entries: entries(index, index, 1, 1500) });
    corruptFiles(log);
    await assert.rejects(follower.read(to(8), got.onRun));
  });

  it("omits entries replaced by other entries or by a leader's snapshot", async () => {
    const { log, follower, got } = await createFollower();
    await log.save({ entries: entries(4, 9, 1) });
    await log.save({ entries: entries(6, 7, 2) });
    await follower.read(to(7, 2), got.onRun);
    assert.equal(got.text, "1@1 2@1 3@1 4@1 5@1 6@2 7@2");
    await log.save({ entries: entries(8, 9, 2) });
    await log.save({ snapshot: snapshotAt(9, 3), entries: entries(10, 11, 3) });
    await assert.rejects(follower.read(to(11, 3), got.onRun), EntriesGoneError);
  });

  it("continues after the segments that it has read are removed", async () => {
    // One of these indexes is the last entry of a segment.
    for (let read = 14; read <= 24; read++) {
      const log = new SmallLog();
      await log.open(0, { segmentBytes: 4096 });
      const saveTo = async (last: number) => {
        for (let index = last - 19; index <= last; index++) {
          await log.save({ entries: entries(index, index, 1, 500) });
        }
      };
      await saveTo(20);
      await saveTo(40);
      const follower = await LogFollower.open(log.wal, 0 as RaftIndex, smallTail);
      const got = new EntryCollector();
      await follower.read(to(read), got.onRun);
      follower.releaseMemory();
      log.wal.release(read as RaftIndex, 1, { after: read as RaftIndex, bytesMax: 1e9 });
      await saveTo(60);
      await follower.read(to(60), got.onRun);
      assert.equal(got.text, formatEntries(entries(1, 60)), `read to ${read}`);
    }
  });

  it("does not return overwritten entries from memory after another follower has replaced it", async () => {
    const { log, follower, got } = await createFollower();
    await log.save({ entries: entries(4, 6, 1) });
    await LogFollower.open(log.wal, 3 as RaftIndex, {});
    await log.save({ entries: entries(5, 6, 2) });
    await follower.read(to(6, 2), got.onRun);
    assert.equal(got.text, "1@1 2@1 3@1 4@1 5@2 6@2");
  });

  it("reads from the files again after releasing its memory", async () => {
    const { log, follower, got } = await createFollower();
    await log.save({ entries: entries(4, 5) });
    follower.releaseMemory();
    await follower.read(to(5), got.onRun);
    assert.equal(got.text, formatEntries(entries(1, 5)));
  });
});

describe("readers of a randomly written WAL", () => {
  const seed = randomSeed();
  const trials = 25;

  for (const [source, isTail] of [
    ["files", false],
    ["memory and files", true],
  ] as const) {
    it(`return exactly the committed entries from ${source} (SEED=${seed})`, async () => {
      let entriesRead = 0;
      for (let trial = 0; trial < trials; trial++)
        entriesRead += await readWhileWriting(new Prng(seed, trial), isTail);
      assert.ok(entriesRead > trials * 20, `only ${entriesRead} entries were compared`);
    });
  }
});

/**
 * Interleaves reads with random batches and compares the results with the model. Returns the number of
 * entries read.
 */
async function readWhileWriting(random: Prng, isTail: boolean): Promise<number> {
  const tail = { bytesMax: random.pick([2000, 100_000]), chunkBytes: 1000 };
  const { wal } = await openWal(optionsFor(new FaultDisk(), random), 0 as RaftIndex);
  const recorder = new Recorder(wal);
  const open = (after: number) =>
    isTail ? LogFollower.open(wal, after as RaftIndex, tail) : wal.openReader!(after as RaftIndex);
  let reader = await open(0);

  /** Reads up to about the commit index. Returns the number of entries read. */
  const readCommitted = async (): Promise<number> => {
    const { base, entries: logged, hardState: known } = recorder.states[recorder.acked]!;
    const index = known.commit - random.below(2);
    const last = logged[index - base - 1];
    if (last === undefined || index <= reader.index) return 0;

    const got = new EntryCollector();
    const before = reader.index;
    try {
      await reader.read(last, got.onRun, random.chance(0.2) ? 1000 : undefined);
    } catch (error) {
      if (!(error instanceof EntriesGoneError)) throw error;
      assert.ok(
        base > before,
        `entries after ${before} were reported missing, but the log starts after ${base}`,
      );
      reader = await open(base);
    }

    const expected = logged.slice(Math.max(0, before - base)).slice(0, got.entries.length);
    if (before >= base) assert.deepEqual(got.entries, expected);
    return got.entries.length;
  };

  let entriesRead = 0;
  for (let batch = 0; batch < 120; batch++) {
    recorder.save(random);
    if (random.chance(0.6)) continue;
    if (random.chance(0.5)) await recorder.flush();
    entriesRead += await readCommitted();
  }
  await recorder.flush();
  await recorder.wal.close();
  return entriesRead;
}
