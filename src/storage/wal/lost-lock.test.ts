import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { entry, formatEntries, SmallLog, smallSegments } from "./testing/small-log.ts";

/** Opens a WAL whose next entry starts a segment. After `expire`, only files opened later accept writes. */
async function fencedLog(): Promise<{ log: SmallLog; expire: () => void }> {
  const log = new SmallLog();
  const open = log.disk.open.bind(log.disk);
  let lease = 0;

  log.disk.open = async (path, mode) => {
    const file = await open(path, mode);
    const write = file.writeDurably.bind(file);
    const leaseAtOpen = lease;

    file.writeDurably = async (bytes, position) => {
      if (lease !== leaseAtOpen) throw Object.assign(new Error("lost lock"), { code: "EIO" });
      await write(bytes, position);
    };
    return Object.assign(file, { isFenced: true });
  };

  await log.open(0, smallSegments);
  await log.save({ entries: [entry(1, 1, smallSegments.segmentBytes)] });
  return { log, expire: () => lease++ };
}

describe("a WAL on NFS", () => {
  it("starts a segment while it has its lock", async () => {
    const { log } = await fencedLog();
    await log.save({ entries: [entry(2)] });

    const { entries } = await log.reopen();
    assert.equal(formatEntries(entries), "1@1 2@1");
    assert.equal(log.files().length, 2);
  });

  it("starts no segment after it has lost its lock", async () => {
    const { log, expire } = await fencedLog();
    const before = log.files();
    expire();

    await assert.rejects(log.save({ entries: [entry(2)] }), /cannot write/);
    assert.deepEqual(log.files(), before);
  });
});
