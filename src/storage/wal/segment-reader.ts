/** Reads and verifies one segment. */
import type { Clock } from "../../lib/clock.ts";
import { crc32cOfView } from "../../lib/crc32c.ts";
import type { Disk, DiskFile } from "../../lib/disk.ts";
import { FileWindow } from "./file-window.ts";
import {
  type FrameHeader,
  frameHeaderBytes,
  frameTargetBytes,
  paddingBytesMin,
  readFrameHeader,
  readSegmentHeader,
  rejectUnknownFormat,
  type SegmentHeader,
  segmentHeaderBytes,
} from "./format.ts";
import { applyMask } from "./mask.ts";
import { RecordKind } from "./records.ts";
import type { SegmentName } from "./segment-name.ts";
import { type BadFrame, classifyTail, type TornTail, viewOf } from "./tail.ts";
import { WalCorruptError, withIoContext } from "./wal.ts";

export interface SegmentStart {
  readonly name: SegmentName;
  readonly header: SegmentHeader;
  /** The segment header's checksum, which starts the frame chain. */
  readonly checksum: number;
}

/** The result of reading a segment. */
export interface ReadSegmentResult {
  /**
   * End offset of the first frame. `end` and `chain` are the end offset and header checksum of the last
   * frame.
   */
  readonly firstFrameEnd: number;
  readonly end: number;
  readonly chain: number;
  readonly sizeBytes: number;
  readonly frames: number;
  readonly torn: TornTail | undefined;
}

/**
 * Reads and validates a segment's header.
 * @throws WalCorruptError, WalIoError or UnknownFormatError.
 */
export async function readSegmentStart(disk: Disk, dir: string, name: SegmentName): Promise<SegmentStart> {
  const path = `${dir}/${name.name}`;
  const bytes = new Uint8Array(segmentHeaderBytes);
  const file = await withIoContext("open", path, disk.open(path, "read"));
  let count: number;
  try {
    count = await withIoContext("read", path, file.read(bytes, 0));
  } finally {
    await file.close();
  }

  const view = viewOf(bytes.subarray(0, count));
  rejectUnknownFormat(view, path);

  const found = readSegmentHeader(view);
  if (typeof found === "string") throw new WalCorruptError(path, 0, found);

  const { header, checksum } = found;
  if (header.sequence !== name.sequence || header.firstIndex !== name.firstIndex) {
    throw new WalCorruptError(path, 0, "file name does not match the segment header (was the file renamed?)");
  }
  return { name, header, checksum };
}

export interface ReadSegmentOptions {
  readonly file: DiskFile;
  readonly path: string;
  readonly start: SegmentStart;
  /** The next segment, whose header records where this one ends. Undefined for the latest segment. */
  readonly next: SegmentStart | undefined;
  readonly clock: Clock;
  /** @see Disk.dropCache */
  readonly dropCache: (from: number) => Promise<void> | undefined;
  /**
   * Called with each frame's payload and its file offset. Must return true if it retains views into
   * `payload`, which is otherwise overwritten.
   */
  readonly onPayload: (payload: Uint8Array, position: number) => boolean;
}

/**
 * Verifies each frame of a segment and passes its payload to `onPayload`. Only the latest segment may have a
 * torn tail.
 * @throws WalCorruptError for any other invalid frame; WalIoError if the file cannot be read.
 */
export async function readSegment(options: ReadSegmentOptions): Promise<ReadSegmentResult> {
  const { start, next, clock, path } = options;
  let window = await FileWindow.create(options.file, path);
  let position = segmentHeaderBytes;
  let chain = start.checksum;
  let firstFrameEnd = position;
  let frames = 0;
  let torn: TornTail | undefined;
  let rereadAt = 0;

  const end = next?.header.previousEnd ?? Number.POSITIVE_INFINITY;
  while (position < end) {
    const frame = await readFrame(window, { position, salt: start.header.salt, chain }, clock);
    if ("payload" in frame) {
      const retainsPayload = options.onPayload(frame.payload, position + frameHeaderBytes);
      if (retainsPayload) window.pin();

      position += frameHeaderBytes + frame.payload.length;
      chain = frame.header.headerChecksum;
      if (frames === 0) firstFrameEnd = position;
      frames++;
      continue;
    }

    const mayBeTail = next === undefined && frames > 0;
    if (!mayBeTail) throw new WalCorruptError(path, position, frame.reason);

    const isConfirmed = rereadAt === position;
    if (isConfirmed) {
      torn = await classifyTail(window, frame, clock);
      break;
    }

    // A read that returns zeros or ends early looks like the end of the log, after which everything is
    // overwritten.
    rereadAt = position;
    await options.dropCache(position);
    window = await FileWindow.create(options.file, path);
  }

  verifyEnd(options, position, chain);
  return { firstFrameEnd, end: position, chain, sizeBytes: window.sizeBytes, frames, torn };
}

/** @throws WalCorruptError if the header of the next segment records another end for this one. */
function verifyEnd({ path, next }: ReadSegmentOptions, end: number, chain: number): void {
  if (next === undefined) return;

  const { previousEnd, previousChain } = next.header;
  if (end === previousEnd && chain === previousChain) return;
  throw new WalCorruptError(path, end, `segment end does not match the next segment (${next.name.name})`);
}

/** A frame's file offset, and the values that its header must have. */
export interface FrameLocation {
  readonly position: number;
  readonly salt: number;
  readonly chain: number;
}

/**
 * Reads the frame at `location`, or returns a `BadFrame` that describes why it is invalid.
 * @throws WalCorruptError if the header is valid but does not continue the checksum chain.
 */
export async function readFrame(
  window: FileWindow,
  location: FrameLocation,
  clock: Clock,
): Promise<{ header: FrameHeader; payload: Uint8Array } | BadFrame> {
  const { position, salt, chain } = location;
  const headerBytes = await window.bytes(position, frameHeaderBytes);
  if (headerBytes.length < frameHeaderBytes) {
    return { position, salt, reason: "truncated frame header", header: "truncated" };
  }

  const header = readFrameHeader(viewOf(headerBytes), 0, salt, position);
  if (header === "zeros") return { position, salt, reason: "zeroed frame header", header };
  if (header === "invalid") return { position, salt, reason: "invalid frame header", header };
  if (header.chain !== chain) {
    throw new WalCorruptError(window.path, position, "broken frame checksum chain");
  }

  const frameBytes = frameHeaderBytes + header.payloadBytes;
  const frame = await window.bytes(position, frameBytes);
  if (frame.length < frameBytes) return { position, salt, reason: "truncated frame", header };

  // A write that stopped within the last bytes of its padding has all its records, as the checksum then
  // proves.
  const lastNonZero = frame.subarray(-paddingBytesMin).findLastIndex((byte) => byte !== 0);
  const trailingZeros = paddingBytesMin - 1 - lastNonZero;
  const writtenBytes = trailingZeros < paddingBytesMin ? frameBytes - trailingZeros : frameBytes;

  const view = viewOf(frame);
  applyMask(view, frameBytes, header.mask);
  frame.fill(RecordKind.end, writtenBytes);
  const checksum = await checksumOf(view, clock);
  if (checksum !== header.payloadChecksum) {
    // Restore the on-disk bytes, which the caller checks for unwritten sectors.
    applyMask(view, frameBytes, header.mask);
    frame.fill(0, writtenBytes);
    return { position, salt, reason: "frame checksum mismatch", header };
  }
  return { header, payload: frame.subarray(frameHeaderBytes) };
}

/** Computes a payload's checksum. For very large payloads, it yields to the event loop between steps. */
async function checksumOf(view: DataView, clock: Clock): Promise<number> {
  let checksum = 0;
  let at = frameHeaderBytes;
  for (;;) {
    const end = Math.min(at + frameTargetBytes, view.byteLength);
    checksum = crc32cOfView(view, at, end, checksum);
    if (end === view.byteLength) return checksum;
    at = end;
    await new Promise<void>((resolve) => clock.nextIteration(resolve));
  }
}
