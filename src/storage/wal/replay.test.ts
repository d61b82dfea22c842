/** Tests for the log that a sequence of records with valid checksums describes. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { type CreateSegmentOptions, createSegment } from "./create-segment.ts";
import { emptyLogState } from "./log-state.ts";
import {
  assertCorrupt,
  entries,
  entry,
  formatEntries,
  logDir,
  logMetadata,
  SmallLog,
  snapshotAt,
} from "./testing/small-log.ts";

const after = (index: number, term: number) => ({
  ...emptyLogState(index as RaftIndex),
  lastTerm: term as Term,
});

/** Writes linked segments without the checks that `Wal.save` makes. */
async function logOf(...segments: Partial<CreateSegmentOptions>[]): Promise<SmallLog> {
  const log = new SmallLog();
  await log.disk.makeDir(logDir);
  const common = { disk: log.disk, dir: logDir, sync: true, metadata: logMetadata, salt: 1 };
  let link = { previousEnd: 0, previousChain: 0 };
  for (const [sequence, fields] of segments.entries()) {
    const created = await createSegment({ ...common, ...link, sequence, state: after(0, 0), ...fields });
    await created.file.close();
    link = { previousEnd: created.position, previousChain: created.chain };
  }
  return log;
}

describe("replaying a WAL", () => {
  it("takes the last term from a segment that has no entries", async () => {
    const log = await logOf({ state: after(5, 3) });
    const { lastIndex, lastTerm } = await log.open(5);
    assert.deepEqual([lastIndex, lastTerm], [5, 3]);
  });

  it("keeps the log at a snapshot of the first entry of a term", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ entries: [entry(1, 1), ...entries(2, 3, 2)] });
    await log.save({ snapshot: snapshotAt(2, 2) });
    assert.equal(formatEntries((await log.reopen()).entries), "1@1 2@2 3@2");
  });

  it("overwrites entries after a snapshot that has replaced the log", async () => {
    const log = new SmallLog();
    await log.open();
    await log.save({ snapshot: snapshotAt(7, 2), entries: entries(8, 9, 2) });
    await log.save({ entries: [entry(9, 3)] });
    assert.equal(formatEntries((await log.reopen()).entries), "8@2 9@3");
  });

  it("overwrites any entry with one whose term is not below its predecessor's", async () => {
    for (const [last, expected] of [
      [entry(1, 3), "1@3"],
      [entry(2, 1), "1@1 2@1"],
      [entry(3, 3), "1@1 2@2 3@3"],
    ] as const) {
      const log = await logOf({ entries: [entry(1, 1), ...entries(2, 3, 2), last] });
      assert.equal(formatEntries((await log.open()).entries), expected);
    }
  });

  it("rejects an entry that leaves a gap or lowers the term", async () => {
    for (const [last, pattern] of [
      [entry(4, 2), /entry 4 does not follow entry 2/],
      [entry(0, 2), /entry 0 does not follow entry 2/],
      [entry(3, 1), /entry 3 of term 1 follows an entry of a higher term/],
    ] as const) {
      const log = await logOf({ entries: [...entries(1, 2, 2), last] });
      await assertCorrupt(log.open(), pattern);
    }
  });

  it("rejects a segment that does not continue the previous one", async () => {
    for (const [second, pattern] of [
      [{ state: after(3, 1) }, /segment starts after entry 3, but the last entry is 2/],
      [{ state: after(2, 2) }, /segment starts after entry 2/],
      [{ state: after(2, 1), metadata: Uint8Array.of(9) }, /metadata mismatch/],
    ] as const) {
      const log = await logOf({ entries: entries(1, 2) }, second);
      await assertCorrupt(log.open(), pattern);
    }
  });
});
