import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import type { Snapshot } from "../../codec/raftpb/message.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { latestSnapshot, writeSnapshotFile } from "./snapshot-file.ts";

const snapshot = (index: number, term: number): Snapshot => ({
  metadata: {
    index: index as RaftIndex,
    term: term as Term,
    confState: { ...emptyConfState, voters: [5n as MemberId] },
  },
  data: Uint8Array.of(index, 1, 2, 3),
});

describe("etcd snapshot files", () => {
  it("finds the latest snapshot up to an index", async () => {
    const disk = new FaultDisk();
    await disk.makeDir("/snap");
    assert.equal(await latestSnapshot(disk, "/snap"), undefined);
    for (const [index, term] of [
      [9, 2],
      [200, 2],
      [300, 11],
    ] as const)
      await writeSnapshotFile(disk, "/snap", snapshot(index, term));
    assert.deepEqual((await disk.list("/snap")).sort()[0], "0000000000000002-0000000000000009.snap");
    assert.deepEqual(await latestSnapshot(disk, "/snap"), snapshot(300, 11));
    assert.deepEqual(await latestSnapshot(disk, "/snap", 299 as RaftIndex), snapshot(200, 2));
    assert.deepEqual(await latestSnapshot(disk, "/snap", 200 as RaftIndex), snapshot(200, 2));
    assert.equal(await latestSnapshot(disk, "/snap", 8 as RaftIndex), undefined);
  });

  it("skips corrupt files", async () => {
    const disk = new FaultDisk();
    await disk.makeDir("/snap");
    await writeSnapshotFile(disk, "/snap", snapshot(9, 2));
    await writeSnapshotFile(disk, "/snap", snapshot(10, 2));
    const file = await disk.open("/snap/0000000000000002-000000000000000a.snap", "write");
    await file.write(Uint8Array.of(99), (await file.size()) - 1);
    await file.close();
    await (await disk.open("/snap/0000000000000002-000000000000000b.snap", "create")).close();
    assert.deepEqual(await latestSnapshot(disk, "/snap"), snapshot(9, 2));
  });
});
