import assert from "node:assert/strict";
import { mkdtemp, readdir, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import type { RaftIndex, Revision, Term } from "../lib/ids.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { BackendClosedError } from "../storage/backend/errors.ts";
import { openBackend } from "../storage/backend/open.ts";
import { openBackendPair } from "./file-backend-pair.ts";

let dir: string;
before(async () => {
  dir = await mkdtemp(join(tmpdir(), "backend-pair-"));
});
after(() => rm(dir, { recursive: true, force: true }));

let dirs = 0;
const freshDir = async () => join(await mkdtemp(join(dir, `${++dirs}-`)));
const open = (storeDir: string, isBulkLoad: boolean) =>
  openBackend({
    kind: "sqlite",
    dir: storeDir,
    cacheBytes: 100_000,
    writerCacheBytes: 100_000,
    isBulkLoad,
    // No power failure is simulated, and fsync is slow when many tests run in parallel.
    sync: false,
  });

async function fill(backend: Backend, index: number): Promise<void> {
  await backend.write({
    versions: [],
    meta: [{ bucket: "test", key: "index", value: Uint8Array.of(index) }],
    appliedIndex: index as RaftIndex,
    appliedTerm: 1 as Term,
    revision: 1 as Revision,
    compactRevision: 0 as Revision,
  });
  await backend.sync();
}

const indexOf = (backend: Backend | undefined) => backend?.position.appliedIndex;

/** Closes the backends without cleanup, to approximate a killed process. */
async function closeAll(pair: { current: Backend; next: Backend | undefined }): Promise<void> {
  await pair.next?.close();
  await pair.current.close();
}

/** Each test opens about a dozen backends, each with its own thread. */
const slow = { timeout: 60_000 };

describe("backend pair", () => {
  it("start with one backend that survives a restart", slow, async () => {
    const dir = await freshDir();
    const pair = await openBackendPair(dir, open);
    assert.equal(pair.next, undefined);
    await fill(pair.current, 5);
    await pair.dropNext();
    await closeAll(pair);
    assert.deepEqual(await readdir(dir), ["store"]);
    const again = await openBackendPair(dir, open);
    assert.equal(indexOf(again.current), 5);
    await closeAll(again);
  });

  it("can be swapped repeatedly, removing the old backend", slow, async () => {
    const dir = await freshDir();
    let pair = await openBackendPair(dir, open);
    await fill(pair.current, 5);
    for (const index of [20, 30, 40]) {
      const next = await pair.createNext();
      assert.equal(pair.next, undefined, "not before it is complete");
      await fill(next, index);
      await pair.completeNext();
      assert.equal(pair.next, next);
      const old = pair.useNext();
      assert.equal(pair.current, next);
      await old.close();
      await pair.removeOld();
      assert.equal((await readdir(dir)).length, 1);
      await closeAll(pair);
      pair = await openBackendPair(dir, open);
      assert.equal(indexOf(pair.current), index);
    }
    await closeAll(pair);
  });

  it("discard an incomplete backend after a crash", slow, async () => {
    const dir = await freshDir();
    const pair = await openBackendPair(dir, open);
    await fill(pair.current, 5);
    const next = await pair.createNext();
    await fill(next, 20);
    await next.close();
    await pair.current.close();
    const again = await openBackendPair(dir, open);
    assert.equal(indexOf(again.current), 5);
    assert.equal(again.next, undefined);
    assert.deepEqual(await readdir(dir), ["store"]);
    await closeAll(again);
  });

  it("order two complete backends by applied index", slow, async () => {
    const dir = await freshDir();
    const pair = await openBackendPair(dir, open);
    await fill(pair.current, 5);
    await fill(await pair.createNext(), 20);
    await pair.completeNext();
    await closeAll(pair);
    const again = await openBackendPair(dir, open);
    assert.deepEqual([indexOf(again.current), indexOf(again.next)], [5, 20]);
    const old = again.useNext();
    await old.close();
    await again.removeOld();
    // A third backend reuses the first slot.
    await fill(await again.createNext(), 30);
    await again.completeNext();
    await closeAll(again);
    const last = await openBackendPair(dir, open);
    assert.deepEqual([indexOf(last.current), indexOf(last.next)], [20, 30]);
    await last.dropNext();
    assert.deepEqual(await readdir(dir), ["store.2"]);
    await closeAll(last);
    await closeAll(await openBackendPair(dir, open));
    assert.deepEqual(await readdir(dir), ["store"]);
  });

  it("are not modified by a stopped server's pending work", slow, async () => {
    const dir = await freshDir();
    const ended = await openBackendPair(dir, open);
    await fill(ended.current, 5);
    await fill(await ended.createNext(), 20);
    await ended.completeNext();
    await ended.close();
    await ended.current.close();
    // Another server in the same process now owns the directory.
    const pair = await openBackendPair(dir, open);
    assert.equal(indexOf(pair.next), 20);
    await fill(await pair.createNext(), 40);
    await pair.completeNext();
    const before = await readdir(dir);
    await ended.dropNext();
    await ended.removeOld();
    await assert.rejects(ended.createNext(), BackendClosedError);
    await assert.rejects(ended.completeNext(), BackendClosedError);
    assert.deepEqual(await readdir(dir), before);
    await closeAll(pair);
  });

  it("finish an interrupted removal", slow, async () => {
    const dir = await freshDir();
    const pair = await openBackendPair(dir, open);
    await fill(pair.current, 5);
    await fill(await pair.createNext(), 20);
    await pair.completeNext();
    await closeAll(pair);
    // Simulate a crash after the marker was written, during deletion.
    await writeFile(join(dir, "store.unfinished"), "");
    await rm(join(dir, "store"), { recursive: true });
    const again = await openBackendPair(dir, open);
    assert.equal(indexOf(again.current), 20);
    assert.deepEqual(await readdir(dir), ["store"]);
    await closeAll(again);
  });
});
