/**
 * Finds the pages in a -wal file as SQLite's recovery does: the frames count up to the last commit before the
 * first frame that fails its checksum.
 * @see https://sqlite.org/fileformat2.html, "WAL File Format"
 */
import { readSync } from "node:fs";

const fileHeaderBytes = 32;
const frameHeaderBytes = 24;
/** The lowest bit is added if the checksums read big-endian words. */
const magic = 0x377f0682;

/** Reads until `into` is full or the file ends. Returns the number of bytes read. */
export function readFully(descriptor: number, into: Uint8Array, offset: number): number {
  let filled = 0;
  while (filled < into.length) {
    const count = readSync(descriptor, into, filled, into.length - filled, offset + filled);
    if (count === 0) break;
    filled += count;
  }
  return filled;
}

/**
 * Maps the number of each page in the -wal file to the byte offset of its latest committed version.
 * @throws A `node:fs` error.
 */
export function committedFrames(descriptor: number, pageSize: number): Map<number, number> {
  const committed = new Map<number, number>();
  const header = new DataView(new ArrayBuffer(fileHeaderBytes));
  readFully(descriptor, new Uint8Array(header.buffer), 0);

  const isKnownFormat = (header.getUint32(0) & ~1) === magic && header.getUint32(8) === pageSize;
  if (!isKnownFormat) return committed;

  const checksum = new RunningChecksum(header.getUint32(0) === magic);
  checksum.add(header, 0, 24);
  if (!checksum.isStoredAt(header, 24)) return committed;

  const bytes = new Uint8Array(frameHeaderBytes + pageSize);
  const frame = new DataView(bytes.buffer);
  const transaction = new Map<number, number>();
  for (let at = fileHeaderBytes; readFully(descriptor, bytes, at) === bytes.length; at += bytes.length) {
    checksum.add(frame, 0, 8);
    checksum.add(frame, frameHeaderBytes, bytes.length);
    const hasSalts = frame.getBigUint64(8) === header.getBigUint64(16);
    if (!hasSalts || !checksum.isStoredAt(frame, 16)) break;

    transaction.set(frame.getUint32(0), at + frameHeaderBytes);
    const isCommit = frame.getUint32(4) !== 0;
    if (!isCommit) continue;

    for (const [page, offset] of transaction) committed.set(page, offset);
    transaction.clear();
  }
  return committed;
}

/** The checksum of a frame continues that of the previous one. */
class RunningChecksum {
  readonly #isLittleEndian: boolean;
  #first = 0;
  #second = 0;

  constructor(isLittleEndian: boolean) {
    this.#isLittleEndian = isLittleEndian;
  }

  add(view: DataView, from: number, to: number): void {
    let first = this.#first;
    let second = this.#second;
    for (let at = from; at < to; at += 8) {
      first = (first + view.getInt32(at, this.#isLittleEndian) + second) | 0;
      second = (second + view.getInt32(at + 4, this.#isLittleEndian) + first) | 0;
    }
    this.#first = first;
    this.#second = second;
  }

  isStoredAt(view: DataView, at: number): boolean {
    return view.getInt32(at) === this.#first && view.getInt32(at + 4) === this.#second;
  }
}
