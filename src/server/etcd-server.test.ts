import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { newWal, recordingWal, startTestServer, testSettings } from "../../test/framework/test-server.ts";
import { errors } from "../codec/errors/table.ts";
import type { RequestOp } from "../codec/kv.ts";
import { emptyPutRequest } from "../codec/put.ts";
import type { Entry } from "../codec/raftpb/entry.ts";
import type { LeaseId, RaftIndex } from "../lib/ids.ts";
import { settle } from "../lib/testing/fake-clock.ts";
import { RawNode } from "../raft/raw-node.ts";
import { requestKinds } from "../state/requests/all-kinds.ts";
import type { SealedMemtable } from "../storage/backend/backend.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";
import { HistoryBuilder } from "../storage/backend/testing/history-builder.ts";
import { MemoryWal } from "../storage/wal/memory-wal.ts";

/** A WAL whose writes stall while `isHeld` is set. */
class HeldWal {
  isHeld = false;
  #held: (() => void)[] = [];

  readonly open = newWal({
    sizeBytes: 0,
    save: (_batch, done) => {
      if (this.isHeld) this.#held.push(() => done());
      else queueMicrotask(() => done());
    },
    release() {},
    close: async () => {},
  });

  release(): void {
    this.isHeld = false;
    for (const done of this.#held.splice(0)) done();
  }
}

describe("single-member server", () => {
  it("elects itself, sets the cluster version and publishes its attributes", async () => {
    const { server } = await startTestServer();
    assert.ok(server.isLeader);
    assert.equal(server.cluster.version, "3.7.0");
    assert.deepEqual(
      server.cluster.members().map(({ name, clientUrls, peerUrls }) => ({ name, clientUrls, peerUrls })),
      [{ name: "a", clientUrls: ["http://a:2379"], peerUrls: ["http://a:2380"] }],
    );
    // As in etcd: the initial member entry, the leader's empty entry, and the two proposals above.
    assert.equal(server.machine.appliedIndex, 4);
    assert.equal(server.log.term, 2);
    assert.equal(server.store.revision, 1);
  });

  it("does not bootstrap if the store has data but the WAL is missing", async () => {
    const backend = new MemoryBackend();
    await backend.write(new HistoryBuilder().put("a", "1").memtable());
    await assert.rejects(startTestServer({ backend }), /its WAL is missing from its directory: .*--wal-dir/);
  });

  it("applies puts in order, one revision each", async () => {
    const test = await startTestServer();
    assert.equal((await test.put("k", "1")).prevKv, undefined);
    assert.equal(new TextDecoder().decode((await test.put("k", "2")).prevKv!.value), "1");
    assert.equal(test.get("k"), "2");
    assert.equal(test.server.store.revision, 3);
    assert.equal(test.server.header().revision, 3);
  });

  it("reports whether a stop has left every acknowledged write in the backend", async () => {
    const { openWal } = recordingWal();
    const { server, put } = await startTestServer({ openWal });
    await put("k", "1");
    await server.stop({ closesStore: false });
    assert.ok(server.isBackendComplete);

    const stopped = Promise.withResolvers<boolean>();
    const stopBeforeReplay = (next: typeof server) =>
      void next
        .stop({ stepsDown: false, closesStore: false })
        .then(() => stopped.resolve(next.isBackendComplete));
    void startTestServer({ openWal, hasWal: true, onCreated: stopBeforeReplay }).catch(() => {});
    assert.equal(await stopped.promise, false);
  });

  it("resolves caughtUp after a restart only when all acknowledged writes are reapplied", async () => {
    const { openWal, entries, last } = recordingWal();
    const before = await startTestServer({ openWal });
    for (let i = 0; i < 20; i++) await before.put("k", `${i}`);
    // The commit index is persisted only with later entries, so it may lag.
    last.hardState = { ...last.hardState!, commit: (entries.length - 5) as RaftIndex };
    let revision = 0;
    await startTestServer({
      openWal,
      hasWal: true,
      onCreated: (server) => void server.caughtUp.then(() => (revision = server.store.revision)),
    });
    assert.equal(revision, 21);
  });

  it("acknowledges no proposal before it is durable in the WAL", async () => {
    const heldWal = new HeldWal();
    const test = await startTestServer({ openWal: heldWal.open });
    heldWal.isHeld = true;
    let acknowledged = false;
    const put = test.put("k", "1").then(() => {
      acknowledged = true;
    });
    await test.run();
    assert.equal(acknowledged, false);
    assert.equal(test.get("k"), undefined);
    let readDone = false;
    // An uncommitted write is invisible and does not delay reads.
    test.server.linearizable(
      () => {
        readDone = true;
      },
      () => {},
    );
    assert.equal(readDone, true);
    heldWal.release();
    await test.run();
    await put;
    assert.equal(test.get("k"), "1");
  });

  it("stops with a fatal error when the WAL fails", async () => {
    let failing = false;
    const test = await startTestServer({
      openWal: newWal({
        sizeBytes: 0,
        save: (_batch, done) => queueMicrotask(() => done(failing ? new Error("no space left") : undefined)),
        release() {},
        close: async () => {},
      }),
    });
    failing = true;
    await assert.rejects(test.put("k", "1"), { message: errors.stopped.text });
    assert.deepEqual(
      test.fatal.map((error) => error.message),
      ["no space left"],
    );
    await assert.rejects(test.put("k", "2"), { message: errors.stopped.text });
    assert.equal(test.get("k"), undefined);
  });

  it("stops with a fatal error when Raft throws", async () => {
    class FailingNode extends RawNode {
      override propose(entries: readonly Entry[]) {
        if (entries.some(({ data }) => data.includes(0x99))) throw new Error("injected bug");
        return super.propose(entries);
      }
    }
    const test = await startTestServer({ createNode: (config, start) => new FailingNode(config, start) });
    await assert.rejects(test.put("k", "\u0659"), { message: errors.stopped.text });
    assert.deepEqual(
      test.fatal.map((error) => error.message),
      ["injected bug"],
    );
  });

  it("rejects an oversized request and times out a stalled one", async () => {
    let hold = false;
    const test = await startTestServer({
      openWal: newWal({
        sizeBytes: 0,
        save: (_batch, done) => {
          if (!hold) queueMicrotask(() => done());
        },
        release() {},
        close: async () => {},
      }),
    });
    await assert.rejects(test.put("k", "x".repeat(1_600_000)), { message: errors.requestTooLarge.text });
    hold = true;
    const put = test.put("k", "1");
    put.catch(() => {});
    await test.pass(8_000);
    await assert.rejects(put, { message: errors.timeout.text });
  });

  it("applies the size limit to the encoded entry", async () => {
    const test = await startTestServer({ settings: { ...testSettings, maxRequestBytes: 1_000 } });
    // The overhead is the rest of the put (8 bytes), its field header in the entry (3) and the ID (13).
    await test.put("k", "x".repeat(976));
    await assert.rejects(test.put("k", "x".repeat(977)), { message: errors.requestTooLarge.text });
  });

  it("writes applied entries to the backend and delays proposals while the overlay is full", async () => {
    const test = await startTestServer();
    for (let i = 0; i < 50; i++) await test.put(`key${i}`, "v".repeat(900));
    await test.pass(200);
    assert.equal(test.server.store.overlayBytes, 0);
    assert.equal(test.get("key49"), "v".repeat(900));
    assert.deepEqual(test.fatal, []);
  });
});

describe("leases on a single member", () => {
  it("expire with their keys in one revision, and not early", async () => {
    const test = await startTestServer();
    const granted = await test.grant(7n, 10);
    assert.deepEqual({ ...granted }, { id: 7n, ttlSeconds: 10 });
    await test.put("a", "1", 7n as LeaseId);
    await test.put("b", "1", 7n as LeaseId);
    const before = test.server.store.revision;
    await test.pass(9_900);
    assert.equal(test.get("a"), "1");
    await test.pass(1_000);
    assert.equal(test.get("a"), undefined);
    assert.equal(test.get("b"), undefined);
    assert.equal(test.server.store.revision, before + 1);
    assert.equal(await test.keepAlive(7n), 0);
  });

  it("do not expire while they are renewed", async () => {
    const test = await startTestServer();
    await test.grant(7n, 10);
    await test.put("a", "1", 7n as LeaseId);
    for (let i = 0; i < 5; i++) {
      await test.pass(4_000);
      assert.equal(await test.keepAlive(7n), 10);
    }
    assert.equal(test.get("a"), "1");
  });

  it("keep their remaining TTL across a process pause", async () => {
    const test = await startTestServer();
    await test.grant(7n, 10);
    await test.put("a", "1", 7n as LeaseId);
    await test.pass(4_000);
    test.clock.pause(3_600_000);
    const { remainingSeconds } = await test.server.leaseCalls.times(7n as LeaseId);
    assert.equal(remainingSeconds, 5);
    await test.pass(5_800);
    assert.equal(test.get("a"), "1");
    await test.pass(1_000);
    assert.equal(test.get("a"), undefined);
  });

  /** Returns a server with a lease of 20 s on the key "a", 12 s after its grant. Its WAL has just stalled. */
  async function stalledWithLease() {
    const heldWal = new HeldWal();
    const settings = { ...testSettings, leaseCheckpointMs: 10_000 };
    const test = await startTestServer({ openWal: heldWal.open, settings });
    await test.grant(7n, 20);
    await test.put("a", "1", 7n as LeaseId);
    // By then a checkpoint records that half of the TTL has passed, so a renewal needs a log write.
    await test.pass(12_000);

    heldWal.isHeld = true;
    void test.put("b", "1").catch(() => {});
    const endStall = () => {
      heldWal.release();
      return test.run();
    };
    return { test, endStall };
  }

  it("expire during a WAL stall if nobody renews them", async () => {
    const { test, endStall } = await stalledWithLease();
    await test.pass(9_000);
    await endStall();
    assert.equal(test.get("a"), undefined);
  });

  it("have their full TTL after a renewal that has waited for the WAL", async () => {
    const { test, endStall } = await stalledWithLease();
    const renewal = test.keepAlive(7n);
    await test.pass(6_000);
    await endStall();
    assert.equal(await renewal, 20);

    // The waiting renewal was repeated every 500 ms.
    await test.pass(19_400);
    assert.equal(test.get("a"), "1");
    await test.pass(1_100);
    assert.equal(test.get("a"), undefined);
  });

  it("outlast a long WAL stall if their renewal is repeated after each timeout", async () => {
    const { test, endStall } = await stalledWithLease();
    for (let attempt = 0; attempt < 8; attempt++) {
      const renewal = assert.rejects(test.keepAlive(7n), { message: errors.timeout.text });
      await test.pass(8_000);
      await renewal;
    }

    await endStall();
    assert.equal(await test.keepAlive(7n), 20);
    assert.equal(test.get("a"), "1");
  });

  it("complete all renewals of an expired lease once it is revoked", async () => {
    const heldWal = new HeldWal();
    const test = await startTestServer({ openWal: heldWal.open });
    await test.grant(7n, 2);
    heldWal.isHeld = true;
    await test.pass(3_000);
    const results: (number | string)[] = [];
    for (let n = 0; n < 20_000; n++) {
      test.server.leases.keepAlive(7n as LeaseId, (error, ttlSeconds) =>
        results.push(error?.message ?? ttlSeconds),
      );
    }
    await test.run();
    assert.equal(results.length, 0);
    heldWal.release();
    await test.run();
    assert.equal(results.length, 20_000);
    assert.deepEqual(new Set(results), new Set([0]));
  });

  it("must exist for a put, and can be granted and revoked only once", async () => {
    const test = await startTestServer();
    await assert.rejects(test.put("a", "1", 9n as LeaseId), { message: errors.leaseNotFound.text });
    await test.grant(9n, 10);
    await assert.rejects(test.grant(9n, 10), { message: errors.leaseExist.text });
    await test.revoke(9n);
    await assert.rejects(test.revoke(9n), { message: errors.leaseNotFound.text });
    assert.equal(test.server.store.revision, 1);
  });

  it("are rejected like puts during a NOSPACE alarm, while reads continue", async () => {
    const test = await startTestServer({});
    const { create, toBinary } = await import("@bufbuild/protobuf");
    const {
      AlarmRequestSchema,
      AlarmRequest_AlarmAction: Action,
      AlarmType,
    } = await import("../codec/gen/etcdserverpb/rpc_pb.ts");
    await test.put("a", "1");
    const alarm = (action: number) => {
      const request = create(AlarmRequestSchema, {
        action: action as typeof Action.ACTIVATE,
        memberID: 5n,
        alarm: AlarmType.NOSPACE,
      });
      return test.propose(requestKinds.alarm, toBinary(AlarmRequestSchema, request), request);
    };
    await alarm(Action.ACTIVATE);
    assert.equal(test.server.status.alarms().length, 1);
    await assert.rejects(test.put("a", "2"), { message: errors.noSpace.text });
    await assert.rejects(test.grant(1n, 10), { message: errors.noSpace.text });
    assert.equal(test.get("a"), "1");
    await alarm(Action.DEACTIVATE);
    await test.put("a", "3");
    assert.equal(test.get("a"), "3");
  });
});

describe("MemoryWal", () => {
  it("completes writes asynchronously and in order", async () => {
    const { FakeClock } = await import("../lib/testing/fake-clock.ts");
    const clock = new FakeClock();
    const wal = new MemoryWal(clock);
    const done: number[] = [];
    wal.save({ entries: [], mustSync: true }, () => done.push(1));
    wal.save({ entries: [], mustSync: true }, () => done.push(2));
    assert.deepEqual(done, []);
    clock.runIteration();
    assert.deepEqual(done, [1, 2]);
  });
});

describe("server shutdown", () => {
  const deleteAll = { key: new Uint8Array([0]), rangeEnd: new Uint8Array([0]), prevKv: false };

  it("does not fail while an entry is being applied", { timeout: 60_000 }, async () => {
    const test = await startTestServer();
    for (let i = 0; i < 40; i++) {
      const request = { compare: [], success: manyPuts(i, 128), failure: [] };
      await test.propose(requestKinds.txn, new Uint8Array(0), request);
    }
    await test.pass(200);
    // From here on, only one step of the deletion fits into an event-loop iteration.
    test.clock.readCostMs = 10;
    test.server.propose(
      { kind: requestKinds.deleteRange, bytes: new Uint8Array(0), request: deleteAll },
      () => {},
    );
    for (let iterations = 0; !test.server.store.writeInProgress; iterations++) {
      assert.ok(iterations < 100);
      test.clock.runIteration();
      await settle();
    }
    let stopped = false;
    const stop = test.server.stop().then(() => {
      stopped = true;
    });
    for (let iterations = 0; !stopped && iterations < 1000; iterations++) {
      test.clock.runIteration();
      await settle();
      await new Promise((resolve) => setImmediate(resolve));
    }
    await stop;
    await test.run();
    assert.deepEqual(test.fatal, []);
  });

  it("leaves no timer that would keep the store in memory", async () => {
    const test = await startTestServer();
    await test.put("k", "1");
    const stopped = test.server.stop();
    // The server allows one second for the leadership transfer.
    await test.pass(1000);
    await stopped;
    assert.equal(test.clock.pendingTimers, 0);
  });

  it("completes even if the store cannot be written", async () => {
    class FullBackend extends MemoryBackend {
      isFull = false;
      override write(memtable: SealedMemtable): Promise<void> {
        return this.isFull ? Promise.reject(new Error("no space left")) : super.write(memtable);
      }
    }
    const backend = new FullBackend({});
    // These limits defer all backend writes until shutdown.
    const storeLimits = { memtableBytes: 1e6, memtableDelayMs: 1e9, overlayBytesMax: 1e7 };
    const test = await startTestServer({ backend, settings: { ...testSettings, storeLimits } });
    await test.pass(200);
    backend.isFull = true;
    await test.put("k", "1");
    let stopped = false;
    const stop = test.server.stop().then(() => {
      stopped = true;
    });
    for (let tries = 0; !stopped && tries < 100; tries++) await test.pass(50);
    assert.ok(stopped, "stop never completed");
    await stop;
    assert.deepEqual(
      test.fatal.map(({ message }) => message),
      ["no space left"],
    );
  });
});

function manyPuts(batch: number, count: number): RequestOp[] {
  return Array.from({ length: count }, (_, i) => {
    const key = new TextEncoder().encode(`${batch}/${i}`);
    return { kind: "put", put: { ...emptyPutRequest(), key } };
  });
}
