/** Reads etcd's WAL, starting after the last entry applied to the database. */

import { DecodeError } from "../../codec/protowire-read.ts";
import { decodeEntry, decodeHardState } from "../../codec/raft-log.ts";
import type { Entry, HardState, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import type { Disk } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { type Frame, readFrames } from "./read-frames.ts";
import { EtcdWalError, nextCrc, RecordType } from "./record.ts";
import { parseSegmentNames, type SegmentName } from "./segment-names.ts";
import { decodeSnapshotRecord } from "./snapshot-record.ts";

export interface EtcdLog {
  /** Encoded etcdserverpb.Metadata: the member ID and cluster ID. */
  readonly metadata: Uint8Array;
  readonly hardState: HardState | undefined;
  /**
   * The consecutive entries after `from`, or after a later snapshot of a leader. The last ones may be
   * uncommitted.
   */
  readonly entries: readonly Entry[];
  /** Snapshot records in write order, without those that a crash has left unconfirmed. */
  readonly snapshots: readonly SnapshotMetadata[];
  /**
   * The entries up to `from` that match the `AppliedEntryFilter`. Undefined if the WAL does not reach back
   * that far, because etcd has purged it or installed a leader's snapshot.
   */
  readonly applied: readonly Entry[] | undefined;
  /** Term of the entry at `from`, or undefined if that entry was not read. */
  readonly term: Term | undefined;
}

/** Selects entries to return even though they are already applied to the database. */
export interface AppliedEntryFilter {
  readonly after: RaftIndex;
  readonly matches: (entry: Entry) => boolean;
}

/**
 * Reads the WAL in `dir`. `from` is the database's applied index.
 * @throws EtcdWalError if the WAL is corrupt, starts too late for `from`, or ends before `from` or the commit
 *   index.
 */
export async function readEtcdLog(
  disk: Disk,
  dir: string,
  from: RaftIndex,
  filter: AppliedEntryFilter = { after: from, matches: () => false },
): Promise<EtcdLog> {
  const segments = parseSegmentNames(await disk.list(dir));
  const first = segments.findLastIndex(({ index }) => index <= filter.after + 1);
  const needed = segments.slice(Math.max(first, 0));
  const startsTooLate = () => new EtcdWalError(dir, undefined, `no segment containing entry ${from + 1}`);
  const startIndex = needed[0]?.index;
  if (startIndex === undefined) throw startsTooLate();

  const read = async () => {
    const log = new LogReader(from, filter, startIndex);
    for (const [at, segment] of needed.entries()) {
      const previous = needed[at - 1];
      if (previous && segment.sequence !== previous.sequence + 1)
        throw new EtcdWalError(
          dir,
          undefined,
          `missing segment between ${previous.name} and ${segment.name}`,
        );
      await readSegment(disk, dir, segment, at === needed.length - 1, log);
    }
    return log;
  };
  // Zeros from a bad read look like the end of the log, so two reads must agree on it.
  const log = await confirmRead(read, {
    dropCaches: () => Promise.all(needed.map(({ name }) => disk.dropCache?.(`${dir}/${name}`))),
    findingOf: ({ end, hardState }) => [end, hardState?.term, hardState?.vote].join(),
  });
  if (log.metadata === undefined) throw new EtcdWalError(dir, undefined, "no metadata record");

  // A database is replaced only after the record of a leader's snapshot, which permits a purge.
  const continuesAfter = log.snapshots.reduce((last: number, { index }) => Math.max(last, index), from);
  if (startIndex > continuesAfter + 1) throw startsTooLate();

  checkEnd(dir, from, log);
  return { ...log, metadata: log.metadata };
}

/**
 * Every applied or committed entry was once in the WAL. If any is missing, this member may also have lost
 * state that it acknowledged to peers.
 */
function checkEnd(dir: string, from: RaftIndex, { end, hardState }: LogReader): void {
  const commit = hardState?.commit ?? 0;
  if (Math.max(from, commit) <= end) return;
  const reason =
    from > end ? `the database holds entries up to ${from}` : `entries up to ${commit} were committed`;
  throw new EtcdWalError(dir, undefined, `the log ends at entry ${end}, but ${reason}: entries are missing`);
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

/** Rebuilds the log from its records. */
class LogReader {
  metadata: Uint8Array | undefined;
  hardState: HardState | undefined;
  readonly entries: Entry[] = [];
  readonly snapshots: SnapshotMetadata[] = [];
  applied: Entry[] | undefined = [];
  term: Term | undefined;
  /** Index of the last entry, whether read from the WAL or covered by a leader's snapshot. */
  end: number;
  readonly #from: RaftIndex;
  readonly #filter: AppliedEntryFilter;
  /** Index of the last entry read, whether or not it was retained. */
  #last: number;
  /** Term of the last entry read; 0 before the first. */
  #lastTerm = 0;
  /** Snapshot records, until a commit index or an entry shows whether etcd has used them. */
  #unconfirmed: SnapshotMetadata[] = [];
  /** The running checksum. Undefined before the first checksum record. */
  #crc: number | undefined;

  /** `first` is the index at which the first segment starts. */
  constructor(from: RaftIndex, filter: AppliedEntryFilter, first: number) {
    this.end = Math.max(first - 1, 0);
    this.#from = from;
    this.#filter = filter;
    this.#last = filter.after;
    if (this.end > filter.after) this.#skipTo(this.end);
  }

  /** Processes one record. Returns false if it is a torn write, which ends the log. */
  add({ record, offset, maybeTorn }: Frame, path: string, isLast: boolean): boolean {
    if (record.type === RecordType.checksum) {
      if (this.#crc !== undefined && this.#crc !== record.crc)
        throw new EtcdWalError(path, offset, "checksum mismatch with the previous segment");
      this.#crc = record.crc;
      return true;
    }
    this.#crc = nextCrc(this.#crc ?? 0, record.data);
    if (this.#crc !== record.crc) {
      if (isLast && maybeTorn) return false;
      throw new EtcdWalError(path, offset, "checksum mismatch");
    }
    try {
      this.#handleRecord(record.type, record.data, path, offset);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      // The checksum matched, so the record was written this way, by another tool or a newer etcd.
      throw new EtcdWalError(path, offset, `malformed record data (${error.message})`);
    }
    return true;
  }

  #handleRecord(type: RecordType, data: Uint8Array, path: string, offset: number): void {
    switch (type) {
      case RecordType.metadata:
        if (this.metadata && Buffer.compare(this.metadata, data) !== 0)
          throw new EtcdWalError(path, offset, "metadata of a different member");
        this.metadata = data.slice();
        return;
      case RecordType.hardState:
        this.hardState = decodeHardState(data);
        this.#confirmUpTo(this.hardState.commit);
        return;
      case RecordType.snapshot:
        this.#unconfirmed.push(decodeSnapshotRecord(data));
        this.#confirmUpTo(this.hardState?.commit ?? 0);
        return;
      case RecordType.entry:
        // Copy the data: a view would retain the entire read buffer.
        this.#addEntry(decodeEntry(data.slice()), path, offset);
    }
  }

  /**
   * etcd records a leader's snapshot before the commit index that makes it valid. After a crash between the
   * two, it continues with its old entries, which it may have acknowledged.
   * @see etcd's `wal.ValidSnapshotEntries`.
   */
  #confirmUpTo(index: number): void {
    if (this.#unconfirmed.length === 0) return;

    for (const snapshot of this.#unconfirmed) if (snapshot.index <= index) this.#addSnapshot(snapshot);
    this.#unconfirmed = this.#unconfirmed.filter((snapshot) => snapshot.index > index);
  }

  #addSnapshot(snapshot: SnapshotMetadata): void {
    this.snapshots.push(snapshot);

    // A leader's snapshot replaces the entire log, also the uncommitted entries of an earlier term after it.
    const hasStaleEntries = this.#lastTerm > 0 && this.#lastTerm < snapshot.term;
    const isFromLeader = snapshot.index > this.end || hasStaleEntries;
    if (!isFromLeader) return;

    this.#skipTo(snapshot.index);
    this.#lastTerm = snapshot.term;
    if (snapshot.index === this.#from) this.term = snapshot.term;
  }

  /** The WAL lacks the entries up to `index`, and continues after it. */
  #skipTo(index: number): void {
    const { after } = this.#filter;
    const hasAllApplied = index > this.#from && this.#last >= this.#from;
    if (index <= after) this.applied &&= [];
    else if (!hasAllApplied) this.applied = undefined;

    this.entries.length = 0;
    this.end = index;
    this.#last = Math.max(index, after);
  }

  #addEntry(entry: Entry, path: string, offset: number): void {
    this.#confirmUpTo(entry.index - 1);
    this.#unconfirmed.length = 0;

    this.end = entry.index;
    this.#lastTerm = entry.term;
    if (entry.index <= this.#filter.after) {
      this.entries.length = 0;
      return;
    }
    if (entry.index > this.#last + 1)
      throw new EtcdWalError(path, offset, `entries are missing before ${entry.index}`);
    this.#last = entry.index;
    if (entry.index === this.#from) this.term = entry.term;
    const isApplied = entry.index <= this.#from;
    // An entry overwrites all entries at or after its index.
    const list = isApplied ? this.applied : this.entries;
    if (isApplied) this.entries.length = 0;
    if (list === undefined) return;

    while (list.length > 0 && list.at(-1)!.index >= entry.index) list.pop();
    if (!isApplied || this.#filter.matches(entry)) list.push(entry);
  }
}
