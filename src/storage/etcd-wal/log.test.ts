import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { encodeEntry, encodeHardState } from "../../codec/raft-log.ts";
import { type Entry, EntryType, emptyConfState, type SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { MemberId, RaftIndex, Term } from "../../lib/ids.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { type AppliedEntryFilter, readEtcdLog } from "./read-log.ts";
import { encodeFrame, nextCrc, RecordType } from "./record.ts";
import { segmentName } from "./segment-names.ts";
import { encodeSnapshotRecord } from "./snapshot-record.ts";
import { writeEtcdLog } from "./write-log.ts";

const metadata = Uint8Array.of(8, 1, 16, 2);
const index = (value: number) => value as RaftIndex;
const term = (value: number) => value as Term;
const entry = (at: number, entryTerm = 1, bytes = 4): Entry => ({
  type: EntryType.normal,
  term: term(entryTerm),
  index: index(at),
  data: new Uint8Array(bytes).fill(7),
});
const snapshotAt = (at: number, snapshotTerm = 1): SnapshotMetadata => ({
  index: index(at),
  term: term(snapshotTerm),
  confState: { ...emptyConfState, voters: [5n as MemberId] },
});

type Content = readonly [type: Parameters<typeof encodeFrame>[0], data: Uint8Array];
const entries = (...list: Entry[]): Content[] => list.map((e) => [RecordType.entry, encodeEntry(e)]);
const record = (at: number, snapshotTerm = 1): Content => [
  RecordType.snapshot,
  encodeSnapshotRecord(snapshotAt(at, snapshotTerm)),
];
const commit = (at: number): Content => [
  RecordType.hardState,
  encodeHardState({ term: term(1), vote: 5n as MemberId, commit: index(at) }),
];

/** Builds segments as etcd writes them: each starts with the running checksum and ends in zeros. */
class SegmentBuilder {
  readonly disk = new FaultDisk();
  #crc = 0;
  #count = 0;

  async add(firstIndex: number, contents: readonly Content[], zeros = 4096): Promise<string> {
    await this.disk.makeDir("/wal");
    const all: Content[] = [
      [RecordType.checksum, new Uint8Array(0)],
      [RecordType.metadata, metadata],
      ...contents,
    ];
    const frames = all.map(([type, data]) => {
      this.#crc = nextCrc(this.#crc, data);
      return encodeFrame(type, this.#crc, data);
    });
    const path = `/wal/${segmentName(this.#count++, firstIndex)}`;
    const file = await this.disk.open(path, "create");
    let at = 0;
    for (const frame of frames) {
      await file.write(frame, at);
      at += frame.length;
    }
    await file.write(new Uint8Array(zeros), at);
    await file.close();
    return path;
  }

  async change(path: string, change: (bytes: Uint8Array) => Uint8Array | undefined): Promise<void> {
    const file = await this.disk.open(path, "write");
    const bytes = new Uint8Array(await file.size());
    await file.read(bytes, 0);
    const after = change(bytes) ?? bytes;
    await file.truncate(after.length);
    await file.write(after, 0);
    await file.close();
  }

  read(from: number, filter?: AppliedEntryFilter) {
    return readEtcdLog(this.disk, "/wal", index(from), filter);
  }
}

const indexes = (log: { entries: readonly Entry[] }) => log.entries.map((e) => Number(e.index));

describe("etcd WAL", () => {
  it("reads from a given index across segments", async () => {
    const files = new SegmentBuilder();
    await files.add(0, [
      [RecordType.snapshot, encodeSnapshotRecord(snapshotAt(0))],
      ...entries(entry(1), entry(2)),
      commit(2),
    ]);
    await files.add(3, [...entries(entry(3), entry(4, 1, 100_000)), commit(3)]);
    const log = await files.read(1);
    assert.deepEqual(indexes(log), [2, 3, 4]);
    assert.equal(log.entries[2]?.data.length, 100_000);
    assert.equal(Number(log.hardState?.commit), 3);
    assert.deepEqual(log.metadata, metadata);
    assert.deepEqual(indexes(await files.read(3)), [4]);
    assert.deepEqual(indexes(await files.read(4)), []);
  });

  it("omits overwritten entries", async () => {
    const files = new SegmentBuilder();
    await files.add(0, entries(entry(1), entry(2), entry(3), entry(2, 2)));
    const log = await files.read(0);
    assert.deepEqual(
      log.entries.map((e) => [Number(e.index), Number(e.term)]),
      [
        [1, 1],
        [2, 2],
      ],
    );
  });

  it("returns applied entries that match the filter, omitting overwritten ones", async () => {
    const files = new SegmentBuilder();
    const confChange = (at: number, entryTerm = 1): Entry => ({
      ...entry(at, entryTerm),
      type: EntryType.confChange,
    });
    await files.add(0, entries(entry(1), confChange(2), confChange(3), confChange(4), entry(5)));
    // A new leader overwrote the entries from index 4.
    await files.add(6, entries(entry(4, 2), confChange(5, 2), entry(6, 2), confChange(7, 2)));
    const matches = ({ type }: Entry) => type === EntryType.confChange;
    const log = await files.read(6, { after: index(2), matches });
    assert.deepEqual(
      log.applied?.map((e) => [Number(e.index), Number(e.term)]),
      [
        [3, 1],
        [5, 2],
      ],
    );
    assert.deepEqual(indexes(log), [7]);
    assert.equal(Number(log.term), 2);
  });

  it("returns no applied entries if some in the filter's range are missing", async () => {
    const files = new SegmentBuilder();
    await files.add(0, [
      ...entries(entry(1)),
      [RecordType.snapshot, encodeSnapshotRecord(snapshotAt(4))],
      ...entries(entry(5)),
    ]);
    const filter = { after: index(0), matches: () => true };
    assert.equal((await files.read(5, filter)).applied, undefined);
    assert.deepEqual((await files.read(1, filter)).applied, [entry(1)]);
    assert.deepEqual((await files.read(5, { ...filter, after: index(4) })).applied, [entry(5)]);
    assert.deepEqual(indexes(await files.read(4)), [5]);

    const purged = new SegmentBuilder();
    await purged.add(5, entries(entry(5), entry(6)));
    const log = await purged.read(5, filter);
    assert.deepEqual([log.applied, indexes(log)], [undefined, [6]]);
  });

  it("keeps the entries before a leader's snapshot that was never committed", async () => {
    const files = new SegmentBuilder();
    await files.add(0, [...entries(entry(1), entry(2), entry(3)), commit(2), record(5)]);
    const crashed = await files.read(1);
    assert.deepEqual([indexes(crashed), crashed.snapshots], [[2, 3], []]);

    // etcd has restarted, and received the entries instead.
    await files.add(4, [...entries(entry(4), entry(5), entry(6)), commit(6)]);
    const continued = await files.read(1);
    assert.deepEqual([indexes(continued), continued.snapshots], [[2, 3, 4, 5, 6], []]);
  });

  it("drops the entries of an earlier term after a leader's snapshot, but none after its own", async () => {
    const read = async (snapshotTerm: number) => {
      const files = new SegmentBuilder();
      await files.add(0, [...entries(entry(1), entry(2), entry(3)), record(2, snapshotTerm), commit(2)]);
      const log = await files.read(2, { after: index(1), matches: () => false });
      return [indexes(log), log.term];
    };
    assert.deepEqual(await read(2), [[], 2]);
    assert.deepEqual(await read(1), [[3], 1]);
  });

  it("finds a leader's snapshot behind a late record of its own, and after a purge", async () => {
    const files = new SegmentBuilder();
    await files.add(5, [...entries(entry(5)), commit(5), record(10), record(5), commit(10)]);
    const log = await files.read(2);
    assert.deepEqual([indexes(log), log.snapshots], [[], [snapshotAt(5), snapshotAt(10)]]);
  });

  it("continues after a leader's snapshot", async () => {
    const files = new SegmentBuilder();
    await files.add(0, [
      ...entries(entry(1)),
      [RecordType.snapshot, encodeSnapshotRecord(snapshotAt(10))],
      ...entries(entry(11)),
    ]);
    const log = await files.read(0);
    assert.deepEqual(indexes(log), [11]);
    assert.deepEqual(log.snapshots, [snapshotAt(10)]);
  });

  it("stops at a torn write", async () => {
    const files = new SegmentBuilder();
    const path = await files.add(0, entries(entry(1), entry(2, 1, 2000)), 0);
    await files.change(path, (bytes) => void bytes.fill(0, 1024));
    assert.deepEqual(indexes(await files.read(0)), [1]);
    await files.change(path, (bytes) => bytes.subarray(0, 700));
    assert.deepEqual(indexes(await files.read(0)), [1]);
  });

  it("reports corruption with file and offset", async () => {
    const files = new SegmentBuilder();
    const path = await files.add(0, entries(entry(1), entry(2, 1, 2000)));
    await files.change(path, (bytes) => {
      bytes[600] = bytes[600]! ^ 1;
    });
    await assert.rejects(files.read(0), /checksum mismatch in \/wal\/0{16}-0{16}\.wal at offset \d+/);
  });

  it("reports a malformed record that has a valid checksum with file and offset", async () => {
    const unreadable = Uint8Array.of(0x08); // a tag without a value
    for (const type of [RecordType.entry, RecordType.hardState, RecordType.snapshot]) {
      const files = new SegmentBuilder();
      await files.add(0, [...entries(entry(1)), [type, unreadable]]);
      await assert.rejects(
        files.read(0),
        /^EtcdWalError: wal: malformed record data \(proto: .*\) in \/wal\/0{16}-0{16}\.wal at offset \d+$/,
      );
    }
  });

  it("fails if a segment is missing or the WAL starts too late", async () => {
    const files = new SegmentBuilder();
    await files.add(5, entries(entry(5)));
    const second = await files.add(6, entries(entry(6)));
    await files.add(7, entries(entry(7)));
    await assert.rejects(files.read(2), /no segment containing entry 3 in \/wal/);
    assert.deepEqual(indexes(await files.read(4)), [5, 6, 7]);
    await files.disk.remove(second);
    await assert.rejects(files.read(4), /missing segment between/);
  });

  it("fails if entries are missing", async () => {
    const files = new SegmentBuilder();
    await files.add(0, entries(entry(1), entry(3)));
    await assert.rejects(files.read(0), /entries are missing before 3/);
  });

  it("fails if the WAL ends before the applied index or the commit index", async () => {
    const files = new SegmentBuilder();
    await files.add(0, [...entries(entry(1), entry(2)), commit(2)]);
    await files.add(3, [commit(2)]);
    assert.deepEqual(indexes(await files.read(2)), []);
    const ahead =
      /the log ends at entry 2, but the database holds entries up to 3: entries are missing in \/wal/;
    await assert.rejects(files.read(3), ahead);
    await assert.rejects(files.read(3, { after: index(0), matches: () => false }), ahead);
    await files.add(3, [commit(4)]);
    await assert.rejects(
      files.read(2),
      /ends at entry 2, but entries up to 4 were committed: entries are missing/,
    );
    await files.add(3, [commit(4), record(4)]);
    assert.deepEqual(indexes(await files.read(2)), []);
    assert.deepEqual(indexes(await files.read(4)), []);
  });

  it("reads back a WAL that it wrote", async () => {
    const disk = new FaultDisk();
    const hardState = { term: term(3), vote: 5n as MemberId, commit: index(9) };
    await writeEtcdLog(disk, "/wal", {
      metadata,
      hardState,
      snapshot: snapshotAt(9),
      entries: [entry(10, 3)],
    });
    const log = await readEtcdLog(disk, "/wal", index(9));
    assert.deepEqual(log.hardState, hardState);
    assert.deepEqual(log.snapshots.at(-1), snapshotAt(9));
    assert.deepEqual(log.metadata, metadata);
    assert.deepEqual(indexes(log), [10]);
  });
});
