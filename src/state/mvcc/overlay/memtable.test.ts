import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { noLease } from "../../../lib/ids.ts";
import type { Version } from "../../../storage/backend/backend.ts";
import { bytes } from "../testing/requests.ts";
import { HotCache } from "./hot-cache.ts";
import { Memtable } from "./memtable.ts";
import type { RowBlock } from "./row-block.ts";
import { RowCache } from "./row-cache.ts";

const content = { createRevision: 2 as Revision, version: 1, lease: noLease, value: bytes("v") };

describe("KeyChain", () => {
  it("finds the version at any revision in few steps", () => {
    const memtable = new Memtable(1 as Revision);
    const chain = memtable.addChain("k", bytes("k"), false);
    const count = 5000;
    // Two changes at every third revision; the second one must be found.
    for (let i = 0; i < count; i++) memtable.append(chain, (3 * (i >> 1) + 3) as Revision, i & 1, content);
    for (let revision = 0; revision < (3 * count) / 2 + 3; revision += 7) {
      const expected = memtable.versions.findLast((v) => v.modRevision <= revision);
      assert.equal(chain.at(revision as Revision), expected, `at ${revision}`);
    }
    let moves = 0;
    for (let version = chain.latest; version !== undefined; version = version.jump) moves++;
    assert.ok(moves <= 26, `${moves} skip links from end to end`);
  });

  it("does not retain the large buffer that a key and value arrived in", () => {
    const memtable = new Memtable(1 as Revision);
    const chunk = new Uint8Array(65536).fill(7);
    const chain = memtable.addChain("k", chunk.subarray(100, 101), false);
    const value = chunk.subarray(200, 210);
    const version = memtable.append(chain, 2 as Revision, 0, { ...content, value });
    assert.equal(version.keyBytes.buffer.byteLength, 1);
    assert.equal(version.value.buffer.byteLength, 10);
    assert.deepEqual(version.value, value);
    const message = new Uint8Array(300);
    const own = memtable.append(chain, 3 as Revision, 0, { ...content, value: message.subarray(40) });
    assert.equal(own.value.buffer, message.buffer, "a view that fills most of its buffer is not copied");
  });

  it("shares the buffer of large values, and counts all of it once", () => {
    const memtable = new Memtable(1 as Revision);
    const chain = memtable.addChain("k", bytes("k"), false);
    const chunk = new Uint8Array(500_000);
    const put = (start: number, end: number) =>
      memtable.append(chain, 2 as Revision, 0, { ...content, value: chunk.subarray(start, end) }).value;
    for (const start of [0, 100_000, 200_000]) {
      assert.equal(put(start, start + 100_000).buffer, chunk.buffer);
      assert.ok(memtable.bytes >= 500_000 && memtable.bytes < 501_000, `${memtable.bytes} bytes`);
    }
  });

  it("copies few of the values that fill a buffer, and keeps few buffers that hold one value", () => {
    const memtable = new Memtable(1 as Revision);
    const chain = memtable.addChain("k", bytes("k"), false);
    const countShared = (bufferOf: () => Uint8Array) =>
      Array.from({ length: 80 }, (_, i) => bufferOf().subarray(i * 2000, (i + 1) * 2000)).filter(
        (value) => memtable.append(chain, 2 as Revision, 0, { ...content, value }).value === value,
      ).length;
    const full = new Uint8Array(160_000);
    assert.deepEqual([countShared(() => full), countShared(() => new Uint8Array(160_000))], [71, 8]);
  });

  it("does not pass a shared buffer on to the row cache, which outlives it", () => {
    const retainedBytes: number[] = [];
    const block = {
      bytes: new Uint8Array(0),
      rows: 0,
      with(changes: readonly Version[]) {
        retainedBytes.push(...changes.map(({ value }) => value.buffer.byteLength));
        return this;
      },
    };
    const cache = new RowCache(1_000_000);
    cache.startTracking(1 as Revision);
    cache.add({ from: "a", to: "z" }, block as unknown as RowBlock, 1 as Revision);
    const memtable = new Memtable(1 as Revision);
    const value = new Uint8Array(16_000).subarray(100, 2100);
    const chain = memtable.addChain("k", bytes("k"), false);
    cache.recordChange(memtable.append(chain, 2 as Revision, 0, { ...content, value }));
    cache.find("k", { revision: 2 as Revision, versionAt: () => undefined });
    assert.deepEqual(retainedBytes, [2000]);
  });

  it("finds the first version after a revision", () => {
    const memtable = new Memtable(1 as Revision);
    const chain = memtable.addChain("k", bytes("k"), false);
    for (const revision of [2, 2, 5, 6]) memtable.append(chain, revision as Revision, 0, content);
    assert.deepEqual(
      [0, 1, 2, 3, 4, 5, 6, 7].map((revision) => memtable.firstAfter(revision as Revision)),
      [0, 0, 2, 2, 2, 3, 4, 4],
    );
  });

  it("tracks its size when metadata is replaced", () => {
    const memtable = new Memtable(1 as Revision);
    memtable.setMeta({ bucket: "b", key: "k", value: new Uint8Array(1000) });
    const large = memtable.bytes;
    memtable.setMeta({ bucket: "b", key: "k", value: new Uint8Array(10) });
    assert.equal(memtable.bytes, large - 990);
    memtable.setMeta({ bucket: "b", key: "k", value: undefined });
    assert.equal(memtable.bytes, large - 1000);
  });
});

describe("HotCache", () => {
  const version = (bytesOfValue: number) => ({
    key: "k",
    modRevision: 2 as Revision,
    sub: 0,
    createRevision: 2 as Revision,
    version: 1,
    lease: noLease,
    value: new Uint8Array(bytesOfValue),
  });

  it("stays within its size limit and keeps entries that were read", () => {
    const cache = new HotCache(10_000);
    cache.set("hot", version(100));
    for (let i = 0; i < 1000; i++) {
      cache.set(`cold ${i}`, version(100));
      assert.notEqual(cache.get("hot"), undefined, `after ${i}`);
      assert.ok(cache.bytes <= 10_000);
    }
    assert.equal(cache.get("cold 0"), undefined);
  });

  it("admits a hot key to a full cache, but few of the keys that are read once", () => {
    const cache = new HotCache(100_000);
    const read = (key: string) => {
      if (cache.get(key) !== undefined) return true;
      cache.offer(key, version(100));
      assert.notEqual(cache.get(key), undefined, "the last miss is retained");
      return false;
    };
    for (let i = 0; i < 2000; i++) read(`cold ${i}`);
    assert.ok(cache.get("cold 1990") === undefined || cache.get("cold 1991") === undefined);
    let hits = 0;
    for (let i = 0; i < 1000; i++) {
      read(`later ${i}`);
      if (read("hot")) hits++;
    }
    assert.ok(hits > 900, `${hits} hits`);
    read("written");
    cache.delete("written");
    assert.equal(cache.get("written"), undefined);
  });

  it("caches absent keys but not large values", () => {
    const cache = new HotCache(10_000);
    cache.set("missing", undefined);
    assert.deepEqual(cache.get("missing")?.version, undefined);
    assert.notEqual(cache.get("missing"), undefined);
    cache.set("large", version(5000));
    assert.equal(cache.get("large"), undefined);
    cache.delete("missing");
    assert.equal(cache.get("missing"), undefined);
    assert.equal(cache.bytes, 0);
  });
});
