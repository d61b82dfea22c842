import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { digestOf } from "../../replication/raft/base/entry-digests.ts";
import { indexAfterBump } from "../../replication/raft/revision-bump.ts";
import { hardState, snapshotAt } from "../../storage/wal/testing/small-log.ts";
import { WalIoError } from "../../storage/wal/wal.ts";
import {
  addition,
  bumpFrame,
  clusterLogTo,
  committed,
  corruptAt,
  enablingAuth,
  entryOf,
  type Frame,
  logTo,
  ownId,
  peerId,
  put,
  puts,
  snapshotFrame,
  trimmed,
  uncommitted,
  walOf,
} from "../testing/member-log.ts";
import { putOf } from "../testing/request-log.ts";
import { sharedPrefix } from "./shared-prefix.ts";
import { surveyWal } from "./survey-wal.ts";

const fivePuts = puts(1, 5);

/** Has the index and the term of `put(index)`, and another request. */
const otherPut = (index: number): Entry => ({ ...put(index), data: put(99).data });

const surveyOf = async (...frames: Frame[][]) => (await surveyWal(await walOf(frames.flat())))!;

/** A frame that held no entry. */
const corruptVote: Frame[] = [{ hardState: hardState(1, 7n, 0), isCorrupt: true }];

describe("surveyWal", () => {
  it("finds the end of the log, and what a base must reach, also beyond gaps", async () => {
    const intact = await surveyWal(await walOf(uncommitted(fivePuts)));
    assert.deepEqual([intact?.memberId, intact?.end.index, intact?.baseIndexes], [7n, 5, [0]]);

    const withGaps = await surveyWal(await walOf(corruptAt(fivePuts, 2, 4)));
    assert.deepEqual([withGaps?.end.index, withGaps?.baseIndexes], [5, [4, 2, 0]]);
  });

  it("takes a corrupt frame without entries for a gap only before a new term", async () => {
    const baseIndexesWith = async (term: number) => {
      const batches = [
        { entries: [put(1)] },
        { hardState: hardState(term, 7n, 1), isCorrupt: true },
        { entries: [put(2, term)] },
      ];
      return (await surveyWal(await walOf(batches)))?.baseIndexes;
    };
    assert.deepEqual([await baseIndexesWith(1), await baseIndexesWith(2)], [[0], [1, 0]]);
  });

  it("offers no entries from before a leader's snapshot", async () => {
    const batches = [{ entries: [put(1)] }, { snapshot: snapshotAt(8, 1) }, { entries: [put(9)] }];
    assert.deepEqual((await surveyWal(await walOf(batches)))?.baseIndexes, [8]);
  });

  it("reads the entries of a WAL that has lost its IDs", async () => {
    const survey = await surveyWal(await walOf(uncommitted(fivePuts), true));
    assert.deepEqual([survey?.memberId, survey?.end.index], [0n, 5]);
  });

  it("follows a leader that overwrites entries, also into an earlier run", async () => {
    const baseIndexesAfter = async (index: number) =>
      (await surveyOf(corruptAt(puts(1, 7), 3, 6), uncommitted([put(index, 2)]))).baseIndexes;

    assert.deepEqual(await baseIndexesAfter(7), [6, 3, 0]);
    assert.deepEqual(await baseIndexesAfter(4), [3, 0]);
    assert.deepEqual(await baseIndexesAfter(1), [0]);
  });

  it("takes a new term for no gap in an intact WAL, and offers no run without an entry", async () => {
    assert.deepEqual((await surveyOf(committed([put(1), put(2, 2)]))).baseIndexes, [0]);
    assert.deepEqual((await surveyOf(corruptAt(fivePuts, 1))).baseIndexes, [1]);
  });

  it("ends the log at a snapshot only if that is beyond it, or has a later term", async () => {
    const endAfter = async (index: number, term: number) =>
      (await surveyOf(uncommitted(fivePuts), [snapshotFrame(index, term)])).end;

    assert.deepEqual(await endAfter(3, 1), { index: 5, term: 1 });
    assert.deepEqual(await endAfter(3, 2), { index: 3, term: 2 });
    assert.deepEqual(await endAfter(8, 1), { index: 8, term: 1 });
  });

  it("recognizes a bump by its distance, in the complete WAL of a single member", async () => {
    const bump = { index: indexAfterBump(3), term: 2 };
    const bumpsOf = async (...frames: Frame[][]) => (await surveyOf(...frames)).bumps;
    const whole = committed(logTo(3));

    assert.deepEqual(await bumpsOf(whole, [bumpFrame(3)]), [bump]);
    assert.deepEqual(await bumpsOf(whole, [bumpFrame(4)]), []);
    assert.deepEqual(await bumpsOf(whole, [snapshotFrame(bump.index, 2, [ownId, peerId])]), []);
    assert.deepEqual(await bumpsOf(whole, corruptVote, [bumpFrame(3)]), []);
    assert.deepEqual(await bumpsOf(trimmed(2, 3), [bumpFrame(3)]), []);
  });

  it("offers the entries before a bump although those directly after it are lost", async () => {
    const index = indexAfterBump(3);
    const after = corruptAt(puts(index + 1, index + 2, 2), index + 1);
    assert.deepEqual((await surveyOf(committed(logTo(3)), [bumpFrame(3)], after)).baseIndexes, [
      index + 1,
      index,
    ]);
  });

  it("shows peers from any readable record, and their absence only from all records", async () => {
    const hasPeers = async (...frames: Frame[][]) => (await surveyOf(...frames)).hasPeers;

    assert.equal(await hasPeers(committed(logTo(3))), false);
    assert.equal(await hasPeers(trimmed(2, 3)), false);
    assert.equal(await hasPeers(corruptAt(logTo(3), 2)), undefined);
    assert.equal(await hasPeers([]), undefined);
    assert.equal(await hasPeers(corruptAt(clusterLogTo(4), 3)), true);
  });

  it("forgets a change of members that a snapshot or a leader has replaced, and no other", async () => {
    const added = uncommitted(clusterLogTo(3));
    assert.equal((await surveyOf(added, [snapshotFrame(3)])).hasPeers, false);
    assert.equal((await surveyOf(added, uncommitted([put(2, 2)]))).hasPeers, false);
    assert.equal((await surveyOf(added, uncommitted([put(3, 2)]))).hasPeers, true);

    const addedLast = uncommitted(clusterLogTo(2));
    assert.equal((await surveyOf(addedLast, [snapshotFrame(2)])).hasPeers, false);
    assert.equal((await surveyOf(addedLast, uncommitted([put(2, 2)]))).hasPeers, false);
  });

  it("calls a WAL intact unless a frame is corrupt, even one without an entry", async () => {
    const whole = committed(logTo(3));
    assert.equal((await surveyOf(whole)).isIntact, true);
    assert.equal((await surveyOf(whole, corruptVote, committed([put(4)]))).isIntact, false);
  });

  it("takes a missing segment for a gap", async () => {
    const filling = puts(2, 4).map((entry) => entryOf(entry.index, putOf("k", "".padEnd(9000))));
    const files = await walOf(committed([put(1), ...filling]));
    await files.disk.remove(files.disk.paths()[1]!);

    const { isIntact, baseIndexes } = (await surveyWal(files))!;
    assert.deepEqual([isIntact, baseIndexes], [false, [2, 0]]);
  });

  it("finds the last entry that may have changed a key", async () => {
    const empty = { ...put(7), data: new Uint8Array() };
    const ofV2Api = { ...put(8), data: Uint8Array.of(0x12, 0) };
    const entries = [...logTo(2), ...enablingAuth(3), empty, ofV2Api, addition(9, peerId)];
    assert.equal((await surveyOf(committed(entries))).lastWriteIndex, 2);
  });

  it("tells a WAL without a valid frame from one that cannot be read", async () => {
    assert.equal(await surveyWal(await walOf([], true)), undefined);

    const files = await walOf(committed([put(1), { ...put(2), data: new Uint8Array(5000) }]));
    const failReadsAfter = (offset: number) => {
      files.disk.hook = ({ kind, position, length }) =>
        kind === "read" && position + length > offset ? { code: "EIO" } : undefined;
    };
    failReadsAfter(4096);
    const { end, hasReadErrors } = (await surveyWal(files))!;
    assert.deepEqual([end.index, hasReadErrors], [1, true]);

    failReadsAfter(0);
    await assert.rejects(surveyWal(files), WalIoError);
    assert.equal((await surveyOf(committed([put(1)]))).hasReadErrors, false);
  });
});

describe("sharedPrefix", () => {
  async function compare(other: readonly Entry[], knownIndex = 0) {
    const files = await walOf(uncommitted(fivePuts));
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
    const forked = [put(2), otherPut(3), otherPut(4)];
    assert.deepEqual(await compare(forked, 4), { index: 2, hasForked: true });
    assert.deepEqual(await compare(forked, 3), { index: 2, hasForked: true });
  });

  it("relies on the member's record only where no entries can be compared", async () => {
    assert.deepEqual(await compare([put(8)]), { index: 0, hasForked: false });
    assert.deepEqual(await compare([put(8)], 8), { index: 8, hasForked: false });
    assert.deepEqual(await compare([otherPut(4)], 3), { index: 3, hasForked: true });
  });

  it("compares no entries that are far older than the last ones", async () => {
    const files = await walOf([...uncommitted([put(1)]), ...trimmed(300_000, 300_001)]);
    const wanted = { files, wal: (await surveyWal(files))!, indexMin: 0 };
    const parts = [
      { index: 300_001, read: async () => [] },
      { index: 1, read: () => assert.fail("the part was downloaded") },
    ];
    assert.deepEqual(await sharedPrefix(wanted, parts, 0), { index: 0, hasForked: false });
  });
});
