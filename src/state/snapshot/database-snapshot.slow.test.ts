import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, type TestServer, testSettings } from "../../../test/framework/test-server.ts";
import { type EtcdError, GrpcCode } from "../../codec/errors/etcd-error.ts";
import type { DiskFile } from "../../lib/disk.ts";
import type { Revision } from "../../lib/ids.ts";
import { finish, isPause } from "../../lib/steps.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { MemoryBackend } from "../../storage/backend/memory/memory-backend.ts";
import { MvccStore } from "../mvcc/store.ts";
import { MemoryBackendPair } from "./backend-pair.ts";
import { type DatabaseSnapshot, SnapshotFactory, type SnapshotReader } from "./database-snapshot.ts";
import { importDatabase } from "./import-database.ts";
import { openBytes, restOf } from "./testing/snapshot-file.ts";

class Reader implements SnapshotReader {
  cancelled = false;
  error: EtcdError | undefined;

  isCancelled(): boolean {
    return this.cancelled;
  }

  onAborted(error: EtcdError): void {
    this.error = error;
  }
}

/** Starts a server with keys in both its backend and its overlay. */
async function serverWithKeys(): Promise<TestServer & { backend: MemoryBackend }> {
  const backend = new MemoryBackend();
  const test = await startTestServer({ backend });
  for (let i = 0; i < 50; i++) await test.put(`key ${i % 20}`, "x".repeat(100));
  return { ...test, backend };
}

async function open(test: TestServer, reader: SnapshotReader = new Reader()): Promise<DatabaseSnapshot> {
  let snapshot: DatabaseSnapshot | undefined;
  let failure: unknown;
  test.server.maintenance.openSnapshot(reader).then(
    (opened) => {
      snapshot = opened;
    },
    (error: unknown) => {
      failure = error;
    },
  );
  for (let iterations = 0; iterations < 200 && snapshot === undefined && failure === undefined; iterations++)
    await test.run();
  if (snapshot === undefined) throw failure;
  return snapshot;
}

async function storeFrom(bytes: Uint8Array): Promise<MvccStore> {
  const backend = new MemoryBackend();
  await importDatabase(await openBytes(bytes), backend);
  return new MvccStore({ backend, leases: { has: () => true } });
}

async function stop(test: TestServer): Promise<void> {
  const stopping = test.server.stop();
  await test.pass(200);
  await stopping;
}

/** Compacts and advances the clock until the compaction is applied. */
async function compact(test: TestServer, revision: number): Promise<void> {
  const compacted = test.server.maintenance.compact(revision);
  await test.pass(200);
  await compacted;
}

describe("a snapshot of a running server", () => {
  it("contains exactly what was applied when it was requested", async () => {
    const test = await serverWithKeys();
    await test.grant(7n, 100);
    await test.put("leased", "x", 7n as never);
    const { revision } = test.server.store;
    const hash = finish(test.server.store.hashByRevision(0));
    const snapshot = await open(test);
    await test.put("key 1", "later");
    await test.revoke(7n);
    const store = await storeFrom(restOf(snapshot));
    snapshot.close();
    assert.equal(store.revision, revision);
    assert.equal(snapshot.position.revision, revision);
    assert.deepEqual(finish(store.hashByRevision(0)), hash);
    const leases = finish(store.readMeta("lease"));
    assert.equal(leases.size, 1);
    await stop(test);
  });

  it("reads the same history in both passes despite a compaction in between", async () => {
    const test = await serverWithKeys();
    const { revision } = test.server.store;
    const snapshot = await open(test);
    await compact(test, revision - 2);
    await test.pass(20_000);
    assert.equal(test.backend.position.compactedRevision, 0, "history that the snapshot needs was removed");
    const store = await storeFrom(restOf(snapshot));
    assert.equal(store.revision, revision);
    snapshot.close();
    await test.pass(200);
    assert.equal(test.backend.position.compactedRevision, revision - 2);
    await stop(test);
  });

  /**
   * Opens a snapshot of about 3 MB, reads one chunk, and runs a physical compaction that removes most of the
   * history.
   */
  async function compactDuringSnapshot(createTemporaryFile: () => Promise<DiskFile>) {
    const backend = new MemoryBackend();
    const stores = Object.assign(new MemoryBackendPair(() => new MemoryBackend(), backend), {
      createTemporaryFile,
    });
    const test = await startTestServer({ backend, stores });
    for (let i = 0; i < 30; i++) await test.put("key", `${i}`.padEnd(100_000, "x"));
    const { revision } = test.server.store;
    const hash = finish(test.server.store.hashByRevision(0));
    const reader = new Reader();
    const snapshot = await open(test, reader);
    const received: Uint8Array[] = [];
    const receive = async (chunksMax: number) => {
      while (received.length < chunksMax) {
        const { done, value } = snapshot.chunks.next();
        if (done) return;
        if (isPause(value)) await value;
        else received.push(value);
      }
    };
    await receive(1);
    await compact(test, revision);
    let isCompacted = false;
    void test.server.machine.storage.compaction.done(revision).then(() => {
      isCompacted = true;
    });
    for (let i = 0; i < 20 && !isCompacted; i++) await test.pass(100);
    assert.ok(isCompacted, "the compaction waits for the reader");
    assert.equal(backend.history({ revision: 0 as Revision, sub: 0 }, 100, 1e9).length, 1);
    return { test, reader, hash, received, receive };
  }

  it("does not delay a physical compaction, and still delivers the uncompacted history", async () => {
    const disk = new FaultDisk();
    await disk.makeDir("/tmp");
    const { test, hash, received, receive } = await compactDuringSnapshot(() =>
      disk.open("/tmp/spool", "create"),
    );
    await receive(Number.POSITIVE_INFINITY);
    assert.deepEqual(finish((await storeFrom(Buffer.concat(received))).hashByRevision(0)), hash);
    await stop(test);
  });

  it("releases its temporary file before the disk is full", async () => {
    const disk = new FaultDisk();
    await disk.makeDir("/tmp");
    const { test, receive } = await compactDuringSnapshot(() => disk.open("/tmp/spool", "create"));
    const { backend } = test.server.machine.storage;
    const sizes = backend.sizes();
    backend.sizes = () => ({ ...sizes, spareBytes: 1_000_000 });
    await test.pass(1000);
    await assert.rejects(receive(2), /the disk is nearly full/);
    await stop(test);
  });

  it("does not let compacted versions fill the quota", async () => {
    const test = await startTestServer({ settings: { ...testSettings, quotaBackendBytes: 20_000_000 } });
    await open(test);
    for (let i = 0; i < 30; i++) {
      await test.put("key", "x".repeat(1_000_000));
      await compact(test, test.server.store.revision);
    }
    assert.equal(test.server.store.revision, 31);
    await stop(test);
  });

  it("fails with the reason if a physical compaction needs it spooled and the disk is full", async () => {
    const { test, reader, receive } = await compactDuringSnapshot(() =>
      Promise.reject(new Error("no space")),
    );
    assert.equal(reader.error?.code, GrpcCode.aborted);
    await assert.rejects(receive(2), /aborted by a physical compaction.*no space/);
    await stop(test);
  });

  it("can be taken under continuous load", async () => {
    const test = await serverWithKeys();
    let loading = true;
    const load = (async () => {
      while (loading) await test.put("busy", "x".repeat(2000));
    })();
    const snapshot = await open(test);
    const store = await storeFrom(restOf(snapshot));
    assert.equal(store.revision, snapshot.position.revision);
    assert.ok(store.revision >= (51 as Revision));
    snapshot.close();
    loading = false;
    await load;
    await stop(test);
  });

  it("tolerates a stalled reader until it blocks a compaction", async () => {
    const test = await serverWithKeys();
    const reader = new Reader();
    const snapshot = await open(test, reader);
    snapshot.chunks.next();
    await test.clock.advance(60 * 60_000);
    await test.run();
    assert.equal(reader.error, undefined);
    snapshot.chunks.next();
    await compact(test, 10);
    assert.equal(test.backend.position.compactedRevision, 0);
    await test.clock.advance(11 * 60_000);
    await test.run();
    assert.match(String(reader.error), /timed out/);
    await test.pass(200);
    assert.equal(test.backend.position.compactedRevision, 10);
    assert.throws(() => [...snapshot.chunks], /timed out/);
    await stop(test);
  });

  it("releases its holds if the reader cancels during preparation", async () => {
    const test = await serverWithKeys();
    const reader = new Reader();
    reader.cancelled = true;
    await assert.rejects(open(test, reader), /canceled/);
    await compact(test, 10);
    assert.equal(test.backend.position.compactedRevision, 10);
    await test.put("still", "writes");
    await stop(test);
    assert.deepEqual(test.fatal, []);
  });

  it("releases its holds if the reader cancels before the first step", async () => {
    const held = new Set<string>();
    const hold = (what: string) => async () => {
      held.add(what);
      return () => void held.delete(what);
    };
    const reader = new Reader();
    const factory = new SnapshotFactory({
      backend: new MemoryBackend(),
      holdWrites: hold("writes"),
      holdCompaction: hold("compaction"),
      runSteps: (steps, _done, _failed, isCancelled) => {
        assert.deepEqual([...held], ["compaction", "writes"]);
        reader.cancelled = true;
        assert.ok(isCancelled());
        steps.return(undefined as never);
      },
      monotonicMs: () => 0,
    });
    await assert.rejects(factory.open(reader), /canceled/);
    assert.deepEqual([...held], []);
  });

  it("is aborted when idle if all slots are in use", async () => {
    const test = await serverWithKeys();
    const snapshots: DatabaseSnapshot[] = [];
    for (let i = 0; i < 16; i++) snapshots.push(await open(test));
    snapshots[0]!.close();
    snapshots[0]!.close();
    await open(test);
    await test.clock.advance(11 * 60_000);
    await test.run();
    // The idle snapshots have been aborted, so a slot is free.
    (await open(test)).close();
    await stop(test);
  });

  it("waits in order for a free slot", async () => {
    const test = await serverWithKeys();
    const snapshots: DatabaseSnapshot[] = [];
    for (let i = 0; i < 16; i++) snapshots.push(await open(test));
    const readers = [new Reader(), new Reader(), new Reader()];
    const opened: number[] = [];
    const waiting = readers.map((reader, at) =>
      test.server.maintenance.openSnapshot(reader).then((snapshot) => {
        opened.push(at);
        return snapshot;
      }),
    );
    await test.run();
    assert.deepEqual(opened, []);
    readers[0]!.cancelled = true;
    await Promise.all([assert.rejects(waiting[0]!, /canceled/), test.pass(100)]);
    snapshots[0]!.close();
    await test.pass(100);
    assert.deepEqual(opened, [1]);
    await Promise.all([assert.rejects(waiting[2]!, { message: "etcdserver: server stopped" }), stop(test)]);
  });

  it("is aborted when the server stops", async () => {
    const test = await serverWithKeys();
    const reader = new Reader();
    await open(test, reader);
    await stop(test);
    assert.match(String(reader.error), /server stopped/);
    await assert.rejects(open(test), /server stopped/);
  });
});
