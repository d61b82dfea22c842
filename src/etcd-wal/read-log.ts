/** Reads etcd's log from where a database ends. */
import { DecodeError } from "../codec/protowire-read.ts";
import { decodeEntry, decodeHardState } from "../codec/raft-log.ts";
import type { Disk } from "../lib/disk.ts";
import type { RaftIndex, Term } from "../lib/ids.ts";
import type { Entry, HardState, SnapshotMetadata } from "../lib/raft-entry.ts";
import { EtcdWalError } from "./errors.ts";
import { decodeMark } from "./mark.ts";
import { type Frame, readFrames } from "./read-frames.ts";
import { nextCrc, RecordType } from "./record.ts";
import { type SegmentName, segmentsAmong } from "./segment-names.ts";

export interface EtcdLog {
  /** etcdserverpb.Metadata: who wrote it, in which cluster. */
  readonly metadata: Uint8Array;
  readonly hardState: HardState | undefined;
  /** The entries after the index that was asked for, without holes; the last ones may not be committed. */
  readonly entries: readonly Entry[];
  /** Marks of snapshots, in the order in which they were written. */
  readonly snapshots: readonly SnapshotMetadata[];
  /** What was asked for of the entries up to the index. */
  readonly past: readonly Entry[];
  /** Of the entry at the index; undefined if the log was not read from before it. */
  readonly term: Term | undefined;
}

/** Entries that are wanted although what they did is known to be in the database. */
export interface WantedPast {
  readonly after: RaftIndex;
  readonly isWanted: (entry: Entry) => boolean;
}

/** Rejects with an EtcdWalError if the log is damaged, does not reach back to `from`, or to the wanted past, or ends before
 * `from`, or before what was committed. */
export async function readEtcdLog(
  disk: Disk,
  dir: string,
  from: RaftIndex,
  past: WantedPast = { after: from, isWanted: () => false },
): Promise<EtcdLog> {
  const segments = segmentsAmong(await disk.list(dir));
  const first = segments.findLastIndex(({ index }) => index <= past.after + 1);
  if (first < 0) throw new EtcdWalError(dir, undefined, `no file that goes back to entry ${past.after + 1}`);
  const wanted = segments.slice(first);
  const log = new LogReader(from, past, wanted[0]!.index);
  for (const [at, segment] of wanted.entries()) {
    const previous = wanted[at - 1];
    if (previous && segment.sequence !== previous.sequence + 1)
      throw new EtcdWalError(
        dir,
        undefined,
        `a file is missing between ${previous.name} and ${segment.name}`,
      );
    await readSegment(disk, dir, segment, at === wanted.length - 1, log);
  }
  if (log.metadata === undefined) throw new EtcdWalError(dir, undefined, "nothing that says who wrote it");
  checkEnd(dir, from, log);
  return { ...log, metadata: log.metadata };
}

/** What was applied or committed was in the log before. If it is gone, so may be what this member has promised to others. */
function checkEnd(dir: string, from: RaftIndex, { end, hardState }: LogReader): void {
  const commit = hardState?.commit ?? 0;
  if (Math.max(from, commit) <= end) return;
  const known =
    from > end ? `the database holds entries up to ${from}` : `entries up to ${commit} were committed`;
  throw new EtcdWalError(dir, undefined, `the log ends at entry ${end}, but ${known}: entries are missing`);
}

async function readSegment(disk: Disk, dir: string, { name }: SegmentName, isLast: boolean, log: LogReader) {
  const path = `${dir}/${name}`;
  const file = await disk.open(path, "read");
  try {
    for await (const frames of readFrames(file, path, isLast)) {
      for (const frame of frames) {
        if (!log.add(frame, path, isLast)) return;
      }
    }
  } finally {
    await file.close();
  }
}

/** Takes record after record. */
class LogReader {
  metadata: Uint8Array | undefined;
  hardState: HardState | undefined;
  readonly entries: Entry[] = [];
  readonly snapshots: SnapshotMetadata[] = [];
  readonly past: Entry[] = [];
  term: Term | undefined;
  /** The index of the log's last entry, read or covered by a leader's snapshot. */
  end: number;
  readonly #from: RaftIndex;
  readonly #past: WantedPast;
  /** The last entry that was read, wanted or not. */
  #last: RaftIndex;
  /** Unknown before the first checksum record. */
  #crc: number | undefined;

  /** `first`: the index at which the first file begins. */
  constructor(from: RaftIndex, past: WantedPast, first: number) {
    this.end = Math.max(first - 1, 0);
    this.#from = from;
    this.#past = past;
    this.#last = past.after;
  }

  /** False if the log ends before this record, which was not written to its end. */
  add({ record, offset, maybeTorn }: Frame, path: string, isLast: boolean): boolean {
    if (record.type === RecordType.checksum) {
      if (this.#crc !== undefined && this.#crc !== record.crc)
        throw new EtcdWalError(path, offset, "a checksum that does not continue that of the file before");
      this.#crc = record.crc;
      return true;
    }
    this.#crc = nextCrc(this.#crc ?? 0, record.data);
    if (this.#crc !== record.crc) {
      if (isLast && maybeTorn) return false;
      throw new EtcdWalError(path, offset, "a checksum that does not fit");
    }
    try {
      this.#take(record.type, record.data, path, offset);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // The checksum was right, so it was written like this: by another program, or by a newer etcd.
      throw new EtcdWalError(path, offset, `a record whose content cannot be read (${error.message})`);
    }
    return true;
  }

  #take(type: RecordType, data: Uint8Array, path: string, offset: number): void {
    switch (type) {
      case RecordType.metadata:
        if (this.metadata && Buffer.compare(this.metadata, data) !== 0)
          throw new EtcdWalError(path, offset, "the metadata of another member");
        this.metadata = data.slice();
        return;
      case RecordType.hardState:
        this.hardState = decodeHardState(data);
        return;
      case RecordType.snapshot:
        this.#addSnapshot(decodeMark(data), path, offset);
        return;
      case RecordType.entry:
        // Not a view: it would keep all of the piece.
        this.#addEntry(decodeEntry(data.slice()), path, offset);
    }
  }

  /** What a leader's snapshot covers is not in the log, which goes on after it. */
  #addSnapshot(mark: SnapshotMetadata, path: string, offset: number): void {
    this.snapshots.push(mark);
    this.end = Math.max(this.end, mark.index);
    if (mark.index <= this.#last) return;
    if (mark.index <= this.#from) this.#failMissing(mark.index + 1, path, offset);
    this.entries.length = 0;
    this.#last = mark.index;
  }

  #addEntry(entry: Entry, path: string, offset: number): void {
    this.end = entry.index;
    if (entry.index <= this.#past.after) {
      this.entries.length = 0;
      return;
    }
    if (entry.index > this.#last + 1) this.#failMissing(entry.index, path, offset);
    this.#last = entry.index;
    if (entry.index === this.#from) this.term = entry.term;
    const isPast = entry.index <= this.#from;
    // It replaces whatever was there from its index on.
    const list = isPast ? this.past : this.entries;
    if (isPast) this.entries.length = 0;
    while (list.length > 0 && list.at(-1)!.index >= entry.index) list.pop();
    if (!isPast || this.#past.isWanted(entry)) list.push(entry);
  }

  #failMissing(before: number, path: string, offset: number): never {
    throw new EtcdWalError(path, offset, `entries are missing before ${before}`);
  }
}
