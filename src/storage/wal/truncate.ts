/** Ends a WAL before its corrupt tail, and keeps its segments up to there. */
import type { HardState, LogPosition, SnapshotMetadata } from "../../codec/raftpb/entry.ts";
import { randomU32 } from "../../runtime/random.ts";
import { createSegment } from "./create-segment.ts";
import { allSegments, type FrameEnd, type WalFiles } from "./salvage.ts";
import { type DroppedBytes, lengthOf, restOf, savedBytesMin, saveTail } from "./save-tail.ts";
import { brokenName, type SegmentName, segmentName } from "./segment-name.ts";
import { withIoContext } from "./wal.ts";

export interface Truncation {
  /** The last frame that stays. Undefined if none does. */
  readonly frame: FrameEnd | undefined;
  /** Where the log ends after that frame. */
  readonly position: LogPosition;
  readonly metadata: Uint8Array;
  /** The records that continue the log, in order. */
  readonly snapshots: readonly SnapshotMetadata[];
  readonly hardState: HardState;
  /** The free disk space that a copy of all dropped bytes must leave. Default: none. */
  readonly keptBytes?: number;
}

export interface TailCopy {
  readonly path: string;
  /** False if it has only the first MiB, for lack of disk space. */
  readonly isComplete: boolean;
}

/**
 * Durably drops everything after a frame of a WAL that is not open. As in a rotation, the header of a new
 * segment records where the previous one ends. So one rename both drops the tail and adds the new records,
 * and no crash leaves a WAL that merely looks shorter.
 *
 * Resolves with a copy of the dropped bytes, or with undefined if none was saved.
 * @throws WalIoError
 */
export async function truncateWal(files: WalFiles, truncation: Truncation): Promise<TailCopy | undefined> {
  const { disk, dir } = files;
  const { frame, position, metadata, snapshots, hardState, keptBytes = 0 } = truncation;
  const pathOf = ({ name }: SegmentName) => `${dir}/${name}`;

  const segments = await allSegments(disk, dir);
  const keptCount = segments.findIndex((segment) => pathOf(segment) === frame?.path) + 1;
  const lastKept = segments[keptCount - 1];
  const later = segments.slice(keptCount);

  // A gap in the sequence detaches the old segments, which the next start then removes.
  const sequence = lastKept ? lastKept.sequence + 1 : segments.at(-1)!.sequence + 2;
  const next = segmentName(sequence, position.index + 1);

  const dropped = later.map((segment) => ({ path: pathOf(segment), from: 0 }));
  if (frame) dropped.unshift({ path: frame.path, from: frame.end });

  const copyName = brokenName((lastKept ?? next).name, frame?.end ?? 0);
  const copy = await saveDropped(files, copyName, dropped, keptBytes).catch(() => undefined);

  if (lastKept) await makeWayFor(files, pathOf(next), later.map(pathOf));

  const { file } = await createSegment({
    disk,
    dir,
    sync: true,
    metadata,
    state: { lastIndex: position.index, lastTerm: position.term, snapshot: undefined, hardState },
    snapshots,
    sequence,
    salt: randomU32(),
    previousEnd: frame?.end ?? 0,
    previousChain: frame?.chain ?? 0,
  });
  await file.close();

  if (frame) await removeAfter(files, frame);
  return copy;
}

/** Resolves with undefined if there are only zeros. */
async function saveDropped(
  files: WalFiles,
  name: string,
  dropped: readonly Omit<DroppedBytes, "to">[],
  keptBytes: number,
): Promise<TailCopy | undefined> {
  const { disk, dir } = files;
  const parts: DroppedBytes[] = [];
  for (const { path, from } of dropped) parts.push(await restOf(disk, path, from));

  const bytes = lengthOf(parts);
  if (bytes === 0) return undefined;

  const save = async (bytesMax: number) => ({
    path: await saveTail(files, name, parts, bytesMax),
    isComplete: bytesMax >= bytes,
  });
  if (bytes <= savedBytesMin) return save(bytes);

  const saveAll = async () => {
    // The truncation frees as much as the copy takes. Before that, the new segment must fit beside both.
    const freeBytes = (await disk.freeBytes?.(dir)) ?? Number.POSITIVE_INFINITY;
    const fits = freeBytes >= Math.max(keptBytes, bytes + savedBytesMin);
    return fits ? save(bytes) : undefined;
  };

  // The free space does not show every quota.
  const complete = await saveAll().catch(() => undefined);
  return complete ?? save(savedBytesMin);
}

/** The first of the `later` segments may be all that shows the loss, so it stays until `path` replaces it. */
async function makeWayFor({ disk }: WalFiles, path: string, later: readonly string[]): Promise<void> {
  const [first, ...others] = later;
  for (const other of others.reverse()) await withIoContext("remove", other, disk.remove(other));

  if (first === undefined || first === path) return;
  await withIoContext("rename", first, disk.rename(first, path));
}

/** Frees the space. Readers already stop where the next segment continues. */
async function removeAfter({ disk }: WalFiles, { path, end }: FrameEnd): Promise<void> {
  const file = await withIoContext("open", path, disk.open(path, "write"));
  try {
    await withIoContext("truncate", path, file.truncate(end));
    await withIoContext("sync", path, file.sync());
  } finally {
    await file.close();
  }
}
