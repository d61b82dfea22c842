import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, startTestServer, testSettings } from "../../../test/framework/test-server.ts";
import { errors } from "../../codec/errors/table.ts";
import { putRequest } from "../../state/mvcc/testing/requests.ts";
import { requestKinds } from "../../state/requests/all-kinds.ts";
import type { Wal } from "../../storage/wal/wal.ts";

const large = new Uint8Array(1024 * 1024);

/** A server whose WAL completes writes only when the test calls `sync`. */
async function start() {
  let unsynced: (() => void)[] | undefined;
  const wal: Wal = {
    sizeBytes: 0,
    save: (_batch, done) => {
      if (unsynced) unsynced.push(done);
      else queueMicrotask(() => done());
    },
    release: () => {},
    close: async () => {},
  };
  const storeLimits = { ...testSettings.storeLimits, overlayBytesMax: 100 * large.length };
  const settings = { ...testSettings, storeLimits, maxRequestBytes: 2 * large.length };
  const test = await startTestServer({ openWal: newWal(wal), settings });
  await test.pass(200);
  unsynced = [];
  const state = { results: [] as string[], waitingRequests: 0, cancels: [] as (() => void)[] };
  const sender = { peer: { account: state }, onCancel: (run: () => void) => state.cancels.push(run) };
  const put = (count: number, bytes: Uint8Array, name = "large") => {
    const request = { kind: requestKinds.put, request: putRequest("a", ""), bytes };
    for (let i = 0; i < count; i++)
      test.server.propose(request, (error) => state.results.push(error?.message ?? name), sender);
  };
  const sync = async (afterMs: number) => {
    await test.pass(afterMs);
    for (const done of unsynced!.splice(0)) done();
    await test.pass(10);
  };
  return { test, state, put, sync };
}

describe("Large writes", () => {
  it("outlast the request timeout while the log makes progress, and let a small write pass", async () => {
    const { test, state, put, sync } = await start();
    put(80, large);
    put(1, Uint8Array.of(10, 1, 97), "small");
    assert.equal(test.server.pendingProposals, 81);
    await sync(3000);
    assert.ok(state.results.includes("small"));
    for (let i = 0; i < 4; i++) await sync(3000);
    assert.equal(state.results.filter((result) => result === "large").length, 80);
  });

  it("keep their reservations while they wait, and expire when the log makes no progress", async () => {
    const { test, state, put } = await start();
    put(16 + 3, large);
    assert.equal(state.waitingRequests, 3);
    await test.pass(7500);
    assert.equal(state.results.length, 19);
    assert.ok(!state.results.includes("large"));
    assert.equal(state.waitingRequests, 0);
  });

  it("are not applied if they were cancelled while waiting", async () => {
    const { test, state, put, sync } = await start();
    put(20, large);
    for (const cancel of state.cancels) cancel();
    assert.deepEqual(state.results, Array(4).fill(errors.contextCanceled.text));
    for (let i = 0; i < 2; i++) await sync(100);
    assert.equal(test.server.store.revision, 17);
  });
});
