/** etcd's bbolt database file. */
import assert from "node:assert/strict";
import { compareBytes } from "../../../src/lib/bytes.ts";
import { checkFile } from "../../../src/storage/bbolt/check-file.ts";
import { type BucketRoot, DatabaseFile } from "../../../src/storage/bbolt/database-file.ts";
import { BboltCorruptError } from "../../../src/storage/bbolt/format.ts";
import { readBuckets, readLeaves } from "../../../src/storage/bbolt/read-rows.ts";
import { databaseBytes, diskWith, path } from "../../../src/storage/bbolt/testing/random-database.ts";
import { repairMetaPages } from "../repair-meta-pages.ts";
import type { Target } from "../target.ts";

const row = (at: number, valueBytes: number) => ({
  key: Uint8Array.of(at >> 8, at),
  value: new Uint8Array(valueBytes).fill(at),
});

export function open(): Target {
  const rows = (count: number, valueBytes: number) =>
    Array.from({ length: count }, (_, at) => row(at, valueBytes));
  return {
    seeds: [
      databaseBytes([
        { name: "a", rows: rows(3, 5) },
        { name: "b", rows: [] },
      ]),
      // Includes branch pages and a value that spans several pages.
      databaseBytes([{ name: "key", rows: [...rows(20, 900), row(99, 5000)] }]),
    ],
    dictionary: [Uint8Array.of(1, 0), Uint8Array.of(2, 0), Uint8Array.of(0x10, 0), Uint8Array.of(0xff, 0xff)],
    inputBytesMax: 64 * 1024,
    repair: repairMetaPages,
    run: check,
  };
}

async function check(input: Uint8Array): Promise<void> {
  const disk = await diskWith(input);
  let reads = 0;
  disk.hook = ({ kind }) => {
    if (kind === "read") reads++;
    return undefined;
  };
  try {
    const file = await DatabaseFile.open(disk, path);
    const { problems } = await checkFile(file);
    for (const root of (await readBuckets(file)).values()) {
      await readInOrder(file, root).catch((error: unknown) => {
        const isMissed = error instanceof BboltCorruptError && problems.length === 0;
        assert.ok(!isMissed, `the check passed a file that cannot be read: ${error}`);
        throw error;
      });
    }
    await file.close();
  } catch (error) {
    if (!(error instanceof BboltCorruptError)) throw error;
  }
  assert.ok(reads < 10_000, `${reads} reads for ${input.length} bytes`);
}

/** bbolt has no row checksums, so the only possible check is that keys are unique and sorted. */
async function readInOrder(file: DatabaseFile, root: BucketRoot): Promise<void> {
  let last: Uint8Array | undefined;
  for await (const { rows } of readLeaves(file, root)) {
    for (const { key } of rows) {
      assert.ok(last === undefined || compareBytes(last, key) < 0, "keys were read out of order");
      last = key;
    }
  }
}
