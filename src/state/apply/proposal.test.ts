import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, startTestServer } from "../../../test/framework/test-server.ts";
import { decodeRaftRequest } from "../../codec/raft-internal.ts";
import { EntryType } from "../../codec/raftpb/entry.ts";
import { Prng } from "../../lib/testing/prng.ts";
import type { Wal } from "../../storage/wal/wal.ts";

/** Runs a new member on a clock that always starts at the same time, and returns its request IDs. */
async function idsOfRun(seed: number): Promise<bigint[]> {
  const ids: bigint[] = [];
  const wal: Wal = {
    sizeBytes: 0,
    save({ entries }, done) {
      for (const { type, data } of entries) {
        if (type === EntryType.normal && data.length > 0) ids.push(decodeRaftRequest(data).header.id);
      }
      queueMicrotask(() => done());
    },
    release: () => {},
    close: async () => {},
  };
  const random = new Prng(seed, 1);
  const random64 = () => (BigInt(random.below(2 ** 32)) << 32n) | BigInt(random.below(2 ** 32));
  const test = await startTestServer({ openWal: newWal(wal), random64 });
  for (let i = 0; i < 20; i++) await test.put("k", `${i}`);
  return ids;
}

describe("request IDs", () => {
  it("differ between runs even if the clock starts at the same time", async () => {
    const before = await idsOfRun(1);
    const after = await idsOfRun(2);
    assert.ok(before.length >= 20);
    assert.equal(new Set([...before, ...after]).size, before.length + after.length);
    assert.ok([...before, ...after].every((id) => id !== 0n));
  });
});
