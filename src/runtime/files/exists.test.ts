import assert from "node:assert/strict";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, describe, it } from "node:test";
import { exists, existsBlocking, listIfExists } from "./exists.ts";

const root = mkdtempSync(join(tmpdir(), "etclite-exists-"));
after(() => rmSync(root, { recursive: true, force: true }));

describe("a lookup", () => {
  it("finds a file, and nothing beside or below it", async () => {
    const file = join(root, "file");
    writeFileSync(file, "");
    assert.deepEqual([await exists(file), existsBlocking(file)], [true, true]);

    for (const path of [join(root, "missing"), join(file, "below")]) {
      assert.deepEqual([await exists(path), existsBlocking(path)], [false, false]);
      assert.deepEqual(await listIfExists(path), []);
    }
  });

  it("reports any other error", { skip: process.platform === "win32" && "needs symlinks" }, async () => {
    const loop = join(root, "loop");
    symlinkSync(loop, loop);

    await assert.rejects(exists(join(loop, "file")), /loop/);
    await assert.rejects(listIfExists(loop), /loop/);
    assert.throws(() => existsBlocking(join(loop, "file")), /loop/);
  });
});
