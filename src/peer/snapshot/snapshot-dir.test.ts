import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RaftIndex } from "../../lib/ids.ts";
import { Metrics } from "../../lib/metrics.ts";
import { FaultDisk } from "../../lib/testing/fault-disk.ts";
import { systemClock } from "../../runtime/system-clock.ts";
import { readBuckets, readLeaves } from "../../storage/bbolt/read-rows.ts";
import { databaseBytes } from "../../storage/bbolt/testing/random-database.ts";
import { SnapshotDir } from "./snapshot-dir.ts";

const dir = "/snap";
const index = 0x2a as RaftIndex;
const part = `${dir}/000000000000002a.0.part`;
const whole = `${dir}/000000000000002a.snap.db`;

const dirOn = (disk: FaultDisk, verify: (path: string) => Promise<void> = async () => {}) =>
  SnapshotDir.open({ disk, dir, clock: systemClock, metrics: new Metrics(), verify });

describe("snapshot files", () => {
  it("get their final name when complete", async () => {
    const disk = new FaultDisk();
    const verified: string[] = [];
    const dir = await dirOn(disk, async (path) => void verified.push(path));
    const file = await dir.create(index);
    await file.write(new Uint8Array([1, 2]));
    await file.write(new Uint8Array([3]));
    assert.deepEqual(disk.paths(), [part]);
    await file.commit();
    assert.deepEqual(verified, [part]);
    assert.equal(dir.pathOf(index), whole);
    assert.deepEqual(disk.paths(), [whole]);
    assert.deepEqual([...disk.contentOf(whole)], [1, 2, 3]);
    await file.remove();
    assert.deepEqual(disk.paths(), []);
  });

  it("are read again after a bad read, and rejected if they have changed", async () => {
    const value = new Uint8Array(200_000).fill(7);
    const bytes = databaseBytes([{ name: "key", rows: [{ key: Uint8Array.of(1), value }] }]);
    const disk = new FaultDisk();
    const file = await (await dirOn(disk)).create(index);
    for (let at = 0; at < bytes.length; at += 50_000) await file.write(bytes.subarray(at, at + 50_000));
    await file.commit();
    const readValue = async () => {
      const database = await file.openDatabase();
      const leaves = readLeaves(database, (await readBuckets(database)).get("key")!);
      return (await leaves.next()).value?.rows[0]?.value;
    };
    let badReads = 1;
    disk.hook = ({ kind, position, length }) =>
      kind === "read" && position < 100_000 && position + length > 100_000 && badReads-- > 0
        ? { code: "", returnsZeros: true }
        : undefined;
    assert.deepEqual(await readValue(), value);
    badReads = 100;
    await assert.rejects(readValue(), /checksum mismatch at offset 65536/);
  });

  it("never get their final name early, wherever the disk fails", async () => {
    for (let operations = 1; operations < 12; operations++) {
      const disk = new FaultDisk();
      let left = operations;
      disk.hook = async () => (left-- <= 0 ? { code: "EIO" } : undefined);
      const dir = await dirOn(disk).catch(() => undefined);
      const file = await dir?.create(index).catch(() => undefined);
      const outcome = await (async () => {
        await file!.write(new Uint8Array(3_000).fill(7));
        await file!.commit();
        return "whole";
      })().catch(() => "incomplete");
      const isThere = disk.paths().includes(whole);
      assert.equal(isThere, outcome === "whole", `${operations} operations`);
      if (isThere) assert.deepEqual(disk.contentOf(whole), new Uint8Array(3_000).fill(7));
    }
  });

  it("that are not databases are rejected", async () => {
    const disk = new FaultDisk();
    const snapshots = await SnapshotDir.open({ disk, dir, clock: systemClock, metrics: new Metrics() });
    const file = await snapshots.create(index);
    await file.write(new Uint8Array(100_000).fill(1));
    await assert.rejects(file.commit());
    assert.deepEqual(disk.paths(), [part]);
    await file.remove();
    assert.deepEqual(disk.paths(), []);
  });

  it("left by a crash are removed on the next open", async () => {
    const disk = new FaultDisk();
    const snapshots = await dirOn(disk);
    await (await snapshots.create(index)).write(new Uint8Array([1]));
    disk.put(whole, new Uint8Array([9]));
    disk.put(`${dir}/other.part`, new Uint8Array([9]));
    const after = disk.afterKill();
    await dirOn(after);
    assert.deepEqual(after.paths(), [`${dir}/other.part`]);
  });

  it("may be received twice for one index", async () => {
    const disk = new FaultDisk();
    const dir = await dirOn(disk);
    const first = await dir.create(index);
    const second = await dir.create(index);
    await first.write(new Uint8Array([1]));
    await second.write(new Uint8Array([2]));
    await second.commit();
    await first.remove();
    assert.deepEqual([disk.paths(), [...disk.contentOf(whole)]], [[whole], [2]]);
  });
});
