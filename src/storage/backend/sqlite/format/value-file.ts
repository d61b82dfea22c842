/**
 * The format of `store.values`, which holds large values outside SQLite's pages, and reads from it. See
 * "Large values" in DESIGN.md.
 *
 * The file is an array of blocks without headers. A row of `log` whose value is stored there has a reference
 * as its stored value: decimal numbers in ASCII, "length crc32 crc32c start end start end ...". Each pair is
 * an extent. The record's checksum covers the reference, and the reference's CRC-32 covers the value.
 */
import { closeSync, openSync, readSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Arena, unclearedBytes } from "../../../../lib/arena.ts";
import { fromBinaryKey } from "../../../../lib/binary-key.ts";
import { isNoSpaceError } from "../../../../lib/disk.ts";
import { crc32 } from "../../../../runtime/crc32.ts";
import { claimOf } from "../../../../runtime/disk/dir-claim.ts";
import { noteGarbage } from "../../../../runtime/memory/memory-pressure.ts";
import type { ValueDigest } from "../../backend.ts";
import { BackendCorruptError, BackendIoError } from "../../errors.ts";
import type { Row } from "./record.ts";
import { largeValueBytesMin } from "./schema.ts";
import { corruptValue, verifyValue } from "./verify-row.ts";

export const blockBytes = 512;

/** Whether the row's stored value is a reference. */
export const hasLargeValue = ({ valueBytes }: Row): boolean => valueBytes >= largeValueBytesMin;

/** The blocks [start, end). */
export interface Extent {
  readonly start: number;
  readonly end: number;
}

export interface ValueReference extends ValueDigest {
  readonly crc32: number;
  readonly extents: readonly Extent[];
}

/** Returns the path of the value file that belongs to the database `file`. */
export const valueFileOf = (file: string): string => join(dirname(file), "store.values");

export const blocksOf = (bytes: number): number => Math.ceil(bytes / blockBytes);

export function formatReference({ valueBytes, crc32, crc32c, extents }: ValueReference): Uint8Array {
  let text = `${valueBytes} ${crc32} ${crc32c}`;
  for (const { start, end } of extents) text += ` ${start} ${end}`;
  return fromBinaryKey(text);
}

/**
 * Returns the reference in a row of `log`, or undefined if the value is in the row or the reference is
 * corrupt.
 */
export function referenceOf(row: Row): ValueReference | undefined {
  if (!hasLargeValue(row) || row.hasCorruptValue) return undefined;

  const numbers = numbersIn(row.bytes, row.start, row.keyAt);
  const extents: Extent[] = [];
  for (let i = 3; i < numbers.length; i += 2) {
    extents.push({ start: numbers[i]!, end: numbers[i + 1]! });
  }
  return { valueBytes: numbers[0]!, crc32: numbers[1]!, crc32c: numbers[2]!, extents };
}

const space = 0x20;
const digitZero = 0x30;

/** Parses the decimal numbers in the bytes [from, to). Strings would slow down a hash of large values. */
function numbersIn(bytes: Uint8Array, from: number, to: number): number[] {
  const numbers: number[] = [];
  let number = 0;
  for (let at = from; at < to; at++) {
    if (bytes[at] === space) {
      numbers.push(number);
      number = 0;
    } else {
      number = 10 * number + bytes[at]! - digitZero;
    }
  }
  numbers.push(number);
  return numbers;
}

/**
 * The file is opened on first use, when its directory may have been replaced.
 * @throws DirReplacedError, or a `node:fs` error.
 */
export function openValueFile(path: string, flags: string | number): number {
  claimOf(path)?.checkBlocking();
  return openSync(path, flags, 0o600);
}

/** Converts a `node:fs` error. */
export function toValueFileError(error: unknown, path: string): Error {
  const { code, message } = error as NodeJS.ErrnoException;
  if (code === "ENOENT") return new BackendCorruptError(path, "offset 0", "the file is missing", error);
  const isFull = isNoSpaceError(error);
  return new BackendIoError(path, isFull ? "no space left on the disk" : message, isFull, error);
}

export class ValueReader {
  readonly #file: string;
  readonly #path: string;
  /** Opened on the first read, because the file is created with the first large value. */
  #descriptor: number | undefined;

  /** `file` is the path of the database. */
  constructor(file: string) {
    this.#file = file;
    this.#path = valueFileOf(file);
  }

  /**
   * Returns the value of a row of `log`. It does not keep the row's buffer alive.
   * @throws BackendCorruptError if the value is corrupt; BackendIoError if the value file cannot be opened.
   */
  valueOf(row: Row, arena?: Arena): Uint8Array {
    verifyValue(row, this.#file);
    const reference = referenceOf(row);
    if (reference === undefined) return row.value;

    noteGarbage(reference.valueBytes);
    const bytes = arena?.allocate(reference.valueBytes) ?? unclearedBytes(reference.valueBytes);
    if (this.readVerified(reference, bytes)) return bytes;
    throw corruptValue(row, this.#path);
  }

  /** Like `valueOf` for a row with this reference, but discards the value. It resets `scratch`. */
  verify(row: Row, reference: ValueReference, scratch: Arena): void {
    scratch.reset();
    const isIntact = this.readVerified(reference, scratch.allocate(reference.valueBytes));
    if (!isIntact) throw corruptValue(row, this.#path);
  }

  /** Reads a value into an array of its length. Returns whether it is complete and passes its checksum. */
  readVerified(reference: ValueReference, into: Uint8Array): boolean {
    return this.read(reference.extents, into) && crc32(into) === reference.crc32;
  }

  /**
   * Reads `extents` until they end or `into` is full, without verification. Returns false at the end of the
   * file.
   */
  read(extents: readonly Extent[], into: Uint8Array): boolean {
    try {
      this.#descriptor ??= openValueFile(this.#path, "r");
      let at = 0;
      for (const { start, end } of extents) {
        // The distance from an offset in `into` to its offset in the file.
        const shift = start * blockBytes - at;
        const to = Math.min(into.length, at + (end - start) * blockBytes);
        while (at < to) {
          const count = readSync(this.#descriptor, into, at, to - at, at + shift);
          if (count === 0) return false;
          at += count;
        }
      }
      return true;
    } catch (error) {
      // As in the database, a block that stays unreadable is corrupt.
      if ((error as NodeJS.ErrnoException).code === "EIO")
        throw new BackendCorruptError(
          this.#path,
          `block ${extents[0]?.start}`,
          "a value is unreadable",
          error,
        );
      throw toValueFileError(error, this.#path);
    }
  }

  close(): void {
    if (this.#descriptor !== undefined) closeSync(this.#descriptor);
    this.#descriptor = undefined;
  }
}

/**
 * Lets the writer thread wait for the read that the main thread is running. That read may hold references
 * from before the last transaction, so the blocks that the transaction freed must not be overwritten yet.
 */
export class ReadEpoch {
  /** Odd during a read. */
  readonly #epoch: Int32Array;
  #depth = 0;

  /** Both threads pass the same four bytes. */
  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(4)) {
    this.#epoch = new Int32Array(memory);
  }

  enter(): void {
    if (this.#depth === 0) Atomics.add(this.#epoch, 0, 1);
    this.#depth++;
  }

  leave(): void {
    this.#depth--;
    if (this.#depth === 0) Atomics.add(this.#epoch, 0, 1);
  }

  /** Blocks until the read in progress, if any, has completed. It polls, so that reads need not notify it. */
  waitForRead(): void {
    const epoch = Atomics.load(this.#epoch, 0);
    if ((epoch & 1) === 0) return;
    while (Atomics.wait(this.#epoch, 0, epoch, 0.2) === "timed-out");
  }
}
