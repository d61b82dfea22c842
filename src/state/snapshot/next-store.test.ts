import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { emptyConfState } from "../../codec/raftpb/entry.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import { silentLogger } from "../../lib/testing/silent-logger.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { MvccStore } from "../mvcc/store.ts";
import { indexes, putRequest, term } from "../mvcc/testing/requests.ts";
import { RevisionTimes } from "../persistence/revision-times.ts";
import { MemoryBackendPair } from "./backend-pair.ts";
import { fillNextStore } from "./next-store.ts";
import { openBytes, snapshotOf } from "./testing/snapshot-file.ts";

const secondMs = 1000;
const startMs = Date.UTC(2026, 0, 1);

/** A member's store with a revision time index, written every two seconds. */
function member(clock: { nowMs: number }) {
  const backend = new MemoryBackend();
  const storeOf = () => new MvccStore({ backend, leases: { has: () => false } });
  const store = storeOf();
  const times = new RevisionTimes(store, { wallMs: () => clock.nowMs }, () => false);
  const next = indexes();
  return {
    backend,
    put: async (count: number) => {
      for (let i = 0; i < count; i++) {
        clock.nowMs += 2 * secondMs;
        store.applyPut(putRequest("k", String(i)), next(), term);
        times.record();
      }
      await backend.write(store.seal()!);
      store.dropSealed();
    },
  };
}

describe("a leader's snapshot", () => {
  it("preserves the member's revision times and flags the snapshot's revisions as uncertain", async () => {
    const clock = { nowMs: startMs };
    const own = member(clock);
    await own.put(1500);
    const leaderClock = { nowMs: startMs };
    const leader = member(leaderClock);
    await leader.put(1600);
    clock.nowMs += 1000 * secondMs;

    const stores = new MemoryBackendPair(() => new MemoryBackend(), own.backend);
    const metadata = { index: 5000 as RaftIndex, term: 1 as Term, confState: emptyConfState };
    await fillNextStore(
      { stores, logger: silentLogger, clock: { monotonicMs: () => 0, wallMs: () => clock.nowMs } },
      { metadata, data: new Uint8Array(0), open: () => openBytes(snapshotOf(leader.backend)) },
    );
    stores.useNext();

    const installedMs = clock.nowMs;
    clock.nowMs += 10 * secondMs;
    const store = new MvccStore({ backend: stores.current, leases: { has: () => false } });
    const times = new RevisionTimes(store, { wallMs: () => clock.nowMs }, () => false);
    const at = (ms: number) => {
      const { revision, isUncertain } = times.at(ms);
      return { revision, isUncertain };
    };
    // The first put creates revision 2.
    assert.deepEqual(at(startMs + 2 * secondMs), { revision: 2, isUncertain: false });
    assert.deepEqual(at(startMs + 2999 * secondMs), { revision: 1500, isUncertain: false });
    assert.deepEqual(at(installedMs - secondMs), { revision: 1501, isUncertain: true });
    assert.deepEqual(at(installedMs + secondMs), { revision: 1601, isUncertain: false });
  });
});
