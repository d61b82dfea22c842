/** Writes an etcd-compatible WAL that starts at a snapshot, or at the first entry. */
import { encodeEntry, encodeHardState } from "../../codec/raft-log.ts";
import {
  type Entry,
  emptyConfState,
  type HardState,
  type SnapshotMetadata,
} from "../../codec/raftpb/entry.ts";
import { type Disk, writeFile } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { encodeFrame, nextCrc, RecordType } from "./record.ts";
import { segmentName } from "./segment-names.ts";
import { encodeSnapshotRecord } from "./snapshot-record.ts";

export interface NewEtcdLog {
  /** Encoded etcdserverpb.Metadata. */
  readonly metadata: Uint8Array;
  readonly hardState: HardState;
  /** Its index must not exceed the commit index, because etcd ignores uncommitted snapshots. */
  readonly snapshot: SnapshotMetadata | undefined;
  /** The entries that directly follow the snapshot. Without one, they start at index 1. */
  readonly entries: readonly Entry[];
}

/** Creates `dir` and writes the WAL. Resolves once it is durable. */
export async function writeEtcdLog(disk: Disk, dir: string, log: NewEtcdLog): Promise<void> {
  await disk.makeDir(dir);
  const initialSnapshot: SnapshotMetadata = {
    index: 0 as RaftIndex,
    term: 0 as Term,
    confState: emptyConfState,
  };
  let crc = 0;
  const contents: (readonly [Parameters<typeof encodeFrame>[0], Uint8Array])[] = [
    [RecordType.checksum, new Uint8Array(0)],
    [RecordType.metadata, log.metadata],
    [RecordType.snapshot, encodeSnapshotRecord(initialSnapshot)],
    [RecordType.hardState, encodeHardState(log.hardState)],
    ...(log.snapshot ? [[RecordType.snapshot, encodeSnapshotRecord(log.snapshot)] as const] : []),
    ...log.entries.map((entry) => [RecordType.entry, encodeEntry(entry)] as const),
  ];
  const frames = contents.map(([type, data]) => {
    crc = nextCrc(crc, data);
    return encodeFrame(type, crc, data);
  });
  await writeFile(disk, `${dir}/${segmentName(0, 0)}`, frames);
  await disk.syncDir(dir);
}
