/** Reads the records of one segment in chunks, because a segment is 64 MB and may be mostly zeros. */
import type { DiskFile } from "../../lib/disk.ts";
import { decodeRecord, EtcdWalError, frameHeaderBytes, readFrameLength, type WalRecord } from "./record.ts";

const chunkBytes = 1024 * 1024;
/** The unit in which disks write atomically. */
const sectorBytes = 512;

export interface Frame {
  readonly record: WalRecord;
  /** File offset of the frame. */
  readonly offset: number;
  /** Whether the frame contains an all-zero sector, which suggests a torn write. */
  readonly maybeTorn: boolean;
}

/**
 * Yields the frames of a segment in batches. In the last segment (`isLast`), a torn write ends the iteration.
 * @throws EtcdWalError if any other frame is malformed or extends past the end of the file.
 */
export async function* readFrames(file: DiskFile, path: string, isLast: boolean): AsyncGenerator<Frame[]> {
  const size = await file.size();
  let buffer = new Uint8Array(0);
  let start = 0; // file offset of the buffer
  for (;;) {
    const { frames, used, needed } = parseFrames(buffer, { start, size, path, isLast });
    if (frames.length > 0) yield frames;
    if (needed === 0) return;

    const rest = buffer.subarray(used);
    start += used;
    const next = new Uint8Array(Math.min(rest.length + Math.max(chunkBytes, needed), size - start));
    next.set(rest);
    await file.read(next.subarray(rest.length), start + rest.length);
    if (next.length === rest.length) return; // end of file
    buffer = next;
  }
}

interface BufferContext {
  readonly start: number;
  readonly size: number;
  readonly path: string;
  readonly isLast: boolean;
}

/**
 * Parses the complete frames in `buffer`. `used` is the number of bytes consumed. `needed` is the number of
 * bytes required to continue, or 0 at the end of the segment.
 */
function parseFrames(
  buffer: Uint8Array,
  context: BufferContext,
): { frames: Frame[]; used: number; needed: number } {
  const { start, size, path, isLast } = context;
  const view = new DataView(buffer.buffer, buffer.byteOffset, buffer.byteLength);
  const frames: Frame[] = [];
  let at = 0;

  while (start + at + frameHeaderBytes <= size) {
    if (at + frameHeaderBytes > buffer.length) return { frames, used: at, needed: frameHeaderBytes };
    const length = readFrameLength(view, at);
    if (length === undefined) break;

    const offset = start + at;
    const bytes = frameHeaderBytes + length.recordBytes + length.paddingBytes;
    if (offset + bytes > size) {
      if (isLast) break;
      throw new EtcdWalError(path, offset, "record extending past the end of the file");
    }
    if (at + bytes > buffer.length) return { frames, used: at, needed: bytes };

    const body = buffer.subarray(at + frameHeaderBytes, at + bytes);
    const frame = decodeFrame(body, length.recordBytes, offset, context);
    if (frame === undefined) break;
    frames.push(frame);
    at += bytes;
  }
  return { frames, used: at, needed: 0 };
}

/**
 * Decodes the record and padding of the frame at file offset `offset`. Returns undefined for a torn write.
 */
function decodeFrame(
  body: Uint8Array,
  recordBytes: number,
  offset: number,
  { path, isLast }: BufferContext,
): Frame | undefined {
  const maybeTorn = hasZeroSector(body, offset + frameHeaderBytes);
  try {
    return { record: decodeRecord(body.subarray(0, recordBytes)), offset, maybeTorn };
  } catch (error) {
    if (isLast && maybeTorn) return undefined;
    throw new EtcdWalError(path, offset, `malformed record (${(error as Error).message})`);
  }
}

/** Whether `bytes`, located at file offset `offset`, are all zero within any one sector. */
function hasZeroSector(bytes: Uint8Array, offset: number): boolean {
  let at = 0;
  while (at < bytes.length) {
    const end = Math.min(bytes.length, at + sectorBytes - ((offset + at) % sectorBytes));
    let zeros = at;
    while (zeros < end && bytes[zeros] === 0) zeros++;
    if (zeros === end) return true;
    at = end;
  }
  return false;
}
