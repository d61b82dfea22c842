import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs, { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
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
    assert.equal(await isListedAsLocked(path, locks), true);
    const elsewhere = locks.replace(/ [\da-f]+:[\da-f]+:/g, " ffe:ffe:");
    assert.equal(await isListedAsLocked(path, elsewhere), false);
  } finally {
    holder.kill();
    await once(holder, "exit");
    rmSync(dir, { recursive: true });
  }
});

const hasFfi = "bun" in process.versions || "deno" in process.versions;

it("asks open(2) on macOS", { skip: hasFfi && "only without an FFI" }, async () => {
  const [{ platform }, { openSync }] = [process, fs];
  const sharedLockFlags = 0x10 | fs.constants.O_NONBLOCK;
  // Stands in for the kernel: with these flags, the call fails with the code that is given as its path.
  const standIn = (path: string, flags: number) => {
    const fails = path !== "free" && (flags & sharedLockFlags) === sharedLockFlags;
    if (fails) throw Object.assign(new Error(path), { code: path });
    return openSync(process.execPath, "r");
  };

  Object.defineProperty(process, "platform", { value: "darwin" });
  Object.assign(fs, { openSync: standIn });
  syncBuiltinESMExports();
  try {
    assert.equal(await isFileLocked("free"), false);
    assert.equal(await isFileLocked("EAGAIN"), true);
    await assert.rejects(isFileLocked("EIO"), { code: "EIO" });
  } finally {
    Object.defineProperty(process, "platform", { value: platform });
    Object.assign(fs, { openSync });
    syncBuiltinESMExports();
  }
});
