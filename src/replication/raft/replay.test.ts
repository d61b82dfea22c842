import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { toBinary } from "../../codec/messages.ts";
import { encodeRaftRequest } from "../../codec/raft-internal.ts";
import { EntryType } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { FakeClock } from "../../lib/testing/fake-clock.ts";
import { recordingLogger } from "../../lib/testing/recording-logger.ts";
import { compaction } from "../../state/requests/kv/compaction.ts";
import { BackendCorruptError, BackendIoError } from "../../storage/backend/errors.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { Replay } from "./replay.ts";

const diskFull = new BackendIoError("store", "disk is full", true);
const nextIteration = () => new Promise((resolve) => setImmediate(resolve));

function setUp() {
  const backend = new MemoryBackend();
  const logger = recordingLogger();
  const replay = new Replay({ backend, clock: new FakeClock(), logger });
  const apply = async (data: Uint8Array = new Uint8Array(0)) => {
    const index = (replay.position.appliedIndex + 1) as RaftIndex;
    await replay.apply({ type: EntryType.normal, term: 1 as Term, index, data });
  };
  const compact = () => {
    const body = toBinary("CompactionRequest", { revision: 1n });
    return apply(encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, compaction.field, body));
  };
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

  it("compacts without logging", async () => {
    const { backend, logger, replay, compact } = setUp();
    await compact();
    while (backend.position.compactedRevision < 1) await nextIteration();
    await nextIteration();
    await replay.finish();
    assert.deepEqual(logger.lines, []);
  });
});
