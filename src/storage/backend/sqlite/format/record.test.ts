import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeKeyValue, versionSize, writeVersion } from "../../../../codec/key-value.ts";
import { encodeWatchEvents } from "../../../../codec/watch.ts";
import { toBinaryKey } from "../../../../lib/binary-key.ts";
import { concatBytes } from "../../../../lib/bytes.ts";
import { type LeaseId, noLease, type Revision } from "../../../../lib/ids.ts";
import type { Version } from "../../backend.ts";
import { bytesOf } from "../../testing/history-builder.ts";
import { type RecordFields, tombstoneFields, versionFrom } from "./key-metadata.ts";
import {
  decodeKeyedRecord,
  decodeRecord,
  decodeRecords,
  encodeKeyedRecord,
  encodeRecord,
  fieldsOf,
  type Row,
} from "./record.ts";

interface Sample {
  readonly key: string;
  readonly value: string;
  readonly fields: RecordFields;
}

function sampleOf(key: string, value: string, changes: Partial<RecordFields> = {}): Sample {
  const lineage = { seq: 9, chain: 1, older: [4] };
  const metadata = { modRevision: 7 as Revision, sub: 0, createRevision: 3 as Revision, version: 2 };
  return {
    key,
    value,
    fields: { ...metadata, ...lineage, lease: noLease, valueBytes: value.length, ...changes },
  };
}

const max = Number.MAX_SAFE_INTEGER as Revision;
const largestFields = {
  modRevision: max,
  sub: max,
  createRevision: max,
  version: max,
  lease: -1n as LeaseId,
  seq: max,
  chain: max,
  older: [8, 7, 6, 5, 4, 3, 2, 1].map((step) => step * 2 ** 49),
};
const leases = [1n, 2n ** 28n, 2n ** 31n, 2n ** 32n, 2n ** 53n + 1n, 2n ** 63n - 1n, -(2n ** 63n)];

const shortSamples: readonly Sample[] = [
  sampleOf("key", "a value"),
  sampleOf("key", ""),
  sampleOf("", ""),
  sampleOf("\0\xff", "\0".repeat(130)),
  // With these lengths, the fields also add up if they are read from one byte further on.
  sampleOf("key", "four"),
  sampleOf("keys", "value"),
  sampleOf("key", "value", largestFields),
  sampleOf("key", "", tombstoneFields(7, 1, { seq: 9, chain: 0, older: [] })),
  ...leases.map((lease) => sampleOf("key", "value", { lease: lease as LeaseId })),
];
/** The last one does not fit into the encoder's shared buffer. */
const samples = [
  ...shortSamples,
  sampleOf("k".repeat(256), "v".repeat(2047)),
  sampleOf("k".repeat(70_000), "v"),
];

const recordOf = ({ key, value, fields }: Sample) =>
  encodeRecord(bytesOf(key), fields, bytesOf(value)).slice();
const contentOf = (row: Row): Sample => ({
  key: row.key,
  value: toBinaryKey(row.value),
  fields: fieldsOf(row),
});

function keyValueOf(version: Version, hasValue: boolean): Uint8Array {
  const bytes = new Uint8Array(versionSize(version, hasValue));
  assert.equal(writeVersion(bytes, 0, version, hasValue, true), bytes.length);
  return bytes;
}

function* bitFlips(bytes: Uint8Array): Generator<{ flipped: Uint8Array; at: number }> {
  for (let bit = 0; bit < 8 * bytes.length; bit++) {
    const flipped = bytes.slice();
    const at = bit >> 3;
    flipped[at]! ^= 1 << (bit & 7);
    yield { flipped, at };
  }
}

describe("a record", () => {
  it("is decoded as it was encoded, singly and in a batch", () => {
    const records = samples.map(recordOf);
    const singly = records.map((record) => contentOf(decodeRecord(record)!));
    assert.deepEqual(singly, samples);
    assert.deepEqual(decodeRecords(concatBytes(records))!.map(contentOf), samples);
  });

  it("is decoded with its key in another column", () => {
    for (const { key, fields } of samples) {
      const row = decodeKeyedRecord(bytesOf(key), encodeKeyedRecord(bytesOf(key), fields))!;
      assert.deepEqual(contentOf(row), { key, value: "", fields });
    }
  });

  it("yields the same KeyValue as the encoder", () => {
    const rows = samples.map((sample) => decodeRecord(recordOf(sample))!);
    for (const row of rows.filter((each) => each.isSelfContained(true))) {
      const plain = versionFrom(row, row.key, row.value);
      assert.deepEqual(keyValueOf(row, true), keyValueOf(plain, true));
      assert.deepEqual(keyValueOf(row, false), keyValueOf(plain, false));
    }
  });

  it("yields the same watch events as the encoder", () => {
    const rows = samples.map((sample) => decodeRecord(recordOf(sample))!);
    const stored = rows.filter((row) => row.isSelfContained(true));
    const events = stored.map((row) => {
      const kv = decodeKeyValue(keyValueOf(row, true));
      return { kind: "put" as const, kv, prevKv: kv };
    });
    const withWireForm = events.map((event, at) => ({ ...event, wireForm: stored[at] }));

    for (const withPrevKv of [false, true]) {
      assert.deepEqual(encodeWatchEvents(withWireForm, withPrevKv), encodeWatchEvents(events, withPrevKv));
    }
  });

  it("keeps numbers at each boundary of their encoded length", () => {
    for (let bits = 7; bits < 53; bits += 7) {
      for (const modRevision of [2 ** bits - 1, 2 ** bits] as Revision[]) {
        const sample = sampleOf("key", "value", { modRevision });
        assert.deepEqual(contentOf(decodeRecord(recordOf(sample))!), sample);
      }
    }
  });
});

describe("a record with any one bit flipped", () => {
  it("is rejected, or has its key and fields and is marked as corrupt", () => {
    for (const sample of shortSamples) {
      for (const { flipped, at } of bitFlips(recordOf(sample))) {
        const name = `byte ${at} of ${JSON.stringify([sample.key, sample.value])}`;
        const row = decodeRecord(flipped);
        if (at < sample.value.length) assert.ok(row, `${name}: a corrupt value loses its key`);
        if (row === undefined) continue;

        assert.ok(row.hasCorruptValue && !row.isSelfContained(true), name);
        assert.deepEqual([row.key, fieldsOf(row)], [sample.key, sample.fields], name);
      }
    }
  });

  it("is rejected if its key is in another column", () => {
    const key = bytesOf("key");
    const record = encodeKeyedRecord(key, sampleOf("key", "", largestFields).fields);
    for (const { flipped } of bitFlips(key)) assert.equal(decodeKeyedRecord(flipped, record), undefined);
    for (const { flipped } of bitFlips(record)) assert.equal(decodeKeyedRecord(key, flipped), undefined);
  });

  it("fails its batch", () => {
    const batch = concatBytes(shortSamples.map(recordOf));
    for (const { flipped } of bitFlips(batch)) assert.equal(decodeRecords(flipped), undefined);
  });
});
