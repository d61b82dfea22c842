/** Reads a sequence of segments to the end of the WAL. Shared by `open.ts` and `verify.ts`. */

import { sameBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import type { Disk } from "../../lib/disk.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { confirmRead } from "../../runtime/disk/confirm-read.ts";
import { WalReplay } from "./replay.ts";
import type { SegmentName } from "./segment-name.ts";
import {
  type ReadSegmentResult,
  readSegment,
  readSegmentStart,
  type SegmentStart,
} from "./segment-reader.ts";
import { WalCorruptError, withIoContext } from "./wal.ts";

export interface ReadLogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly dir: string;
  /** The segments to read: non-empty, consecutive, and ending with the latest. */
  readonly segments: readonly SegmentName[];
  /** Entries up to this index are not retained. */
  readonly from: RaftIndex;
  /** False when only verifying the WAL, so that memory use does not grow with its size. */
  readonly keepEntries: boolean;
  /** Called after each segment is read, and again if the read is repeated. */
  readonly onSegment?: (start: SegmentStart, read: ReadSegmentResult, replay: WalReplay) => void;
}

export interface ReadLogResult {
  readonly replay: WalReplay;
  /** The latest segment. */
  readonly last: ReadSegmentResult;
  readonly lastStart: SegmentStart;
}

/**
 * Replays the segments in order and verifies them. A torn tail is reported in the result, not repaired. After
 * an error, all segments are read again to confirm it.
 * @throws WalCorruptError if data is corrupt or missing; WalIoError if a file cannot be read.
 */
export function readLog(options: ReadLogOptions): Promise<ReadLogResult> {
  const { disk, dir, segments, clock } = options;
  const paths = segments.map(({ name }) => `${dir}/${name}`);

  let corruption: WalCorruptError | undefined;
  const read = () =>
    readOnce(options).catch((error: unknown) => {
      corruption = error instanceof WalCorruptError ? error : undefined;
      throw error;
    });

  // Checksums have confirmed everything before corrupt data, so only the rest is read from the disk again.
  const dropCaches = () => {
    const unconfirmed = paths.filter((path) => corruption === undefined || path >= corruption.file);
    const offsetIn = (path: string) => (path === corruption?.file ? corruption.offset : 0);
    return Promise.all(unconfirmed.map((path) => disk.dropCache?.(path, offsetIn(path))));
  };
  return confirmRead(read, { clock, dropCaches });
}

async function readOnce(options: ReadLogOptions): Promise<ReadLogResult> {
  const { disk, dir, segments, clock, from } = options;
  let start = await readSegmentStart(disk, dir, segments[0]!);
  const replay = new WalReplay((start.header.firstIndex - 1) as RaftIndex, from, options.keepEntries);
  for (let i = 0; ; i++) {
    const following = segments[i + 1];
    const next = following === undefined ? undefined : await readSegmentStart(disk, dir, following);
    const path = `${dir}/${start.name.name}`;
    const before = replay.metadataFound;
    const read = await replaySegment(disk, path, start, next, clock, replay);
    checkMetadata(path, before, replay.metadataFound);
    options.onSegment?.(start, read, replay);
    if (next === undefined) {
      checkEnd(path, read, replay);
      return { replay, last: read, lastStart: start };
    }
    start = next;
  }
}

async function replaySegment(
  disk: Disk,
  path: string,
  start: SegmentStart,
  next: SegmentStart | undefined,
  clock: Clock,
  replay: WalReplay,
): Promise<ReadSegmentResult> {
  const file = await withIoContext("open", path, disk.open(path, "read"));
  try {
    return await readSegment({
      file,
      path,
      start,
      next,
      clock,
      dropCache: (from) => disk.dropCache?.(path, from),
      onPayload: (payload, position) => replay.payload(path, position, payload),
    });
  } finally {
    await file.close();
  }
}

function checkMetadata(path: string, before: Uint8Array | undefined, found: Uint8Array | undefined): void {
  if (found === undefined) throw new WalCorruptError(path, 0, "missing segment metadata");
  if (before !== undefined && !sameBytes(before, found)) {
    throw new WalCorruptError(path, 0, "metadata mismatch with the previous segment");
  }
}

/**
 * Checks that the log reaches the commit and applied indexes. A commit index is always written after the
 * entries that it covers.
 */
function checkEnd(path: string, { end }: ReadSegmentResult, { state, base }: WalReplay): void {
  const commit = state.hardState?.commit ?? 0;
  if (commit > state.lastIndex) {
    const reason = `the log ends with entry ${state.lastIndex}, but entries up to ${commit} were committed,`;
    throw new WalCorruptError(path, end, reason);
  }
  if (state.lastIndex < base) {
    const reason = `the log ends with entry ${state.lastIndex}, but entries up to ${base} were applied,`;
    throw new WalCorruptError(path, end, reason);
  }
}
