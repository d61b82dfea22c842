import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeLogMetadata } from "../../codec/log-metadata.ts";
import { type Entry, EntryType } from "../../codec/raftpb/entry.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { digestOf } from "../../replication/raft/base/entry-digests.ts";
import type { WalFiles } from "../../storage/wal/salvage.ts";
import { frameStarts, hardState, logDir, SmallLog, snapshotAt } from "../../storage/wal/testing/small-log.ts";
import type { WalBatch } from "../../storage/wal/wal.ts";
import { sharedPrefix } from "./shared-prefix.ts";
import { surveyWal } from "./survey-wal.ts";

const metadata = encodeLogMetadata({ nodeId: 7n as MemberId, clusterId: 9n as ClusterId });

/** An InternalRaftRequest that puts a key of one byte. */
const put = (index: number, term = 1, key = index): Entry => ({
  type: EntryType.normal,
  term: term as Term,
  index: index as RaftIndex,
  data: Uint8Array.of(0x22, 3, 0x0a, 1, key),
});

/**
 * Writes each batch as a frame, and corrupts the frames with the numbers in `corrupt`. Frame 0 has the IDs.
 */
async function walOf(
  batches: readonly Partial<WalBatch>[],
  corrupt: readonly number[] = [],
): Promise<WalFiles> {
  const log = new SmallLog();
  await log.open(0, { metadata });
  for (const batch of batches) await log.save(batch);
  await log.close();

  const { disk, clock } = log;
  const [path] = disk.paths();
  const content = disk.contentOf(path!);
  const starts = frameStarts(content);
  for (const frame of corrupt) content[starts[frame]! + 32]! ^= 1;
  disk.put(path!, content);
  return { disk, clock, dir: logDir };
}

const oneEach = (entries: readonly Entry[]) => entries.map((entry) => ({ entries: [entry] }));
const fivePuts = [1, 2, 3, 4, 5].map((index) => put(index));

describe("surveyWal", () => {
  it("finds the end of the log, and what a base must reach, also beyond gaps", async () => {
    const intact = await surveyWal(await walOf(oneEach(fivePuts)));
    assert.deepEqual([intact?.memberId, intact?.end.index, intact?.baseIndexes], [7n, 5, [0]]);

    const withGaps = await surveyWal(await walOf(oneEach(fivePuts), [2, 4]));
    assert.deepEqual([withGaps?.end.index, withGaps?.baseIndexes], [5, [4, 2, 0]]);
  });

  it("takes a corrupt frame without entries for a gap only before a new term", async () => {
    const baseIndexesWith = async (term: number) => {
      const batches = [
        { entries: [put(1)] },
        { hardState: hardState(term, 7n, 1) },
        { entries: [put(2, term)] },
      ];
      return (await surveyWal(await walOf(batches, [2])))?.baseIndexes;
    };
    assert.deepEqual([await baseIndexesWith(1), await baseIndexesWith(2)], [[0], [1, 0]]);
  });

  it("offers no entries from before a leader's snapshot", async () => {
    const batches = [{ entries: [put(1)] }, { snapshot: snapshotAt(8, 1) }, { entries: [put(9)] }];
    assert.deepEqual((await surveyWal(await walOf(batches)))?.baseIndexes, [8]);
  });

  it("reads the entries of a WAL that has lost its IDs", async () => {
    const survey = await surveyWal(await walOf(oneEach(fivePuts), [0]));
    assert.deepEqual([survey?.memberId, survey?.end.index], [0n, 5]);
  });
});

describe("sharedPrefix", () => {
  async function compare(other: readonly Entry[], knownIndex = 0) {
    const files = await walOf(oneEach(fivePuts));
    const wanted = { files, wal: (await surveyWal(files))!, indexMin: 0 };
    const parts = other
      .toReversed()
      .map((entry) => ({ index: entry.index, read: async () => [digestOf(entry)] }));
    return sharedPrefix(wanted, parts, knownIndex);
  }

  it("ends at the last request that both logs have", async () => {
    assert.deepEqual(await compare([put(3), put(4)]), { index: 4, hasForked: false });
    assert.deepEqual(await compare([put(5), put(6)]), { index: 5, hasForked: false });
  });

  it("finds another request with the same index and term, whatever the member has recorded", async () => {
    const forked = [put(2), put(3, 1, 99), put(4, 1, 98)];
    assert.deepEqual(await compare(forked, 4), { index: 2, hasForked: true });
  });

  it("relies on the member's record only where no entries can be compared", async () => {
    assert.deepEqual(await compare([put(8)]), { index: 0, hasForked: false });
    assert.deepEqual(await compare([put(8)], 8), { index: 8, hasForked: false });
    assert.deepEqual(await compare([put(4, 1, 99)], 3), { index: 3, hasForked: true });
  });
});
