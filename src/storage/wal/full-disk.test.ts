import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import type { DiskFault, DiskOperationKind } from "../../lib/testing/fault-disk.ts";
import { entries, entry, SmallLog } from "./testing/small-log.ts";
import type { WalIoError } from "./wal.ts";

/** Opens a WAL on which one kind of disk operation fails with `fault` until the test frees space. */
async function fullLog(kind: DiskOperationKind, fault: DiskFault, segmentBytes?: number) {
  const log = new SmallLog();
  const failures: WalIoError[] = [];
  let spaceFreed = Promise.withResolvers<void>();
  const whenFull = (error: WalIoError) => {
    failures.push(error);
    return spaceFreed.promise;
  };
  await log.open(0, { whenFull, ...(segmentBytes === undefined ? {} : { segmentBytes }) });
  const lengths: number[] = [];
  log.disk.hook = (operation) => {
    if (operation.kind === "writeDurably") lengths.push(operation.length);
    return operation.kind === kind ? fault : undefined;
  };
  return {
    log,
    lengths,
    failures,
    async retry(isFull: boolean) {
      const before = spaceFreed;
      spaceFreed = Promise.withResolvers();
      if (!isFull) log.disk.hook = undefined;
      before.resolve();
    },
    abort: () => spaceFreed.reject(failures[0]),
  };
}

describe("a WAL on a full disk", () => {
  const cases: readonly [DiskOperationKind, DiskFault][] = [
    ["writeDurably", { code: "ENOSPC" }],
    ["writeDurably", { code: "EDQUOT", writtenBytes: 700 }],
    // The write is accepted, but flushing it to the drive fails.
    ["persist", { code: "ENOSPC" }],
  ];
  for (const [kind, fault] of cases) {
    it(`acknowledges nothing until space is freed (${fault.code}, ${kind}, ${fault.writtenBytes ?? "no"} bytes)`, async () => {
      const { log, failures, retry, lengths } = await fullLog(kind, fault);
      let acknowledged = 0;
      const first = log.save({ entries: entries(1, 3, 1, 600) }).then(() => acknowledged++);
      await eventually("the write fails", () => failures.length === 1);
      const second = log.save({ entries: [entry(4)] }).then(() => acknowledged++);
      await retry(true);
      await eventually("the write fails again", () => failures.length === 2);
      assert.equal(acknowledged, 0);
      // Only the first attempt preallocates zeros.
      assert.ok(lengths[1]! < lengths[0]! && lengths[1]! < 3000, lengths.join());
      const left = log.disk;
      await retry(false);
      await Promise.all([first, second]);
      log.disk = left.afterKill();
      assert.equal((await log.open()).entries.length, 4);
      assert.deepEqual(log.warnings, []);
    });
  }

  it("creates the next segment once space is freed", async () => {
    const { log, failures, retry } = await fullLog("rename", { code: "ENOSPC" }, 4096);
    await log.save({ entries: entries(1, 2, 1, 1500) });
    const saved = log.save({ entries: entries(3, 4, 1, 1500) });
    await eventually("the write fails", () => failures.length === 1);
    await retry(false);
    await saved;
    assert.equal((await log.reopen()).entries.length, 4);
  });

  it("fails pending batches if whenFull rejects, and can then be closed", async () => {
    const { log, failures, abort } = await fullLog("writeDurably", {
      code: "ENOSPC",
      writtenBytes: 99,
    });
    const saved = assert.rejects(log.save({ entries: [entry(1)] }), /no space left on device/);
    await eventually("the write fails", () => failures.length === 1);
    const closed = log.close();
    abort();
    await saved;
    await closed;
    log.disk.hook = undefined;
    assert.deepEqual((await log.open()).entries, []);
  });
});
