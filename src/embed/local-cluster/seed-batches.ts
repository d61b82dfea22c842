/**
 * Holds the keys of a seed as encoded puts. Parsed keys take twice the memory and keep the text of their
 * file, which would add to that of the growing store.
 */
import { checkFilled, lengthFieldSize, writeLength } from "../../codec/protowire-write.ts";
import { writeBinaryKey } from "../../lib/binary-key.ts";
import type { FileKey } from "../../provision/file/key-list.ts";

/** Puts that are in flight together. They are from one file. */
export interface SeedBatch {
  readonly file: string;
  /** One `PutRequest` after the other. */
  readonly bytes: Uint8Array;
  /** The offset after each request. */
  readonly ends: readonly number[];
  /** How many of the keys name a lease in the file. */
  readonly leasedCount: number;
}

const batchKeysMax = 500;
const batchBytesMax = 1024 * 1024;
const keyTag = 0x0a;
const valueTag = 0x12;

export function seedBatches(keys: readonly FileKey[]): SeedBatch[] {
  const batches: SeedBatch[] = [];
  let from = 0;
  let size = 0;
  for (let to = 1; to <= keys.length; to++) {
    const { key, value, source } = keys[to - 1]!;
    size += fieldSize(key) + fieldSize(value);
    const isFull = to - from === batchKeysMax || size >= batchBytesMax;
    if (!isFull && keys[to]?.source === source) continue;

    batches.push(batchOf(keys.slice(from, to), size));
    from = to;
    size = 0;
  }
  return batches;
}

function batchOf(keys: readonly FileKey[], size: number): SeedBatch {
  const bytes = new Uint8Array(size);
  const ends: number[] = [];
  let at = 0;
  let leasedCount = 0;
  for (const { key, value, lease } of keys) {
    at = writeField(bytes, at, keyTag, key);
    at = writeField(bytes, at, valueTag, value);
    ends.push(at);
    if (lease !== undefined) leasedCount++;
  }
  return { file: keys[0]!.source.name, bytes: checkFilled(bytes, at), ends, leasedCount };
}

const fieldSize = (binary: string): number => (binary === "" ? 0 : lengthFieldSize(binary.length));

const writeField = (bytes: Uint8Array, at: number, tag: number, binary: string): number =>
  binary === "" ? at : writeBinaryKey(bytes, writeLength(bytes, at, tag, binary.length), binary);
