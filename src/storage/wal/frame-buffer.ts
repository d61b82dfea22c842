/**
 * A frame under construction. Records are encoded directly into the write buffer and checksummed
 * incrementally, so that a flush only has to add the header.
 */

import { entryOverheadBytes, writeEntry } from "../../codec/entry-record.ts";
import type { Entry } from "../../codec/raftpb/entry.ts";
import { assert } from "../../lib/assert.ts";
import { crc32cOfView } from "../../lib/crc32c.ts";
import {
  frameHeaderBytes,
  frameMaxBytes,
  paddingBytesMin,
  roundUpToUnit,
  sectorBytes,
  writeFrameHeader,
} from "./format.ts";
import { applyMask, chooseMask } from "./mask.ts";
import { RecordKind } from "./records.ts";

const initialBytes = 64 * 1024;
/** The buffer is halved after this many consecutive frames that use less than a quarter of it. */
const smallFramesMax = 64;

export interface FrameLocation {
  /** File offset of the frame. */
  readonly position: number;
  readonly salt: number;
  readonly chain: number;
  /** Whether all earlier frames are known to be durable. */
  readonly durable: boolean;
  /**
   * The bytes of the frame's first sector that precede the frame and are already on disk. They are rewritten
   * along with it.
   */
  readonly sectorPrefix: Uint8Array;
}

export class FrameBuffer {
  /** One sector reserved for `sectorPrefix`, followed by the frame. */
  #buffer = new ArrayBuffer(sectorBytes + initialBytes);
  #bytes = new Uint8Array(this.#buffer, sectorBytes);
  #view = new DataView(this.#buffer, sectorBytes);
  /** End of the records, relative to the start of the frame header. */
  #end = frameHeaderBytes;
  #checksummedEnd = frameHeaderBytes;
  #checksum = 0;
  #smallFrames = 0;
  /** `headerChecksum` of the finished frame. */
  chain = 0;

  get empty(): boolean {
    return this.#end === frameHeaderBytes;
  }

  /** The current frame size in bytes, including header and padding. */
  get size(): number {
    return roundUpToUnit(this.#end + paddingBytesMin);
  }

  addEntry(entry: Entry): void {
    this.#reserve(entryOverheadBytes + entry.data.length);
    this.#end = writeEntry(this.#bytes, this.#end, entry);
  }

  addRecord(record: Uint8Array): void {
    this.#reserve(record.length);
    this.#bytes.set(record, this.#end);
    this.#end += record.length;
  }

  /**
   * Adds the bytes appended since the last call to the checksum and returns a view of them, valid until the
   * next call. Called after each batch to keep this work out of the flush.
   */
  updateChecksum(): Uint8Array {
    const from = this.#checksummedEnd;
    this.#checksum = crc32cOfView(this.#view, from, this.#end, this.#checksum);
    this.#checksummedEnd = this.#end;
    return this.#bytes.subarray(from, this.#end);
  }

  /**
   * Pads the frame and writes its header. Returns the bytes to write: `location.sectorPrefix`, the frame, and
   * `zeros(frameEnd)` zero bytes. They alias this buffer, so do not call `clear` until the write completes.
   */
  finish(
    location: FrameLocation,
    zeros: (frameEnd: number) => number,
  ): { frameBytes: number; bytes: Uint8Array } {
    const frameBytes = roundUpToUnit(this.#end + paddingBytesMin);
    assert(frameBytes <= frameMaxBytes, `wal: frame of ${frameBytes} bytes exceeds the maximum size`);
    const zeroBytes = zeros(location.position + frameBytes);
    this.#reserve(frameBytes + zeroBytes - this.#end);
    this.#bytes.fill(RecordKind.end, this.#end, frameBytes);
    this.#end = frameBytes;
    this.updateChecksum();
    const mask = chooseMask(this.#view, frameBytes, location.position, location.salt);
    applyMask(this.#view, frameBytes, mask);
    this.chain = writeFrameHeader(this.#view, location.salt, location.position, {
      durable: location.durable,
      payloadBytes: frameBytes - frameHeaderBytes,
      mask,
      chain: location.chain,
      payloadChecksum: this.#checksum,
    });
    this.#bytes.fill(0, frameBytes, frameBytes + zeroBytes);
    const start = sectorBytes - location.sectorPrefix.length;
    const bytes = new Uint8Array(this.#buffer, start, location.sectorPrefix.length + frameBytes + zeroBytes);
    bytes.set(location.sectorPrefix);
    return { frameBytes, bytes };
  }

  /** Resets the buffer for the next frame. */
  clear(): void {
    this.#smallFrames = this.#end * 4 < this.#bytes.length ? this.#smallFrames + 1 : 0;
    if (this.#smallFrames >= smallFramesMax && this.#bytes.length > initialBytes) {
      this.#allocate(this.#bytes.length / 2);
      this.#smallFrames = 0;
    }
    this.#end = frameHeaderBytes;
    this.#checksummedEnd = frameHeaderBytes;
    this.#checksum = 0;
  }

  #reserve(bytes: number): void {
    const needed = this.#end + bytes;
    if (needed <= this.#bytes.length) return;
    let size = this.#bytes.length;
    while (size < needed) size *= 2;
    const previous = this.#bytes;
    this.#allocate(size);
    this.#bytes.set(previous.subarray(0, this.#end));
  }

  #allocate(bytes: number): void {
    this.#buffer = new ArrayBuffer(sectorBytes + bytes);
    this.#bytes = new Uint8Array(this.#buffer, sectorBytes);
    this.#view = new DataView(this.#buffer, sectorBytes);
  }
}
