/**
 * Creates a segment that contains only its header and the current log state. The file is renamed into place
 * once it is durable, so an invalid segment header always indicates corruption rather than a crash.
 */
import type { Entry, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { noBytes } from "../../lib/bytes.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { type SegmentHeader, segmentHeaderBytes, writeSegmentHeader } from "./format.ts";
import { FrameBuffer } from "./frame-buffer.ts";
import type { LogState } from "./log-state.ts";
import { hardStateRecord, metadataRecord, positionRecord, snapshotRecord } from "./records.ts";
import { type SegmentName, segmentName, temporarySuffix } from "./segment-name.ts";
import { withIoContext } from "./wal.ts";

/** A segment that is open for appending. */
export interface OpenSegment {
  readonly name: SegmentName;
  readonly file: DiskFile;
  readonly salt: number;
  /** End offset of the first frame, which is written when the segment is created. */
  readonly firstFrameEnd: number;
  /** End offset of the last frame. `chain` is that frame's header checksum. */
  readonly position: number;
  readonly chain: number;
  readonly sizeBytes: number;
}

export interface CreateSegmentOptions {
  readonly disk: Disk;
  readonly dir: string;
  readonly sync: boolean;
  readonly metadata: Uint8Array;
  readonly state: LogState;
  /** Snapshot records that continue the log after the position in `state`. */
  readonly snapshots?: readonly SnapshotMetadata[];
  /** Entries after `state`, which become durable together with the segment. */
  readonly entries?: readonly Entry[];
  readonly sequence: number;
  readonly salt: number;
  readonly previousEnd: number;
  readonly previousChain: number;
}

export async function createSegment(options: CreateSegmentOptions): Promise<OpenSegment> {
  const { disk, dir, sync, salt } = options;
  const name = segmentName(options.sequence, options.state.lastIndex + 1);
  const path = `${dir}/${name.name}`;
  const temporary = path + temporarySuffix;
  const { bytes, chain } = encodeInitialBytes(options, name);
  const file = await withIoContext("create", temporary, disk.open(temporary, "create"));
  try {
    await withIoContext("write", temporary, file.write(bytes, 0));
    if (sync) await withIoContext("sync", temporary, file.sync());
  } finally {
    await file.close();
  }
  await withIoContext("rename", temporary, disk.rename(temporary, path));
  if (sync) await withIoContext("sync the directory of", path, disk.syncDir(dir));
  const opened = await withIoContext("open", path, disk.open(path, "write"));
  const end = bytes.length;
  return { name, file: opened, salt, firstFrameEnd: end, position: end, chain, sizeBytes: end };
}

function encodeInitialBytes(
  options: CreateSegmentOptions,
  name: SegmentName,
): { bytes: Uint8Array; chain: number } {
  const { salt, previousEnd, previousChain, state } = options;
  const header: SegmentHeader = {
    sequence: name.sequence,
    firstIndex: name.firstIndex,
    salt,
    previousEnd,
    previousChain,
  };
  const headerBytes = new Uint8Array(segmentHeaderBytes);
  const headerChecksum = writeSegmentHeader(new DataView(headerBytes.buffer), header);
  const frame = new FrameBuffer();
  frame.addRecord(metadataRecord(options.metadata));
  frame.addRecord(positionRecord(state.lastIndex, state.lastTerm));
  if (state.snapshot !== undefined) frame.addRecord(snapshotRecord(state.snapshot));
  for (const snapshot of options.snapshots ?? []) frame.addRecord(snapshotRecord(snapshot));
  if (state.hardState !== undefined) frame.addRecord(hardStateRecord(state.hardState));
  for (const entry of options.entries ?? []) frame.addEntry(entry);
  const location = {
    position: segmentHeaderBytes,
    salt,
    chain: headerChecksum,
    durable: options.sync,
    sectorPrefix: noBytes,
  };
  const { bytes } = frame.finish(location, () => 0);
  const all = new Uint8Array(segmentHeaderBytes + bytes.length);
  all.set(headerBytes);
  all.set(bytes, segmentHeaderBytes);
  return { bytes: all, chain: frame.chain };
}
