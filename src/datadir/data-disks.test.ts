import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { preallocate } from "../runtime/disk/preallocate.ts";
import { dataDisksOf } from "./data-disks.ts";

const dir = mkdtempSync(join(tmpdir(), "etclite-disks-"));
after(() => rmSync(dir, { recursive: true, force: true }));

const MiB = 1024 * 1024;
const running = { aborted: false };
/** Returns the allocated size. Windows does not report it, so the file size is used there. */
const takenBytes = (path: string) =>
  process.platform === "win32" ? statSync(path).size : statSync(path).blocks * 512;

describe("a data disk", () => {
  it("abandons the reserve that it is creating when space must be released", async () => {
    const stores = mkdtempSync(join(tmpdir(), "etclite-disks-"));
    const [disk] = await dataDisksOf({ stores, log: stores });

    const results = await Promise.allSettled([disk!.createReserve(MiB, running), disk!.shrinkReserve(0)]);
    rmSync(stores, { recursive: true });
    assert.deepEqual(results[0], { status: "fulfilled", value: false });
  });

  it("allocates a reserve that can be released partly or completely", async () => {
    // The WAL directory does not exist before the first start.
    const disks = await dataDisksOf({ stores: dir, log: join(dir, "member", "wal") });
    assert.equal(disks.length, 1);
    const disk = disks[0]!;
    const space = await disk.space();
    assert.ok(space !== undefined && space.availableBytes > 0 && space.availableBytes <= space.totalBytes);
    assert.ok(disk.reserveBytes > 0 && disk.reserveBytes <= 64 * MiB);
    assert.equal(await disk.reservedBytes(), undefined);
    assert.equal(await disk.createReserve(disk.reserveBytes, running), true);
    const path = join(dir, "reserve");
    assert.ok(takenBytes(path) >= disk.reserveBytes, `${takenBytes(path)} bytes`);
    assert.equal(await disk.reservedBytes(), disk.reserveBytes);
    await disk.shrinkReserve(MiB);
    assert.equal(await disk.reservedBytes(), MiB);
    assert.ok(takenBytes(path) < 2 * MiB);
    await disk.shrinkReserve(0);
    // An empty file remains, to record that a reserve existed.
    assert.deepEqual([await disk.reservedBytes(), takenBytes(path)], [0, 0]);
    rmSync(path);
  });

  it("does not count a sparse file as a reserve", { timeout: 60_000 }, async () => {
    const [disk] = await dataDisksOf({ stores: dir, log: dir });
    const path = join(dir, "reserve");
    writeFileSync(path, "");
    truncateSync(path, disk!.reserveBytes);
    const isHole = takenBytes(path) === 0;
    assert.equal(await disk!.reservedBytes(), isHole ? 0 : disk!.reserveBytes);
    rmSync(path);
  });

  it("leaves no reserve file if allocation is aborted", async () => {
    const [disk] = await dataDisksOf({ stores: dir, log: dir });
    await disk!.createReserve(disk!.reserveBytes, { aborted: true });
    assert.deepEqual(readdirSync(dir), []);
  });
});

it("preallocation allocates disk blocks", async () => {
  const path = join(dir, "blocks");
  await preallocate(path, 3 * MiB + 5, running);
  assert.equal(statSync(path).size, 3 * MiB + 5);
  assert.ok(takenBytes(path) >= 3 * MiB);
});
