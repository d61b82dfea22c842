import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { it } from "node:test";
import { isFileLocked, isListedAsLocked } from "./file-lock.ts";

const skip = !existsSync("/usr/bin/flock") && "needs Linux and flock";

it("finds a lock on the file, but not on the same inode number of another device", { skip }, async () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-lock-"));
  const path = join(dir, "db");
  writeFileSync(path, "");
  assert.equal(await isFileLocked(path), false);

  const holder = spawn("flock", ["--no-fork", path, "sh", "-c", "echo; exec cat"]);
  try {
    await once(holder.stdout, "data");
    assert.equal(await isFileLocked(path), true);

    const locks = readFileSync("/proc/locks", "utf8");
    const elsewhere = locks.replace(/ [\da-f]+:[\da-f]+:/g, " ffe:ffe:");
    assert.equal(await isListedAsLocked(path, elsewhere), false);
  } finally {
    holder.kill();
    await once(holder, "exit");
    rmSync(dir, { recursive: true });
  }
});
