/** Opens or creates the WAL in a directory. */

import { sameBytes } from "../../lib/bytes.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { flushesDriveCache } from "../../runtime/disk/drive-cache.ts";
import { randomU32 } from "../../runtime/random.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { createSegment, type OpenSegment } from "./create-segment.ts";
import { GroupCommit } from "./group-commit.ts";
import { emptyLogState } from "./log-state.ts";
import { type ReadLogResult, readLog } from "./read-log.ts";
import { repairTail } from "./repair.ts";
import { listSegments, type SegmentList, segmentsFrom } from "./segment-list.ts";
import type { SegmentName } from "./segment-name.ts";
import { type SegmentFile, SegmentWriter, type SegmentWriterOptions } from "./segment-writer.ts";
import { TermRuns } from "./term-runs.ts";
import {
  type Wal,
  type WalContents,
  WalCorruptError,
  WalMetadataError,
  type WalOptions,
  withIoContext,
} from "./wal.ts";

const defaultSegmentBytes = 16 * 1024 * 1024;
/** A smaller segment would hold little more than its header and first frame. */
const segmentBytesMin = 4096;

export interface OpenedWal {
  readonly wal: Wal;
  readonly contents: WalContents;
}

/**
 * Opens the WAL, creating it if necessary, and returns the entries after `from`, the store's applied index. A
 * torn tail is truncated with a warning.
 *
 * The caller must hold the data directory lock, because two writers would corrupt the WAL.
 * @throws WalCorruptError if data is corrupt or missing.
 * @throws WalMetadataError if the WAL belongs to another member.
 * @throws UnknownFormatError if another version has written a segment that is read.
 * @throws WalIoError if a file operation fails.
 */
export async function openWal(options: WalOptions, from: RaftIndex): Promise<OpenedWal> {
  const { dir } = options;
  const settings = resolveOptions(options);
  const { disk, sync, onWarning } = settings;
  if (sync && disk === nodeDisk && !flushesDriveCache()) {
    onWarning("fsync does not flush the drive cache on this runtime; a power failure may lose data", {
      dir,
    });
  }

  await withIoContext("create directory", dir, disk.makeDir(dir));
  const list = await listSegments(disk, dir);
  for (const name of list.temporary) {
    await withIoContext("remove", `${dir}/${name}`, disk.remove(`${dir}/${name}`));
  }

  if (list.segments.length === 0) return createLog(settings, from);
  return openLog(settings, list, from);
}

/** Whether `dir` contains a WAL. */
export async function walExists(dir: string, disk: Disk = nodeDisk): Promise<boolean> {
  try {
    return (await listSegments(disk, dir)).segments.length > 0;
  } catch (error) {
    if ((error as { code?: unknown }).code === "ENOENT") return false;
    throw error;
  }
}

function resolveOptions(options: WalOptions): SegmentWriterOptions {
  return {
    disk: options.disk ?? nodeDisk,
    clock: options.clock ?? systemClock,
    dir: options.dir,
    segmentBytes: Math.max(options.segmentBytes ?? defaultSegmentBytes, segmentBytesMin),
    sync: options.sync ?? true,
    metadata: options.metadata,
    random: options.random ?? randomU32,
    onSync: options.onSync ?? (() => {}),
    onWarning: options.onWarning ?? (() => {}),
    whenFull: options.whenFull,
  };
}

async function createLog(settings: SegmentWriterOptions, from: RaftIndex): Promise<OpenedWal> {
  const state = emptyLogState(from);
  const { metadata, clock } = settings;
  const segment = await createSegment({
    ...settings,
    state,
    sequence: 0,
    salt: settings.random(),
    previousEnd: 0,
    previousChain: 0,
  });
  const writer = new SegmentWriter(settings, [], segment);
  const wal = new GroupCommit(writer, clock, state, new TermRuns());
  return { wal, contents: { ...state, metadata, entries: [], created: true } };
}

async function openLog(
  settings: SegmentWriterOptions,
  list: SegmentList,
  from: RaftIndex,
): Promise<OpenedWal> {
  const { disk, dir, clock } = settings;
  const segments = segmentsFrom(list.segments, from);
  const read = await readLog({ disk, clock, dir, segments, from, keepEntries: true });
  checkStart(dir, list, segments, read, from);

  const { state, terms, entries, metadataFound } = read.replay;
  const metadata = metadataFound!;
  const latestName = list.segments.at(-1)!;
  if (settings.metadata.length > 0 && !sameBytes(settings.metadata, metadata)) {
    throw new WalMetadataError(`${dir}/${latestName.name}`, metadata);
  }

  const path = `${dir}/${read.lastStart.name.name}`;
  const file = await withIoContext("open", path, disk.open(path, "write"));
  try {
    const latest = await prepareLatest(settings, read, file);
    const older = await statSegments(disk, dir, list.segments.slice(0, -1));
    const writer = new SegmentWriter({ ...settings, metadata }, older, latest);

    // If the store is older than these segments, it may have been copied back, together with the segments
    // before the gap.
    if (read.replay.base <= from) await removeLeftovers(settings, list);

    const wal = new GroupCommit(writer, clock, state, terms);
    return { wal, contents: { ...state, metadata, entries, created: false } };
  } catch (error) {
    // A recovery may move the segment, which it must not do while that is open.
    await file.close().catch(() => {});
    throw error;
  }
}

/** Checks that the entries read start directly after `from` or after a snapshot. */
function checkStart(
  dir: string,
  list: SegmentList,
  segments: readonly SegmentName[],
  { replay: { base, state } }: ReadLogResult,
  from: RaftIndex,
): void {
  const followsSnapshot = base <= (state.snapshot?.index ?? 0);
  if (base === from || followsSnapshot) return;

  const lastDetached = list.detached.at(-1);
  const missing = lastDetached === undefined ? "" : ` (the segment after ${lastDetached.name} is missing)`;
  const reason = `entries ${from + 1} to ${base} are missing${missing} before the start of the log`;
  throw new WalCorruptError(`${dir}/${segments[0]!.name}`, 0, reason);
}

/**
 * Repairs the tail of the latest segment, which `file` has open, and syncs it. A killed process may have left
 * data only in the page cache, and Raft will treat everything that was read as durable.
 */
async function prepareLatest(
  settings: SegmentWriterOptions,
  read: ReadLogResult,
  file: DiskFile,
): Promise<OpenSegment> {
  const { disk, dir, sync, onWarning } = settings;
  const { name, header } = read.lastStart;
  const path = `${dir}/${name.name}`;

  const { torn, end, chain, firstFrameEnd } = read.last;
  let { sizeBytes } = read.last;
  if (torn !== undefined) {
    await repairTail({ disk, dir, segment: name.name, file, torn, onWarning });
    sizeBytes = end;
  }

  if (sync) {
    await withIoContext("sync", path, file.sync());
    await withIoContext("sync the directory of", path, disk.syncDir(dir));
  }
  return { name, file, salt: header.salt, firstFrameEnd, position: end, chain, sizeBytes };
}

async function statSegments(disk: Disk, dir: string, names: readonly SegmentName[]): Promise<SegmentFile[]> {
  const files: SegmentFile[] = [];
  for (const name of names) {
    const path = `${dir}/${name.name}`;
    const file = await withIoContext("open", path, disk.open(path, "read"));
    try {
      files.push({ name, sizeBytes: await withIoContext("read", path, file.size()) });
    } finally {
      await file.close();
    }
  }
  return files;
}

/** Removes segments left by an interrupted removal, and `.broken` files whose segments no longer exist. */
async function removeLeftovers(settings: SegmentWriterOptions, list: SegmentList): Promise<void> {
  const { disk, dir, onWarning } = settings;
  const kept = new Set(list.segments.map((segment) => segment.name));
  const segmentOf = (brokenName: string) => brokenName.slice(0, brokenName.indexOf(".wal") + ".wal".length);
  const orphans = list.broken.filter((name) => !kept.has(segmentOf(name)));

  for (const name of [...list.detached.map((segment) => segment.name), ...orphans]) {
    onWarning("removing leftover WAL file", { path: `${dir}/${name}` });
    await withIoContext("remove", `${dir}/${name}`, disk.remove(`${dir}/${name}`));
  }
}
