/** Reads what is left of a WAL that `openWal` rejects, and replaces such a WAL. */
import type { Entry, EntryType, HardState, LogPosition, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { sameBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { randomU32 } from "../../runtime/random.ts";
import { createSegment } from "./create-segment.ts";
import { FileWindow, type ReadableFile } from "./file-window.ts";
import {
  frameHeaderBytes,
  readFrameHeader,
  readSegmentHeader,
  rejectUnknownFormat,
  segmentHeaderBytes,
  unitBytes,
} from "./format.ts";
import { type RecordSink, readRecords } from "./records.ts";
import { listSegments } from "./segment-list.ts";
import { brokenSuffix, isReplacedSegment, keepsOffsets, type SegmentName } from "./segment-name.ts";
import { type FrameLocation, readFrame } from "./segment-reader.ts";
import { type BadFrame, classifyTail, viewOf } from "./tail.ts";
import { WalCorruptError, WalIoError, withIoContext } from "./wal.ts";

/** The unit in which the operating system reads files, and fails to. */
const pageBytes = 4096;

export interface WalFiles {
  readonly disk: Disk;
  readonly dir: string;
  readonly clock: Clock;
}

export interface SalvagedLog {
  /** Undefined if no segment's first frame is readable. */
  readonly metadata: Uint8Array | undefined;
  /** The last readable hard state. Its commit index is at most `last.index`. */
  readonly hardState: HardState | undefined;
  /** The entries that are known to continue the log at the requested position. */
  readonly entries: readonly Entry[];
  /** The last of `entries`, or else the requested position. */
  readonly last: LogPosition;
  /**
   * Where the readable records end. It is before `last` if the tail is lost, and after it if there is a gap.
   */
  readonly endIndex: number;
  /** A lower bound of the term there. */
  readonly endTerm: Term;
  /** The index of the last readable snapshot record, or 0. */
  readonly snapshotIndex: number;
  /** The unreadable data that may have held entries after `last`, or a later hard state. */
  readonly corruption: WalCorruptError | undefined;
  /** Whether `entries` and `hardState` are what an intact WAL would have returned. */
  readonly isComplete: boolean;
}

/**
 * Returns the log after `after`, from every valid frame. Changes nothing.
 * @throws as `scanWal`; WalCorruptError if the segments belong to different members; WalIoError if no page
 * with an entry can be read.
 */
export async function salvageWal(files: WalFiles, after: LogPosition): Promise<SalvagedLog> {
  const { sink, readError } = await scanWal(files, () => new Salvager(after));
  const log = sink.result();
  if (readError !== undefined && log.endIndex === 0) throw withoutReadableEntry(readError);
  return log;
}

/** Adds the ways out to the read error of a WAL in which no entry is readable. */
export function withoutReadableEntry(error: WalIoError): WalIoError {
  error.message +=
    ". No entry is readable: check the disk, or move the WAL's segments away to continue without them";
  return error;
}

export interface Scan<Sink> {
  /** The sink of the last pass. */
  readonly sink: Sink;
  /** Set if a page has stayed unreadable for `transientMsMax`. The sink has seen it as corrupt. */
  readonly readError?: WalIoError;
}

/**
 * Passes every readable record of the current WAL to a new sink, in order, also those that follow corrupt
 * frames. It repeats that until two passes agree, because a read that returns zeros looks like the end of the
 * log.
 * @throws WalIoError if a file cannot be opened; UnknownFormatError if another version has written a segment.
 */
export function scanWal<Sink extends SalvageSink>(
  files: WalFiles,
  createSink: () => Sink,
): Promise<Scan<Sink>> {
  return scanConfirmed(files, () => currentPaths(files), createSink);
}

/** Like `scanWal`, but reads only `segments`. */
export function scanSegments<Sink extends SalvageSink>(
  files: WalFiles,
  segments: readonly SegmentName[],
  createSink: () => Sink,
): Promise<Scan<Sink>> {
  const paths = segments.map(({ name }) => `${files.dir}/${name}`);
  return scanConfirmed(files, async () => paths, createSink);
}

async function scanConfirmed<Sink extends SalvageSink>(
  files: WalFiles,
  listPaths: () => Promise<string[]>,
  createSink: () => Sink,
): Promise<Scan<Sink>> {
  const { disk, clock } = files;
  const paths = await confirmRead(listPaths, { clock });

  // Checksums have confirmed the valid start of each segment, so only the rest is read from the disk again.
  let latest: readonly FrameCounts[] = [];
  const dropCaches = () =>
    Promise.all(paths.map((path, at) => disk.dropCache?.(path, latest[at]?.validBytes)));

  const readAll = async (skipsPages: boolean) => {
    const sink = createSink();
    const counts: FrameCounts[] = [];
    latest = counts;
    for (const [at, path] of paths.entries())
      counts.push(await readSegment(files, { path, nextPath: paths[at + 1] }, sink, skipsPages));
    return { sink, counts };
  };
  const confirmed = (skipsPages: boolean) =>
    confirmRead(() => readAll(skipsPages), {
      clock,
      dropCaches,
      findingOf: ({ counts }) => JSON.stringify(counts),
    });

  try {
    return { sink: (await confirmed(false)).sink };
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    return { sink: (await confirmed(true)).sink, readError: error };
  }
}

export const isUnreadable = (error: unknown): error is WalIoError =>
  error instanceof WalIoError && error.code === "EIO" && error.operation === "read";

/**
 * Passes the data of every readable entry to `onEntry`, more than once and in no useful order. That includes
 * entries that were overwritten, and those of replaced WALs. The data is valid only during the call.
 * @throws as `scanWal`.
 */
export async function scanEntries(
  files: WalFiles,
  onEntry: (type: EntryType, data: Uint8Array) => void,
): Promise<void> {
  const sink: SalvageSink = {
    ...ignoringSink,
    entry: (type, _term, _index, payload, from, to) => onEntry(type, payload.subarray(from, to)),
  };

  const listPaths = async () => {
    const { detached, segments, broken } = await listSegments(files.disk, files.dir);
    const current = [...detached, ...segments].map(({ name }) => name);
    return [...broken.filter(keepsOffsets), ...current].map((name) => `${files.dir}/${name}`);
  };
  await scanConfirmed(files, listPaths, () => sink);
}

/**
 * Passes on the entries after `after` that the WAL records as committed, in order, and keeps none of them in
 * memory. It confirms no read, so it may end early; `salvageWal` returns the rest.
 */
export async function scanCommitted(
  files: WalFiles,
  after: LogPosition,
  onEntry: (entry: Entry) => Promise<void> | undefined,
): Promise<void> {
  const salvager = new Salvager(after);
  const endFrame = async () => {
    for (const entry of salvager.takeCommitted()) await onEntry(entry);
  };
  const sink = Object.assign(salvager, { endFrame });

  const paths = await currentPaths(files);
  for (const [at, path] of paths.entries())
    await readSegment(files, { path, nextPath: paths[at + 1] }, sink, true);
}

/**
 * Returns the term of entry `index` in the log that `scanCommitted` and `salvageWal` return together, or
 * undefined if they lack it. Keeps no committed entry in memory.
 * @throws as `scanWal`.
 */
export async function salvageTerm(
  files: WalFiles,
  after: LogPosition,
  index: RaftIndex,
): Promise<Term | undefined> {
  const termIn = (entries: readonly Entry[]) => entries.find((entry) => entry.index === index)?.term;
  const createSink = () => {
    const salvager = new Salvager(after);
    const found: { term?: Term | undefined } = {};
    const endFrame = async () => {
      const term = termIn(salvager.takeCommitted());
      found.term ??= term;
    };
    return Object.assign(salvager, { endFrame, found });
  };

  const { sink } = await scanWal(files, createSink);
  return sink.found.term ?? termIn(sink.result().entries);
}

/**
 * Returns the index of the first readable entry in `segment`, or undefined if it has none. That is above the
 * index in its name if the log starts with a snapshot. It reads no further, and confirms no read.
 */
export async function firstIndexIn(files: WalFiles, segment: SegmentName): Promise<RaftIndex | undefined> {
  let first: RaftIndex | undefined;
  const sink: SalvageSink = {
    ...ignoringSink,
    entry(_type, _term, index) {
      first ??= index;
    },
    isDone: () => first !== undefined,
  };

  await readSegment(files, { path: `${files.dir}/${segment.name}` }, sink, true);
  return first;
}

export interface SalvageSink extends RecordSink {
  unreadable(error: WalCorruptError): void;
  /** Whether the rest of the segment may be skipped. */
  isDone?(): boolean;
  /** Called after the records of each valid frame. The next read waits for it. */
  endFrame?(frame: FrameEnd): Promise<void> | undefined;
}

/** Where a valid frame ends, and the checksum with which the next one continues the chain. */
export interface FrameEnd {
  readonly path: string;
  readonly end: number;
  readonly chain: number;
}

export const ignoringSink: SalvageSink = {
  metadata() {},
  hardState() {},
  snapshot() {},
  position() {},
  entry() {},
  unreadable() {},
};

/** What a pass has found in one segment. A run of invalid frames counts as one gap. */
interface FrameCounts {
  valid: number;
  gaps: number;
  /** The length of the part before the first invalid byte. */
  validBytes: number;
}

function readSegment(
  { disk, clock }: Omit<WalFiles, "dir">,
  { path, nextPath }: { readonly path: string; readonly nextPath?: string | undefined },
  sink: SalvageSink,
  skipsPages: boolean,
): Promise<FrameCounts> {
  const isContinuedAt = async (end: number, chain: number | undefined) => {
    if (nextPath === undefined) return false;

    const next = await withWindow(disk, nextPath, skipsPages, async (window) =>
      readSegmentHeader(viewOf(await window.bytes(0, segmentHeaderBytes))),
    );
    return typeof next !== "string" && next.header.previousEnd === end && next.header.previousChain === chain;
  };

  return withWindow(disk, path, skipsPages, (window) => readFrames(window, sink, clock, isContinuedAt));
}

async function withWindow<T>(
  disk: Disk,
  path: string,
  skipsPages: boolean,
  use: (window: FileWindow) => Promise<T>,
): Promise<T> {
  const file = await withIoContext("open", path, disk.open(path, "read"));
  try {
    return await use(await FileWindow.create(skipsPages ? withoutBadPages(file) : file, path));
  } finally {
    await file.close();
  }
}

/** Returns garbage for each page that fails with EIO. Zeros would look like the end of the log. */
function withoutBadPages(file: DiskFile): ReadableFile {
  const read = (into: Uint8Array, position: number): Promise<number> =>
    file.read(into, position).catch(async (error) => {
      if (error.code !== "EIO") throw error;

      const firstBytes = pageBytes - (position % pageBytes);
      if (into.length <= firstBytes) return into.fill(0xee).length;

      let count = 0;
      for (let from = 0, to = firstBytes; from < into.length; from = to, to += pageBytes)
        count += await read(into.subarray(from, to), position + from);
      return count;
    });
  return { size: () => file.size(), read };
}

export async function allSegments(disk: Disk, dir: string): Promise<SegmentName[]> {
  const { detached, segments } = await listSegments(disk, dir);
  return [...detached, ...segments];
}

async function currentPaths({ disk, dir }: WalFiles): Promise<string[]> {
  return (await allSegments(disk, dir)).map(({ name }) => `${dir}/${name}`);
}

/**
 * Frames are aligned, and name their salt and offset, so the next one can be found after a corrupt one.
 * @param isContinuedAt Whether the next segment continues the frame that ends there. A truncation has then
 * dropped the rest, which a crash may have left in the file.
 */
async function readFrames(
  window: FileWindow,
  sink: SalvageSink,
  clock: Clock,
  isContinuedAt: (end: number, chain: number | undefined) => Promise<boolean>,
): Promise<FrameCounts> {
  const counts = { valid: 0, gaps: 0, validBytes: 0 };
  const unreadable = (offset: number, reason: string) => {
    counts.gaps++;
    sink.unreadable(new WalCorruptError(window.path, offset, reason));
  };
  const endsSegment = (frame: BadFrame, chain: number | undefined) =>
    endsLog(window, frame, clock).then((isEnd) => isEnd || isContinuedAt(frame.position, chain));

  const head = viewOf(await window.bytes(0, segmentHeaderBytes));
  rejectUnknownFormat(head, window.path);

  const start = readSegmentHeader(head);
  let known: Pick<FrameLocation, "salt" | "chain"> | undefined;
  if (typeof start !== "string") {
    known = { salt: start.header.salt, chain: start.checksum };
    counts.validBytes = segmentHeaderBytes;
  }

  // Earlier segments may be missing, so every segment starts like the data after a corrupt frame.
  unreadable(0, "missing or corrupt data before the first valid frame");
  let isSearching = true;
  let position = segmentHeaderBytes;

  while (position + frameHeaderBytes <= window.sizeBytes && !sink.isDone?.()) {
    const headerView = viewOf(await window.bytes(position, frameHeaderBytes));
    const location = claimedLocation(headerView, position, known?.salt);
    const frame = await readFrame(window, location, clock);

    if ("payload" in frame) {
      const breaksChain = !isSearching && location.chain !== known?.chain;
      if (breaksChain) unreadable(position, "broken frame checksum chain");

      readRecords(frame.payload, sink);
      known = { salt: location.salt, chain: frame.header.headerChecksum };
      isSearching = false;

      const end = position + frameHeaderBytes + frame.payload.length;
      countFrame(counts, position, end);
      position = end;

      await sink.endFrame?.({ path: window.path, end, chain: known.chain });
      continue;
    }

    if (!isSearching) {
      if (await endsSegment(frame, known?.chain)) break;
      unreadable(position, frame.reason);
      isSearching = true;
    }
    position += unitBytes;
  }
  return counts;
}

function countFrame(counts: FrameCounts, position: number, end: number): void {
  counts.valid++;
  if (position === counts.validBytes) counts.validBytes = end;
}

/**
 * Returns the chain value that a frame's header claims for itself, and likewise its salt unless that is
 * known.
 */
function claimedLocation(
  headerView: DataView,
  position: number,
  knownSalt: number | undefined,
): FrameLocation {
  const salt = knownSalt ?? headerView.getUint32(4, true);
  const header = readFrameHeader(headerView, 0, salt, position);
  const chain = typeof header === "string" ? 0 : header.chain;
  return { position, salt, chain };
}

/** Whether an invalid frame is the clean or torn end of the log, as opposed to corruption. */
async function endsLog(window: FileWindow, frame: BadFrame, clock: Clock): Promise<boolean> {
  try {
    await classifyTail(window, frame, clock);
    return true;
  } catch (error) {
    if (error instanceof WalCorruptError) return false;
    throw error;
  }
}

/**
 * Like `WalReplay`, but records may be missing anywhere. They may have overwritten entries that were read
 * before them.
 */
class Salvager implements SalvageSink {
  #after: LogPosition;
  readonly #entries: Entry[] = [];
  #metadata: Uint8Array | undefined;
  #hardState: HardState | undefined;
  #snapshotIndex = 0;
  /** The current segment. Each starts with a call of `unreadable`. */
  #path = "";
  /** The end of the log according to the latest record. */
  #end = { index: 0, term: 0 };
  /** The latest commit index that was written while the log was known to end with `#entries`. */
  #commit = 0;
  /**
   * Whether the WAL has a different entry at `#after`, so that the following ones are from another leader.
   */
  #hasConflict = false;
  /** Whether data was unreadable since the last record that shows where the log ends. */
  #followsUnreadable = false;
  /** Unreadable data that no later record has made irrelevant, for the entries and for the hard state. */
  #hidesEntries: WalCorruptError | undefined;
  #hidesHardState: WalCorruptError | undefined;

  constructor(after: LogPosition) {
    this.#after = after;
  }

  result(): SalvagedLog {
    const { index, term } = this.#entries.at(-1) ?? this.#after;
    const state = this.#hardState;
    const commit = Math.max(this.#after.index, Math.min(this.#commit, index)) as RaftIndex;
    const corruption = this.#hidesEntries ?? this.#hidesHardState;
    const endIndex = Math.max(this.#end.index, state?.commit ?? 0);
    return {
      metadata: this.#metadata,
      hardState: state && { ...state, commit },
      entries: this.#entries,
      last: { index, term },
      endIndex,
      endTerm: this.#end.term as Term,
      snapshotIndex: this.#snapshotIndex,
      corruption,
      isComplete: this.#metadata !== undefined && !corruption && this.#isAtEnd && endIndex === index,
    };
  }

  /** Removes the entries that no leader can overwrite, and continues as if a database had them. */
  takeCommitted(): Entry[] {
    const committed = this.#entries.splice(0, Math.max(0, this.#commit - this.#after.index));
    this.#after = committed.at(-1) ?? this.#after;
    return committed;
  }

  get #isAtEnd(): boolean {
    const { index, term } = this.#entries.at(-1) ?? this.#after;
    return index === this.#end.index && term === this.#end.term;
  }

  unreadable(error: WalCorruptError): void {
    this.#path = error.file;
    this.#followsUnreadable = true;
    this.#hidesEntries ??= error;
    this.#hidesHardState ??= error;
  }

  metadata(metadata: Uint8Array): void {
    if (this.#metadata !== undefined && !sameBytes(this.#metadata, metadata))
      throw new WalCorruptError(this.#path, 0, "metadata mismatch with the previous segment");
    this.#metadata = metadata;
  }

  hardState(state: HardState): void {
    this.#hardState = state;
    this.#hidesHardState = undefined;
    if (this.#isAtEnd && !this.#hidesEntries) this.#commit = state.commit;
  }

  position(index: RaftIndex, term: Term): void {
    this.#continueIn(term);
    this.#reach(index, term);
    if (index <= this.#after.index || this.#isAtEnd) this.#hidesEntries = undefined;
  }

  /**
   * If the term has changed within unreadable data, its leader may have overwritten the conflicting entry.
   */
  #continueIn(term: Term): void {
    if (this.#followsUnreadable && term !== this.#end.term) this.#hasConflict = false;
    this.#followsUnreadable = false;
  }

  #reach(index: RaftIndex, term: Term): void {
    this.#end = { index, term };
    if (index > this.#after.index) return;

    this.#entries.length = 0;
    this.#hasConflict = index === this.#after.index && term !== this.#after.term;
  }

  snapshot({ index, term }: SnapshotMetadata): void {
    this.#snapshotIndex = index;
    const at = index - this.#after.index;
    const entry = this.#entries[at - 1];
    const hasOtherTerm = entry !== undefined && entry.term !== term;
    const conflicts = at === 0 ? this.#hasConflict : hasOtherTerm;

    if (conflicts) this.#entries.length = 0;
    if (!conflicts && index <= this.#end.index) return;

    // A leader's snapshot ends the log, but the member's own may be followed by the entries in unreadable
    // data.
    if (this.#followsUnreadable) this.#reach(index, term);
    else this.position(index, term);
  }

  entry(type: EntryType, term: Term, index: RaftIndex, payload: Uint8Array, from: number, to: number): void {
    const at = index - this.#after.index - 1;
    const previous = at === 0 ? this.#after : this.#entries[at - 1];
    this.#continueIn(term);

    // Neighbors of one term come from one leader, whatever was written between them.
    const isCertain = at === 0 || !this.#hidesEntries || term === previous?.term;
    const continuesLog = previous !== undefined && previous.term <= term && !this.#hasConflict;
    if (continuesLog && isCertain) {
      this.#entries.length = at;
      this.#entries.push({ type, term, index, data: payload.slice(from, to) });
    }
    this.position(index, term);
  }
}

export interface ReplacementLog {
  readonly metadata: Uint8Array;
  /** The store's position, after which `entries` start. Undefined if nothing was applied. */
  readonly snapshot: SnapshotMetadata | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
}

/**
 * Atomically and durably replaces the WAL, which must not be open. The old segments are kept as `.broken`
 * files until the new segment is removed, and so are those that it has replaced earlier. Returns their paths
 * by their former names.
 * @throws WalIoError
 */
export async function replaceWal({ disk, dir }: WalFiles, log: ReplacementLog): Promise<Map<string, string>> {
  const { snapshot, hardState } = log;
  const old = await allSegments(disk, dir);
  const { broken } = await listSegments(disk, dir);
  const { name, file } = await createSegment({
    ...log,
    disk,
    dir,
    sync: true,
    state: {
      lastIndex: snapshot?.index ?? (0 as RaftIndex),
      lastTerm: snapshot?.term ?? (0 as Term),
      hardState,
      snapshot,
    },
    // The gap in the sequence detaches the old segments.
    sequence: (old.at(-1)?.sequence ?? 0) + 2,
    salt: randomU32(),
    previousEnd: 0,
    previousChain: 0,
  });
  await file.close();

  const kept = new Map(old.map((one) => [one.name, `${dir}/${name.name}.${one.name}${brokenSuffix}`]));
  for (const [from, to] of kept) await withIoContext("rename", to, disk.rename(`${dir}/${from}`, to));

  // They may have the only copy of the entries after a gap, and a bump replaces the WAL again at once.
  for (const earlier of broken.filter(isReplacedSegment)) {
    const to = `${dir}/${earlier.replace(/^.*?\.wal/, name.name)}`;
    await withIoContext("rename", to, disk.rename(`${dir}/${earlier}`, to));
  }
  await withIoContext("sync", dir, disk.syncDir(dir));
  return kept;
}
