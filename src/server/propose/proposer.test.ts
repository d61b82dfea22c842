import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, startTestServer } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { Wal } from "../../storage/wal/wal.ts";

describe("proposals that time out", () => {
  it("are failed in batches, so that the event loop is not blocked", async () => {
    let isStalled = false;
    const wal: Wal = {
      sizeBytes: 0,
      save: (_batch, done) => {
        if (!isStalled) queueMicrotask(() => done());
      },
      release: () => {},
      close: async () => {},
    };
    const test = await startTestServer({ openWal: newWal(wal) });
    await test.pass(200);
    isStalled = true;
    const results: string[] = [];
    const count = 1_800;
    for (let i = 0; i < count; i++) {
      const bytes = new Uint8Array([10, 1, 97]); // a put of the key "a"
      const request = { key: bytes.subarray(2), value: new Uint8Array(), lease: 0n };
      test.server.propose({ kind: requestKinds.put, bytes, request }, (error) =>
        results.push(error?.message ?? "done"),
      );
    }
    await test.pass(6_900);
    assert.equal(results.length, 0);
    let before = 0;
    let longest = 0;
    const measure = (): void => {
      longest = Math.max(longest, results.length - before);
      before = results.length;
    };
    for (let passedMs = 0; passedMs < 1_000 && results.length < count; passedMs += 50) {
      await test.clock.advance(50);
      measure();
      while (test.clock.pendingCallbacks > 0) {
        test.clock.runIteration();
        measure();
      }
    }
    assert.equal(results.length, count);
    assert.deepEqual(new Set(results), new Set([errors.timeout.text]));
    assert.ok(longest <= 500, `${longest} in one iteration`);
    assert.equal(test.server.pendingProposals, 0);
  });
});

describe("a request that older members do not support", () => {
  const { put } = requestKinds;
  const request = { key: Uint8Array.of(97), value: new Uint8Array(), lease: 0n };
  const bytes = Uint8Array.of(10, 1, 97);

  it("is rejected until the cluster version supports it", async () => {
    const test = await startTestServer();
    await test.pass(5_000);
    assert.equal(test.server.cluster.version, "3.7.0");
    await test.propose({ ...put, since: "3.7.0" }, bytes, request);
    const later = test.propose({ ...put, since: "3.8.0" }, bytes, request);
    await assert.rejects(later, { message: errors.notCapable.text });
  });
});
