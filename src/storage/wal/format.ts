/**
 * The segment header and frame header formats; see the diagram in DESIGN.md. All numbers are little-endian.
 */

import { crc32cOfView } from "../../lib/crc32c.ts";
import { UnknownFormatError } from "../../lib/unknown-format-error.ts";

const formatVersion = 1;

/** Frames are aligned to this many bytes, so that a header never spans two sectors. */
export const unitBytes = 32;
/** The unit in which disks write atomically. */
export const sectorBytes = 512;

export const segmentHeaderBytes = 64;
export const frameHeaderBytes = 32;

/**
 * Minimum padding at the end of a frame. Padding is never zero on disk and writes proceed front to back, so a
 * frame that ends in zeros is incomplete.
 */
export const paddingBytesMin = 8;

/**
 * A frame is closed once it reaches this size, which bounds the cost of one flush and one read step. A single
 * larger entry produces a larger frame.
 */
export const frameTargetBytes = 4 * 1024 * 1024;
/** Maximum frame size. A larger length indicates corruption. */
export const frameMaxBytes = 1024 * 1024 * 1024;

/** "etclwal\n" as two 32-bit words. */
const segmentMagicLow = 0x6c637465;
const segmentMagicHigh = 0x0a6c6177;
/** "WALF": the frame was synced before the next one was written. */
const frameMagicDurable = 0x464c4157;
/** "WALf": the frame was written with syncing disabled. */
const frameMagicUnsynced = 0x664c4157;

/** Whether `head`, the start of a file, has the magic number of a segment. */
export function hasSegmentMagic(head: ArrayBufferView): boolean {
  const view = new DataView(head.buffer, head.byteOffset, head.byteLength);
  return (
    head.byteLength >= 8 &&
    view.getUint32(0, true) === segmentMagicLow &&
    view.getUint32(4, true) === segmentMagicHigh
  );
}

/** The first 64 bytes of a segment. */
export interface SegmentHeader {
  /** The segment's sequence number, starting at 0. */
  readonly sequence: number;
  /** Index of the first entry after those in earlier segments. */
  readonly firstIndex: number;
  /**
   * A random 32-bit value that distinguishes this segment's frames from client data that resembles a frame.
   */
  readonly salt: number;
  /**
   * End offset of the previous segment's last frame. `previousChain` is that frame's header checksum. Both
   * are 0 in the first segment.
   */
  readonly previousEnd: number;
  readonly previousChain: number;
}

export interface FrameHeader {
  /** False if the writer did not wait for earlier frames to become durable. */
  readonly durable: boolean;
  readonly payloadBytes: number;
  /** XORed with each 32-bit word of the payload on disk (see mask.ts). */
  readonly mask: number;
  /** `headerChecksum` of the previous frame or, for the first frame, the segment header's checksum. */
  readonly chain: number;
  /** Checksum of the unmasked payload. */
  readonly payloadChecksum: number;
  readonly headerChecksum: number;
}

export type FrameHeaderResult = FrameHeader | "zeros" | "invalid";

export function roundUpToUnit(bytes: number): number {
  return Math.ceil(bytes / unitBytes) * unitBytes;
}

/** Writes a segment header to the first 64 bytes of `view`. Returns its checksum, which starts the chain. */
export function writeSegmentHeader(view: DataView, header: SegmentHeader): number {
  view.setUint32(0, segmentMagicLow, true);
  view.setUint32(4, segmentMagicHigh, true);
  view.setUint32(8, formatVersion, true);
  view.setUint32(12, header.salt, true);
  view.setBigUint64(16, BigInt(header.sequence), true);
  view.setBigUint64(24, BigInt(header.firstIndex), true);
  view.setBigUint64(32, BigInt(header.previousEnd), true);
  view.setUint32(40, header.previousChain, true);
  for (let at = 44; at < 60; at += 4) view.setUint32(at, 0, true);
  const checksum = crc32cOfView(view, 0, 60);
  view.setUint32(60, checksum, true);
  return checksum;
}

const isHeaderIntact = (view: DataView): boolean => view.getUint32(60, true) === crc32cOfView(view, 0, 60);

/**
 * Every format must keep the magic number, the version and the header's checksum in place. Otherwise it could
 * not be told from corruption.
 * @param view The start of the segment `path`.
 * @throws UnknownFormatError if the header is intact, and has another version.
 */
export function rejectUnknownFormat(view: DataView, path: string): void {
  const hasHeader = view.byteLength >= segmentHeaderBytes && hasSegmentMagic(view);
  if (!hasHeader || !isHeaderIntact(view)) return;

  const version = view.getUint32(8, true);
  if (version !== formatVersion)
    throw new UnknownFormatError(`the WAL segment ${path}`, version, formatVersion);
}

/**
 * Parses a segment header that has passed `rejectUnknownFormat`. Returns an error message if it is invalid.
 */
export function readSegmentHeader(view: DataView): { header: SegmentHeader; checksum: number } | string {
  if (view.byteLength < segmentHeaderBytes) return "truncated segment header";
  if (!hasSegmentMagic(view)) return "invalid segment magic number";
  if (!isHeaderIntact(view)) return "segment header checksum mismatch";
  const header: SegmentHeader = {
    salt: view.getUint32(12, true),
    sequence: Number(view.getBigUint64(16, true)),
    firstIndex: Number(view.getBigUint64(24, true)),
    previousEnd: Number(view.getBigUint64(32, true)),
    previousChain: view.getUint32(40, true),
  };
  return { header, checksum: view.getUint32(60, true) };
}

/**
 * Writes a frame header to the first 32 bytes of `view`. `position` is the frame's file offset. Returns the
 * header checksum, which continues the chain.
 */
export function writeFrameHeader(
  view: DataView,
  salt: number,
  position: number,
  header: Omit<FrameHeader, "headerChecksum">,
): number {
  view.setUint32(0, header.durable ? frameMagicDurable : frameMagicUnsynced, true);
  view.setUint32(4, salt, true);
  view.setUint32(8, position / unitBytes, true);
  view.setUint32(12, header.payloadBytes, true);
  view.setUint32(16, header.mask, true);
  view.setUint32(20, header.chain, true);
  view.setUint32(24, header.payloadChecksum, true);
  const checksum = crc32cOfView(view, 0, 28);
  view.setUint32(28, checksum, true);
  return checksum;
}

/**
 * Parses the 32 bytes at `at` as the header of a frame at file offset `position` in the segment with `salt`.
 */
export function readFrameHeader(
  view: DataView,
  at: number,
  salt: number,
  position: number,
): FrameHeaderResult {
  const magic = view.getUint32(at, true);
  if (magic !== frameMagicDurable && magic !== frameMagicUnsynced) {
    return magic === 0 && isZero(view, at, at + frameHeaderBytes) ? "zeros" : "invalid";
  }
  if (view.getUint32(at + 4, true) !== salt) return "invalid";
  if (view.getUint32(at + 8, true) !== position / unitBytes) return "invalid";
  const headerChecksum = crc32cOfView(view, at, at + 28);
  if (view.getUint32(at + 28, true) !== headerChecksum) return "invalid";
  const payloadBytes = view.getUint32(at + 12, true);
  if (payloadBytes === 0 || payloadBytes > frameMaxBytes || payloadBytes % unitBytes !== 0) return "invalid";
  return {
    durable: magic === frameMagicDurable,
    payloadBytes,
    mask: view.getUint32(at + 16, true),
    chain: view.getUint32(at + 20, true),
    payloadChecksum: view.getUint32(at + 24, true),
    headerChecksum,
  };
}

/** Whether all bytes in [start, end) are zero. */
export function isZero(view: DataView, start: number, end: number): boolean {
  let at = start;
  for (; at + 4 <= end; at += 4) if (view.getInt32(at, true) !== 0) return false;
  for (; at < end; at++) if (view.getUint8(at) !== 0) return false;
  return true;
}
