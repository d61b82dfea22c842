import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBinary } from "../../../codec/messages.ts";
import { encodeRaftRequest } from "../../../codec/raft-internal.ts";
import { EntryType } from "../../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../../lib/ids.ts";
import { FakeClock } from "../../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../../lib/testing/recording-logger.ts";
import { compaction } from "../../../state/requests/kv/compaction.ts";
import { put } from "../../../state/requests/kv/put.ts";
import { BackendCorruptError, BackendIoError } from "../../../storage/backend/errors.ts";
import { MemoryBackend } from "../../../storage/backend/memory/memory-backend.ts";
import { Replay, replayAll } from "./replay.ts";

const diskFull = new BackendIoError("store", "disk is full", true);
const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

const request = (field: number, body: Uint8Array) =>
  encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, field, body);
const largePut = request(
  put.field,
  toBinary("PutRequest", { key: Uint8Array.of(1), value: new Uint8Array(100_000) }),
);
const compactAt = (revision: number) =>
  request(compaction.field, toBinary("CompactionRequest", { revision: BigInt(revision) }));

function setUp() {
  const backend = new MemoryBackend();
  const logger = recordingLogger();
  const replay = new Replay({ backend, clock: new FakeClock(), logger });
  const apply = async (data: Uint8Array = new Uint8Array(0)) => {
    const index = (replay.position.appliedIndex + 1) as RaftIndex;
    await replay.apply({ type: EntryType.normal, term: 1 as Term, index, data });
  };
  const compact = () => apply(compactAt(replay.position.revision));
  return { backend, logger, replay, apply, compact };
}

describe("an offline replay", () => {
  it("fails on a full disk instead of waiting for space", async () => {
    const { backend, replay, apply } = setUp();
    backend.write = () => Promise.reject(diskFull);
    await apply();
    await assert.rejects(replay.finish(), diskFull);
  });

  for (const error of [diskFull, new BackendCorruptError("store", "row 1", "checksum mismatch")]) {
    it(`fails if a compaction fails with ${error.name}`, async () => {
      const { backend, apply, compact } = setUp();
      const attempted = Promise.withResolvers<void>();
      backend.compact = () => {
        attempted.resolve();
        return Promise.reject(error);
      };
      await compact();
      await attempted.promise;
      await nextIteration();
      await assert.rejects(apply(), error);
    });
  }

  it("completes each compaction before it adds more data", async () => {
    const { backend, replay, apply, compact } = setUp();
    const run = backend.compact.bind(backend);
    backend.compact = (...args) => nextIteration().then(() => run(...args));
    for (let round = 0; round < 5; round++) {
      await apply(largePut);
      await compact();
      assert.equal(backend.position.compactedRevision, replay.position.revision);
    }
    await replay.finish();
  });

  it("writes small transactions on a nearly full disk", async () => {
    const { backend, replay, apply } = setUp();
    backend.sizes = () => ({ totalBytes: 0, inUseBytes: 0, spareBytes: 500_000 });
    await apply(largePut);
    assert.equal(backend.position.revision, 2);
    await replay.finish();
  });

  it("of a member's own WAL survives a compaction that finds corruption, but not a full disk", async () => {
    const entries = [largePut, compactAt(2), largePut, largePut].map((data, at) => ({
      type: EntryType.normal,
      term: 1 as Term,
      index: (at + 1) as RaftIndex,
      data,
    }));
    const revisionAfter = async (error: Error) => {
      const backend = new MemoryBackend();
      backend.compact = () => nextIteration().then(() => Promise.reject(error));
      await replayAll({ backend, clock: new FakeClock(), logger: recordingLogger() }, entries);
      return backend.position.revision;
    };
    assert.equal(await revisionAfter(new BackendCorruptError("store", "row 1", "checksum mismatch")), 4);
    await assert.rejects(revisionAfter(diskFull), diskFull);
  });

  it("compacts without logging", async () => {
    const { backend, logger, replay, compact } = setUp();
    await compact();
    while (backend.position.compactedRevision < 1) await nextIteration();
    await nextIteration();
    await replay.finish();
    assert.deepEqual(logger.lines, []);
  });
});
