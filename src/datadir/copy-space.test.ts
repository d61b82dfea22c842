import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { BackendIoError } from "../storage/backend/errors.ts";
import { shortageOf, withSpaceFor } from "./copy-space.ts";
import { takeInventory } from "./inventory.ts";
import { names, quarantinePrefix, storesDirOf } from "./layout.ts";

const MB = 1_000_000;
const root = mkdtempSync(join(tmpdir(), "etclite-copy-"));
after(() => rmSync(root, { recursive: true, force: true }));

/** A stopped member with a reserve of 1 MB, and a copy of about 4 MB. */
async function setUp(freeBytes: number) {
  const dataDir = mkdtempSync(join(root, "data-"));
  const [reserve, kept] = [join(storesDirOf(dataDir), names.reserve), join(dataDir, `${quarantinePrefix}1`)];
  for (const dir of [storesDirOf(dataDir), kept]) mkdirSync(dir, { recursive: true });
  writeFileSync(reserve, new Uint8Array(MB));
  const beside = await takeInventory({ dataDir, walDir: undefined });
  const copy = { purpose: "copy", dir: join(dataDir, "new"), bytes: 4 * MB, beside };
  const run = <T>(build: () => Promise<T>) => withSpaceFor(copy, build, async () => freeBytes);
  return { dataDir, kept, run, hasReserve: async () => existsSync(reserve) };
}

describe("the space for a new database", () => {
  it("is reported after an attempt, with figures and a remedy", async () => {
    const { dataDir, kept, run } = await setUp(MB);
    const full = new BackendIoError("store", "full", true);
    await assert.rejects(
      run(() => Promise.reject(full)),
      {
        message:
          `not enough disk space to copy: about 5.0 MB are needed in ${dataDir}, and 2.0 MB are free there ` +
          `(${full.message}); use a larger disk, or remove earlier quarantined data if it is not needed: rm -r ${kept}`,
      },
    );
  });

  it("names the disk that was short, and what a download may have cost", async () => {
    const { dataDir } = await setUp(0);
    const fail = () => Promise.reject(new BackendIoError("store", "full", true));
    const shortageAt = (freeBytes: number, isDownload: boolean) => {
      const copy = { purpose: "copy", dir: join(dataDir, "new"), bytes: 4 * MB, isDownload };
      return withSpaceFor(copy, fail, async () => freeBytes).catch(shortageOf);
    };
    assert.deepEqual(await shortageAt(3 * MB, false), { path: dataDir, freeBytes: 3 * MB, downloadBytes: 0 });
    assert.equal((await shortageAt(3 * MB, true))?.downloadBytes, 3 * MB);
    assert.equal((await shortageAt(0, true))?.downloadBytes, 0);

    const failedCall = (code: string) =>
      Object.assign(new Error(code), { code, syscall: "write", path: "/wal/0" });
    assert.equal(shortageOf(new Error("wrapped", { cause: failedCall("ENOSPC") }))?.path, "/wal/0");
    assert.equal(shortageOf(failedCall("EIO")), undefined);
  });

  it("is refused before any work only if not even an empty database fits", async () => {
    const { run, hasReserve } = await setUp(0);
    await assert.rejects(run(assert.fail), /1.0 MB are free there/);
    assert.ok(await hasReserve());
  });

  it("includes the reserve only if space is short", async () => {
    const [small, large] = [await setUp(2.5 * MB), await setUp(100 * MB)];
    assert.equal(await small.run(small.hasReserve), false);
    assert.equal(await large.run(large.hasReserve), true);
  });

  it("is reported if the estimate was too low", async () => {
    const { run } = await setUp(19 * MB);
    const failing = (isFull: boolean) =>
      run(() => Promise.reject(new BackendIoError("store", "failed", isFull)));
    await assert.rejects(
      failing(true),
      /the 20 MB that were free in .* did not suffice for an estimated 5.0 MB \(backend: failed in store\)/,
    );
    await assert.rejects(failing(false), BackendIoError);
  });
});
