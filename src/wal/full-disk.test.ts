import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { DiskFault, DiskOperationKind } from "../lib/testing/fault-disk.ts";
import { entries, entry, SmallLog } from "./testing/small-log.ts";
import type { WalIoError } from "./wal.ts";

/** Opens a WAL on which one kind of disk operation fails with `fault` until the test frees space. */
async function fullLog(kind: DiskOperationKind, fault: DiskFault, segmentBytes?: number) {
  const log = new SmallLog();
  const refused: WalIoError[] = [];
  let room = Promise.withResolvers<void>();
  const whenFull = (error: WalIoError) => {
    refused.push(error);
    return room.promise;
  };
  await log.open(0, { whenFull, ...(segmentBytes === undefined ? {} : { segmentBytes }) });
  const lengths: number[] = [];
  log.disk.hook = (asked) => {
    if (asked.kind === "writeDurably") lengths.push(asked.length);
    return asked.kind === kind ? fault : undefined;
  };
  const once = async (condition: () => boolean) => {
    while (!condition()) await new Promise((later) => setImmediate(later));
  };
  return {
    log,
    lengths,
    refused,
    once,
    async tryAgain(isFull: boolean) {
      const before = room;
      room = Promise.withResolvers();
      if (!isFull) log.disk.hook = undefined;
      before.resolve();
    },
    giveUp: () => room.reject(refused[0]),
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
      const { log, refused, once, tryAgain, lengths } = await fullLog(kind, fault);
      let answered = 0;
      const first = log.save({ entries: entries(1, 3, 1, 600) }).then(() => answered++);
      await once(() => refused.length === 1);
      const second = log.save({ entries: [entry(4)] }).then(() => answered++);
      await tryAgain(true);
      await once(() => refused.length === 2);
      assert.equal(answered, 0);
      // Only the first attempt preallocates zeros.
      assert.ok(lengths[1]! < lengths[0]! && lengths[1]! < 3000, lengths.join());
      const left = log.disk;
      await tryAgain(false);
      await Promise.all([first, second]);
      log.disk = left.afterKill();
      assert.equal((await log.open()).entries.length, 4);
      assert.deepEqual(log.warnings, []);
    });
  }

  it("creates the next segment once space is freed", async () => {
    const { log, refused, once, tryAgain } = await fullLog("rename", { code: "ENOSPC" }, 4096);
    await log.save({ entries: entries(1, 2, 1, 1500) });
    const saved = log.save({ entries: entries(3, 4, 1, 1500) });
    await once(() => refused.length === 1);
    await tryAgain(false);
    await saved;
    assert.equal((await log.reopen()).entries.length, 4);
  });

  it("fails pending batches if whenFull rejects, and can then be closed", async () => {
    const { log, refused, once, giveUp } = await fullLog("writeDurably", {
      code: "ENOSPC",
      writtenBytes: 99,
    });
    const saved = assert.rejects(log.save({ entries: [entry(1)] }), /no space left on device/);
    await once(() => refused.length === 1);
    const closed = log.close();
    giveUp();
    await saved;
    await closed;
    log.disk.hook = undefined;
    assert.deepEqual((await log.open()).entries, []);
  });
});
