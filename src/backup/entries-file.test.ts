import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { crc32 } from "node:zlib";
import { type Entry, EntryType } from "../codec/raftpb/entry.ts";
import { concatBytes } from "../lib/bytes.ts";
import type { RaftIndex, Revision, Term } from "../lib/ids.ts";
import { UnknownFormatError } from "../lib/unknown-format-error.ts";
import { type EntriesFile, EntriesFileError, EntriesWriter, readEntriesFile } from "./entries-file.ts";
import type { RecoveryPoint } from "./names.ts";

const entry = (index: number, dataBytes: number): Entry => ({
  type: index % 7 === 0 ? EntryType.confChange : EntryType.normal,
  term: 3 as Term,
  index: index as RaftIndex,
  data: new Uint8Array(dataBytes).fill(index),
});
const point = (index: number): RecoveryPoint => ({
  index: index as RaftIndex,
  revision: (index * 2) as Revision,
  atMs: 1_798_052_400_000 + index,
});

function fileOf(records: readonly (Entry | RecoveryPoint)[]): EntriesFile {
  const writer = new EntriesWriter();
  for (const record of records) {
    if ("data" in record) writer.addEntry(record);
    else writer.addRecoveryPoint(record);
  }
  return writer.finish();
}

const bytesOf = (file: EntriesFile): Uint8Array => concatBytes(file.chunks);
const read = (bytes: Uint8Array): (Entry | RecoveryPoint)[] =>
  [...readEntriesFile("a.log", bytes)].map((record) =>
    "entry" in record ? record.entry : record.recoveryPoint,
  );

describe("an entries file", () => {
  // Includes entries that fill a chunk, exceed a chunk, and are empty.
  const sizes = [10, 0, 300_000, 5, 262_100, 17, 1_000_000, 1];
  const entries = sizes.map((bytes, at) => entry(100 + at, bytes));
  const records = [...entries.slice(0, 3), point(102), ...entries.slice(3), point(107)];

  it("round-trips", () => {
    const file = fileOf(records);
    assert.equal(file.firstIndex, 100);
    assert.deepEqual([file.index, file.revision, file.atMs], [107, 214, point(107).atMs]);
    assert.equal(bytesOf(file).length, file.totalBytes);
    assert.deepEqual(read(bytesOf(file)), records);
  });

  it("reports its size after each entry", () => {
    const writer = new EntriesWriter();
    for (const one of entries) {
      const before = writer.bytes;
      writer.addEntry(one);
      assert.ok(writer.bytes >= before + one.data.length);
      assert.equal(writer.lastIndex, one.index);
    }
    writer.addRecoveryPoint(point(107));
    assert.equal(writer.finish().totalBytes, writer.bytes);
  });

  it("rejects a gap between entries and a missing final recovery point", () => {
    assert.throws(() => fileOf([entry(1, 1), entry(3, 1)]), /expected entry 2, got entry 3/);
    assert.throws(() => fileOf([entry(1, 1), point(2)]), /index 2 does not match the last entry, 1/);
    assert.throws(() => fileOf([entry(1, 1), point(1), entry(2, 1)]), /its recovery point/);
    assert.throws(() => fileOf([]), /its recovery point/);
  });

  it("is not reported as corrupt if it is intact and has another version", () => {
    const bytes = Buffer.from(bytesOf(fileOf([entry(1, 3), point(1)]))).fill(2, 8, 9);
    bytes.writeUInt32LE(crc32(bytes.subarray(0, -4)), bytes.length - 4);
    assert.throws(() => read(bytes), UnknownFormatError);
  });

  it("is rejected after any bit flip or truncation", () => {
    const bytes = bytesOf(fileOf([entry(1, 3), entry(2, 2), point(2)]));
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      const corrupted = Uint8Array.from(bytes);
      corrupted[bit >>> 3]! ^= 1 << (bit & 7);
      assert.throws(() => read(corrupted), EntriesFileError, `bit ${bit}`);
    }
    for (let length = 0; length < bytes.length; length++) {
      assert.throws(() => read(bytes.subarray(0, length)), EntriesFileError, `${length} bytes`);
    }
    assert.throws(
      () => read(bytes.subarray(0, bytes.length - 8)),
      /^EntriesFileError: a\.log: the file is corrupt/,
    );
  });
});
