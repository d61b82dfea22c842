import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { concatBytes } from "../../lib/bytes.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { pageBytes, pageHeaderBytes, readMeta, writeMeta } from "../../storage/bbolt/format.ts";
import { receiveDatabase } from "../../storage/bbolt/receive-database.ts";
import { MvccStore } from "../mvcc/store.ts";
import { indexes, putRequest, term } from "../mvcc/testing/requests.ts";
import { importDatabase } from "./import-database.ts";
import { openBytes, snapshotOf } from "./testing/snapshot-file.ts";

/** Returns a snapshot with one version for each of `valueBytes`. */
async function snapshotWith(valueBytes: readonly number[]): Promise<Uint8Array> {
  const backend = new MemoryBackend();
  const store = new MvccStore({ backend, leases: { has: () => false } });
  const next = indexes();
  for (const [i, bytes] of valueBytes.entries())
    store.applyPut(putRequest(`k${i % 50}`, "v".repeat(bytes)), next(), term);
  if (valueBytes.length > 0) await backend.write(store.seal()!);
  return snapshotOf(backend);
}

/**
 * Imports `bytes` from a stream that ends with `error`. Resolves to the size of the temporary file that this
 * needed.
 */
async function receive(bytes: Uint8Array, backend: MemoryBackend, error?: Error): Promise<number> {
  async function* chunks() {
    for (let at = 0; at < bytes.length; at += 10_007) yield bytes.subarray(at, at + 10_007);
    if (error) throw error;
  }
  const saved: Uint8Array[] = [];
  const createFile = async () => ({
    write: async (chunk: Uint8Array) => void saved.push(chunk),
    commit: async () => {},
    openDatabase: () => openBytes(concatBytes(saved)),
    remove: async () => {},
  });
  await receiveDatabase(chunks(), { clock: systemClock, createFile }, async (open) => {
    await importDatabase(await open(), backend);
  });
  return concatBytes(saved).length;
}

const mixed = Array.from({ length: 400 }, (_, i) => (i % 40 === 0 ? 30_000 : (i * 131) % 4_500));

describe("a snapshot that arrives as a stream", () => {
  it("is imported without a temporary file", async () => {
    for (const sizes of [[], [10], [100_000], mixed]) {
      const [bytes, backend] = [await snapshotWith(sizes), new MemoryBackend()];
      assert.equal(await receive(bytes, backend), 0);
      assert.equal(Buffer.compare(snapshotOf(backend), bytes), 0, `${sizes.length} versions`);
    }
  });

  it("is stored first if bbolt has changed it", async () => {
    const [original, backend] = [await snapshotWith(mixed), new MemoryBackend()];
    const bytes = original.slice();
    const [view, at] = [new DataView(bytes.buffer), pageBytes + pageHeaderBytes];
    const meta = readMeta(view, at);
    assert.ok(!("error" in meta));
    writeMeta(view, at, { ...meta, txid: 3n });
    assert.equal(await receive(bytes, backend), bytes.length);
    assert.equal(Buffer.compare(snapshotOf(backend), original), 0);
  });

  it("never gives the store a position if it is truncated or fails its final check", async () => {
    const bytes = await snapshotWith(mixed);
    const cases: [Uint8Array, Error | undefined, RegExp][] = [
      [bytes, new Error("digest mismatch"), /digest mismatch/],
      [bytes.subarray(0, -pageBytes), undefined, /truncated/],
      [bytes.subarray(0, bytes.length / 2 + 1), undefined, /truncated/],
      [bytes.subarray(0, 5 * pageBytes), undefined, /truncated/],
    ];
    for (const [input, error, expected] of cases) {
      const backend = new MemoryBackend();
      await assert.rejects(receive(input, backend, error), expected);
      assert.equal(backend.position.appliedIndex, 0);
    }
  });
});
