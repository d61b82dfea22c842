import assert from "node:assert/strict";
import { it } from "node:test";
import { startTestServer } from "../../test/framework/test-server.ts";
import { NotAppliedError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import { AlarmType } from "../codec/gen/services.ts";
import { FakeClock } from "../lib/testing/fake-clock.ts";
import { silentLogger } from "../lib/testing/silent-logger.ts";
import { type DataDisk, DiskSpaceMonitor } from "../state/persistence/disk-space-monitor.ts";
import type { SealedMemtable } from "../storage/backend/backend.ts";
import { BackendIoError } from "../storage/backend/errors.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";

class FullBackend extends MemoryBackend {
  isFull = false;
  failedWrites = 0;

  override write(memtable: SealedMemtable): Promise<void> {
    if (!this.isFull) return super.write(memtable);
    this.failedWrites++;
    return Promise.reject(new BackendIoError("store.db", "no space left on the disk", true));
  }
}

function diskOf(backend: FullBackend): DataDisk {
  return {
    dir: "/data",
    reserveBytes: 1000,
    space: async () => ({ availableBytes: backend.isFull ? 0 : 1e9, totalBytes: 1e9 }),
    reservedBytes: async () => 0,
    createReserve: async () => true,
    shrinkReserve: async () => {},
  };
}

it("a member with a full disk serves reads and compactions, and accepts writes again once space is free", async () => {
  const backend = new FullBackend({});
  const clock = new FakeClock();
  const diskSpace = new DiskSpaceMonitor(clock, silentLogger, [diskOf(backend)]);
  await diskSpace.start();
  const test = await startTestServer({ backend, diskSpace });
  const { server } = test;
  await test.put("a", "1");
  await test.pass(200);
  backend.isFull = true;
  await test.put("b", "2");
  await test.pass(200);
  assert.equal(backend.failedWrites, 1);
  await assert.rejects(test.put("c", "3"), { message: errors.noSpace.text });
  await assert.rejects(test.put("c", "3"), NotAppliedError);
  await assert.rejects(test.grant(1n, 100), { message: errors.noSpace.text });
  assert.deepEqual([test.get("a"), test.get("b"), test.get("c")], ["1", "2", undefined]);
  assert.deepEqual(
    server.status.alarms().map(({ alarm, memberID }) => [alarm, memberID]),
    [[AlarmType.NOSPACE, server.cluster.localId]],
  );
  const compacted = server.maintenance.compact(server.store.revision);
  await test.pass(200);
  await compacted;
  await clock.advance(10_000);
  await test.pass(200);
  assert.ok(diskSpace.isFull);
  backend.isFull = false;
  await clock.advance(10_000);
  await test.pass(200);
  assert.deepEqual(server.status.alarms(), []);
  await test.put("c", "3");
  await test.pass(200);
  assert.equal(backend.position.revision, server.store.revision);
  assert.deepEqual(test.fatal, []);
});

it("a member whose disk is full can be stopped", async () => {
  const backend = new FullBackend({});
  const clock = new FakeClock();
  const diskSpace = new DiskSpaceMonitor(clock, silentLogger, [diskOf(backend)]);
  const test = await startTestServer({ backend, diskSpace });
  backend.isFull = true;
  await test.put("b", "2");
  await test.pass(200);
  let isStopped = false;
  const stop = test.server.stop().then(() => {
    isStopped = true;
  });
  for (let tries = 0; !isStopped && tries < 100; tries++) await test.pass(50);
  assert.ok(isStopped, "stop never completed");
  await stop;
  assert.deepEqual(test.fatal, []);
});
