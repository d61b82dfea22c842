import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setImmediate } from "node:timers/promises";
import { toBinary } from "../codec/messages.ts";
import { encodeRaftRequest } from "../codec/raft-internal.ts";
import { EntryType, emptyConfState } from "../codec/raftpb/entry.ts";
import type { ClusterId, MemberId, RaftIndex, Term } from "../lib/ids.ts";
import { silentLogger as logger } from "../lib/logger.ts";
import { Metrics } from "../lib/metrics.ts";
import { finish } from "../lib/steps.ts";
import { FakeClock, settle } from "../lib/testing/fake-clock.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";
import { openState } from "./load-state.ts";
import type { Member } from "./membership/member.ts";
import { createServerMetrics } from "./metrics/server-metrics.ts";
import { DiskSpaceMonitor } from "./persistence/disk-space-monitor.ts";
import type { StoreWriterLimits } from "./persistence/store-writer.ts";
import { compaction } from "./requests/kv/compaction.ts";
import { put } from "./requests/kv/put.ts";
import { txn } from "./requests/kv/txn.ts";
import { MemoryBackendPair } from "./snapshot/backend-pair.ts";
import { StateMachine } from "./state-machine.ts";

const settings = {
  storeLimits: { memtableBytes: 1000, memtableDelayMs: 50, overlayBytesMax: 10_000 },
  snapshotCount: 100,
  cacheBytes: 0,
  rowCacheBytes: 0,
  warningApplyDurationMs: 100,
};
const member = { clusterId: 1n as ClusterId, localId: 1n as MemberId, maxLearners: 1, minLeaseTtlSeconds: 1 };

function setUp(
  storeLimits: StoreWriterLimits = settings.storeLimits,
  backendFailure?: Promise<Error>,
  failed: (error: Error) => void = assert.ifError,
) {
  const clock = new FakeClock();
  const stores = new MemoryBackendPair(() => Object.assign(new MemoryBackend(), { failed: backendFailure }));
  const options = {
    state: finish(openState(stores.current, { ...member, settings, logger })),
    stores,
    settings: { ...settings, storeLimits },
    clock,
    logger,
    diskSpace: new DiskSpaceMonitor(clock, logger, []),
    metrics: createServerMetrics(new Metrics()),
    random64: () => 0n,
  };
  const machine = new StateMachine(options, { failed });
  const log = { isFull: false };
  machine.attach({ applyConfChange: () => emptyConfState, isLogFull: () => log.isFull });
  return { machine, clock, stores, log, diskSpace: options.diskSpace };
}

/** Returns a state machine that has switched to a snapshot's store, and loads it in the next iteration. */
async function startRestore() {
  const { machine, clock, stores } = setUp();
  const next = await stores.createNext();
  // Use up the time budget of this iteration.
  clock.iterationBudget.isOver();
  clock.pause(1000);
  const restored = machine.commitRestore(() => assert.fail("switched to a closed store"));
  await settle();
  assert.equal(stores.current, next);
  return { machine, clock, next, restored };
}

describe("a backend that fails by itself", () => {
  async function reportedErrors(error: Error, before: (machine: StateMachine) => unknown = () => {}) {
    const failure = Promise.withResolvers<Error>();
    const reported: Error[] = [];
    const { machine } = setUp(undefined, failure.promise, (cause) => reported.push(cause));

    await before(machine);
    failure.resolve(error);
    await settle();
    return reported;
  }

  it("is fatal without a write", async () => {
    const error = new Error("sync failed");
    assert.deepEqual(await reportedErrors(error), [error]);
  });

  it("is ignored after the stop", async () => {
    assert.deepEqual(
      await reportedErrors(new Error("sync failed"), (machine) => machine.stop({ flush: true })),
      [],
    );
  });
});

describe("a snapshot whose store is closed while it is being loaded", () => {
  it("is abandoned without an error during shutdown", async () => {
    const { machine, clock, next, restored } = await startRestore();
    await machine.stop({ flush: true });
    await machine.close();
    await next.close();
    clock.runIteration();
    await restored;
  });

  it("is an error at any other time", async () => {
    const { clock, next, restored } = await startRestore();
    await next.close();
    clock.runIteration();
    await assert.rejects(restored, /closed/);
  });
});

it("a member that has joined defragments only a database that is mostly free", async () => {
  const { machine, stores } = setUp();
  const body = toBinary("CompactionRequest", { revision: 1n });
  const data = encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, compaction.field, body);
  machine.apply([{ type: EntryType.normal, term: 1 as Term, index: 1 as RaftIndex, data }]);
  machine.storage.hashes.compute = async () => {};
  const sizeAfter = async (totalBytes: number, inUseBytes: number) => {
    stores.current.sizes = () => ({ totalBytes, inUseBytes });
    stores.current.defragment = async () => {
      totalBytes = inUseBytes;
    };
    await machine.shrinkAfterJoining();
    return totalBytes;
  };
  assert.equal(await sizeAfter(8e6, 5e6), 8e6);
  assert.equal(await sizeAfter(8e6, 1e6), 1e6);
});

describe("the backend's pacing", () => {
  function putAt(index: number) {
    const body = toBinary("PutRequest", { key: Uint8Array.of(index), value: new Uint8Array(100) });
    const data = encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, put.field, body);
    return { type: EntryType.normal, term: 1 as Term, index: index as RaftIndex, data };
  }

  /** Returns a function that reports whether `backend` is paced. */
  function observePacing(backend: Backend): () => boolean {
    let suspensions = 0;
    backend.suspendPacing = () => {
      suspensions++;
      return () => void suspensions--;
    };
    return () => suspensions === 0;
  }

  function start() {
    const parts = setUp();
    const { machine, stores } = parts;
    const applyPut = () => machine.apply([putAt(machine.appliedIndex + 1)]);
    return { ...parts, applyPut, isPaced: observePacing(stores.current) };
  }

  it("is suspended while a proposal waits for the disk's admission", () => {
    const { machine, isPaced } = start();
    for (const count of [1, 0, 0, 1]) {
      machine.storage.admission.admit = () => count;
      assert.equal(machine.admit([putAt(1)]), count);
      assert.equal(isPaced(), count === 1);
    }
  });

  it("continues while a full disk rejects proposals", () => {
    const { machine, diskSpace, isPaced } = start();
    Object.defineProperty(diskSpace, "isFull", { value: true });
    machine.storage.admission.admit = () => 0;
    machine.admit([putAt(1)]);
    assert.ok(isPaced());
  });

  it("is suspended while proposals wait for a memtable, even if they are never offered again", async () => {
    const { machine, applyPut, isPaced } = start();
    while (machine.storage.store.overlayBytes <= 0.6 * settings.storeLimits.overlayBytesMax) applyPut();
    assert.ok(isPaced());

    const waiting = Array.from({ length: 1000 }, () => putAt(1));
    assert.ok(machine.admit(waiting) < waiting.length);
    assert.ok(!isPaced());

    await machine.storage.writer.flush();
    assert.ok(isPaced());
  });

  it("is suspended whenever a leader's entries fill the overlay", async () => {
    const { machine, applyPut, isPaced } = start();
    for (let round = 0; round < 2; round++) {
      while (machine.storage.writer.hasCapacity) applyPut();
      assert.ok(!isPaced());

      await machine.storage.writer.flush();
      assert.ok(isPaced());
    }
  });

  it("is suspended while the log is full, also in the store of a snapshot", async () => {
    const { machine, stores, log, isPaced } = start();
    log.isFull = true;
    machine.updatePacing();
    assert.ok(!isPaced());

    const isNextPaced = observePacing(await stores.createNext());
    await machine.commitRestore(() => machine.updatePacing());
    assert.ok(!isNextPaced());

    log.isFull = false;
    machine.updatePacing();
    assert.ok(isNextPaced());
  });
});

describe("a backlog of transactions that each span several iterations", () => {
  const limits = { memtableBytes: 50_000, memtableDelayMs: 50, overlayBytesMax: 200_000 };
  const transactionCount = 100;

  /** Starts to apply about ten times the overlay's limit. The backend's writes wait for `releaseWrites`. */
  function startBacklog() {
    const { machine, clock, stores } = setUp(limits);
    const backend = stores.current;
    const write = backend.write.bind(backend);
    const released = Promise.withResolvers<void>();
    const memtableEnds: number[] = [];
    backend.write = (memtable) => {
      memtableEnds.push(memtable.appliedIndex);
      return released.promise.then(() => write(memtable));
    };

    const entries = Array.from({ length: transactionCount }, (_, at) => {
      const success = Array.from({ length: 100 }, (_, op) => ({
        request: { case: "requestPut" as const, value: { key: Uint8Array.of(at, op) } },
      }));
      const body = toBinary("TxnRequest", { success });
      const data = encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, txn.field, body);
      return { type: EntryType.normal, term: 1 as Term, index: (at + 1) as RaftIndex, data };
    });
    clock.readCostMs = 3;
    machine.apply(entries);

    const runIterations = async () => {
      for (let i = 0; i < 10 * transactionCount; i++) {
        clock.runIteration();
        // The backend yields to the real event loop.
        await setImmediate();
      }
    };
    return { machine, memtableEnds, runIterations, releaseWrites: released.resolve };
  }

  it("starts to reach the backend as soon as a memtable is due", async () => {
    const { memtableEnds, runIterations } = startBacklog();
    await runIterations();
    assert.ok(memtableEnds[0]! < 10, `the first memtable ends at entry ${memtableEnds[0]}`);
  });

  it("waits for a slow backend instead of growing the overlay", async () => {
    const { machine, runIterations, releaseWrites } = startBacklog();
    await runIterations();
    const { overlayBytes } = machine.storage.store;
    assert.ok(overlayBytes < 3 * limits.overlayBytesMax, `the overlay has ${overlayBytes} bytes`);

    releaseWrites();
    await runIterations();
    assert.equal(machine.appliedIndex, transactionCount);
  });
});

describe("an occasional put", () => {
  async function secondsUntilFlush(learnerFlags: readonly boolean[]): Promise<number> {
    const limits = { ...settings.storeLimits, memtableDelayMs: 5000, memtableDelayMsMax: 60_000 };
    const { machine, clock, stores } = setUp(limits);
    machine.cluster.members = () => learnerFlags.map((isLearner) => ({ isLearner }) as Member);

    const body = toBinary("PutRequest", { key: Uint8Array.of(1) });
    const data = encodeRaftRequest({ id: 1n, username: "", authRevision: 0 }, put.field, body);
    machine.apply([{ type: EntryType.normal, term: 1 as Term, index: 1 as RaftIndex, data }]);

    let isWritten = false;
    stores.current.write = () => {
      isWritten = true;
      return new Promise(() => {});
    };

    let seconds = 0;
    while (!isWritten && seconds < 100) {
      await clock.advance(5000);
      seconds += 5;
    }
    return seconds;
  }

  it("reaches the backend of a sole voter within 5 s, also beside a learner", async () => {
    assert.equal(await secondsUntilFlush([false]), 5);
    assert.equal(await secondsUntilFlush([false, true]), 5);
  });

  it("waits for a minute if another voter has a copy", async () => {
    assert.equal(await secondsUntilFlush([false, false]), 60);
  });
});
