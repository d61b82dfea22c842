/**
 * etcd's WAL and snapshot files, as read by `utl migrate`. The first byte of an input selects the file type.
 */
import assert from "node:assert/strict";
import { DecodeError } from "../../../src/codec/protowire-read.ts";
import type { RaftIndex, Term } from "../../../src/lib/ids.ts";
import { FaultDisk } from "../../../src/lib/testing/fault-disk.ts";
import { readEtcdLog } from "../../../src/storage/etcd-wal/read-log.ts";
import {
  decodeRecord,
  EtcdWalError,
  encodeFrame,
  frameHeaderBytes,
  nextCrc,
  RecordType,
  readFrameLength,
} from "../../../src/storage/etcd-wal/record.ts";
import { segmentName } from "../../../src/storage/etcd-wal/segment-names.ts";
import { latestSnapshot, writeSnapshotFile } from "../../../src/storage/etcd-wal/snapshot-file.ts";
import { writeEtcdLog } from "../../../src/storage/etcd-wal/write-log.ts";
import { entries, hardState, snapshotAt } from "../../../src/storage/wal/testing/small-log.ts";
import { catchExpected, type Target } from "../target.ts";

const logPath = `/wal/${segmentName(0, 0)}`;
const snapshotPath = "/snap/0000000000000002-0000000000000009.snap";

export async function open(): Promise<Target> {
  const disk = new FaultDisk();
  const metadata = Uint8Array.of(8, 1, 16, 2);
  const log = {
    metadata,
    hardState: hardState(3, 5n, 9),
    snapshot: snapshotAt(9, 3),
    entries: entries(10, 12, 3),
  };
  await writeEtcdLog(disk, "/wal", log);
  await disk.makeDir("/snap");
  const metadataOf = { index: 9 as RaftIndex, term: 2 as Term, confState: snapshotAt(9, 2).confState };
  await writeSnapshotFile(disk, "/snap", { metadata: metadataOf, data: Uint8Array.of(5) });
  return {
    seeds: [Uint8Array.of(0, ...disk.contentOf(logPath)), Uint8Array.of(1, ...disk.contentOf(snapshotPath))],
    repair: (input) =>
      (input[0] ?? 0) % 2 === 0 ? Uint8Array.of(0, ...repairFrames(input.slice(1))) : input,
    run: (input) => ((input[0] ?? 0) % 2 === 0 ? checkLog(input.slice(1)) : checkSnapshot(input.slice(1))),
  };
}

async function checkLog(bytes: Uint8Array): Promise<void> {
  const disk = new FaultDisk();
  disk.put(logPath, bytes);
  for (const from of [0, 9, 11]) {
    try {
      const log = await readEtcdLog(disk, "/wal", from as RaftIndex);
      for (const [at, entry] of log.entries.entries()) {
        assert.equal(entry.index, log.entries[0]!.index + at, "gap in the log");
      }
    } catch (error) {
      if (!(error instanceof EtcdWalError)) throw error;
    }
  }
}

async function checkSnapshot(bytes: Uint8Array): Promise<void> {
  const disk = new FaultDisk();
  disk.put(snapshotPath, bytes);
  await latestSnapshot(disk, "/snap");
}

/** Recomputes the rolling checksum of each frame, up to the first frame that cannot be decoded. */
function repairFrames(bytes: Uint8Array): Uint8Array {
  const view = new DataView(bytes.buffer);
  const frames: Uint8Array[] = [];
  let crc = 0;
  let at = 0;
  while (at + frameHeaderBytes <= bytes.length) {
    const length = readFrameLength(view, at);
    const from = at + frameHeaderBytes;
    if (length === undefined || from + length.recordBytes + length.paddingBytes > bytes.length) break;
    const body = bytes.subarray(from, from + length.recordBytes);
    const record = catchExpected([DecodeError], () => decodeRecord(body));
    if (record === undefined) break;
    crc = record.type === RecordType.checksum ? crc : nextCrc(crc, record.data);
    frames.push(encodeFrame(record.type, crc, record.data));
    at = from + length.recordBytes + length.paddingBytes;
  }
  return Buffer.concat([...frames, bytes.subarray(at)]);
}
