import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  closeSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { fileURLToPath } from "node:url";
import { Worker } from "node:worker_threads";
import { DirInUseError, lockDir, lockFileName } from "./dir-lock.ts";
import { holderFileName } from "./second-lock.ts";

const holder = fileURLToPath(new URL("../testing/lock-holder.ts", import.meta.url));

/**
 * Spawns a process that tries to lock `dir` and returns its first output. The process keeps the lock if it
 * gets it.
 */
async function lockInAnotherProcess(
  dir: string,
  ...userId: string[]
): Promise<{ child: ChildProcess; output: string }> {
  const deno = process.versions["deno"] !== undefined;
  const args = deno ? ["run", "-A", "--no-check", holder] : [holder];
  const child = spawn(process.execPath, [...args, dir, ...userId], { stdio: ["ignore", "pipe", "inherit"] });
  const [line] = await once(child.stdout!, "data");
  return { child, output: String(line).trim() };
}

async function tryInAnotherProcess(dir: string): Promise<string> {
  const { child, output } = await lockInAnotherProcess(dir);
  child.kill();
  return output;
}

describe("lockDir", () => {
  let root = "";
  before(() => {
    root = mkdtempSync(join(tmpdir(), "dir-lock-"));
  });
  after(() => {
    rmSync(root, { recursive: true, force: true });
  });
  const createDir = (name: string): string => {
    const dir = join(root, name);
    mkdirSync(dir);
    return dir;
  };

  it("rejects a second lock in the same process until the first is released", async () => {
    const dir = createDir("same-process");
    const lock = await lockDir(dir);
    await assert.rejects(lockDir(dir), DirInUseError);
    // The failed attempt must not have released the lock.
    await assert.rejects(lockDir(dir), { name: "DirInUseError", message: new RegExp(`${dir} is in use`) });
    lock.release();
    (await lockDir(dir)).release();
  });

  it("names a file system without locks as a cause only if no holder is known", () => {
    assert.match(new DirInUseError("data").message, /another server, or its file system has no locks: /);
    assert.doesNotMatch(new DirInUseError("data", process.pid + 1).message, /no locks/);
  });

  it("leaves only an empty lock file", async () => {
    const dir = createDir("one-file");
    const lock = await lockDir(dir);
    assert.deepEqual(readdirSync(dir), [lockFileName]);
    assert.equal(statSync(join(dir, lockFileName)).size, 0);
    lock.release();
    assert.deepEqual(readdirSync(dir), [lockFileName]);
  });

  it("locks directories independently", async () => {
    const locks = [await lockDir(createDir("a")), await lockDir(createDir("b"))];
    for (const lock of locks) lock.release();
  });

  it("excludes other processes and is released when its holder is killed", async () => {
    const dir = createDir("two-processes");
    const { child, output } = await lockInAnotherProcess(dir);
    try {
      assert.equal(output, "locked");
      await assert.rejects(lockDir(dir), DirInUseError);
    } finally {
      child.kill("SIGKILL");
      await once(child, "exit");
    }
    (await lockDir(dir)).release();
  });

  it("rejects another process", async () => {
    const dir = createDir("rejects");
    const lock = await lockDir(dir);
    const { child, output } = await lockInAnotherProcess(dir);
    child.kill();
    assert.match(output, /^error: DirInUseError: /);
    lock.release();
  });

  it("keeps an embedded server's lock when its process reads the files, but not on a copy", async () => {
    const dir = createDir("read");
    const lock = await lockDir(dir, { isEmbedded: true });
    const copy = join(root, "copy");
    cpSync(dir, copy, { recursive: true });
    for (const name of readdirSync(dir)) readFileSync(join(dir, name));

    assert.match(await tryInAnotherProcess(dir), /^error: DirInUseError: /);
    await assert.rejects(lockDir(dir), /in this process: close that server first$/);
    assert.equal(await tryInAnotherProcess(copy), "locked");

    lock.release();
    assert.equal(await tryInAnotherProcess(dir), "locked");
  });

  it("ignores the ID of a killed holder that another process has now", async () => {
    const dir = createDir("reused-id");
    (await lockDir(dir)).release();
    writeFileSync(join(dir, holderFileName), `${process.pid}\n`);
    (await lockDir(dir)).release();

    const reader = openSync(join(dir, lockFileName), "r");
    assert.equal(await tryInAnotherProcess(dir).finally(() => closeSync(reader)), "locked");
  });

  it("ignores the ID of a killed holder that one of its own threads has now", {
    skip: process.platform !== "linux" && "needs /proc",
  }, async () => {
    const dir = createDir("thread-id");
    (await lockDir(dir)).release();
    const threadIds = readdirSync("/proc/self/task");
    assert.ok(threadIds.length > 1);

    for (const id of threadIds) {
      writeFileSync(join(dir, holderFileName), `${id}\n`);
      (await lockDir(dir, { isEmbedded: true })).release();
    }
  });

  it("rejects another thread, also after the process has read the lock file", async () => {
    const dir = createDir("two-threads");
    const lock = await lockDir(dir, { isEmbedded: true });
    readFileSync(join(dir, lockFileName));

    const worker = new Worker(new URL("../testing/lock-in-thread.ts", import.meta.url), { workerData: dir });
    const [output] = await once(worker, "message");
    await worker.terminate();
    lock.release();
    assert.match(output, /in use by another server in this process/);
  });

  it("takes only the first lock if the holder cannot be recorded", async () => {
    const dir = createDir("unrecorded");
    mkdirSync(join(dir, holderFileName));
    const lock = await lockDir(dir, { isEmbedded: true });
    await assert.rejects(lockDir(dir), DirInUseError);
    lock.release();
  });

  it("reports the path, the user ID and the remedy when the lock file is not accessible", {
    skip: process.platform === "win32" && "needs POSIX permissions",
  }, async () => {
    const dir = createDir("denied");
    (await lockDir(dir)).release();
    const path = join(dir, lockFileName);
    chmodSync(path, 0);
    chmodSync(root, 0o755);
    // Root bypasses file permissions.
    const isRoot = process.getuid!() === 0;
    const { child, output } = await lockInAnotherProcess(dir, ...(isRoot ? ["65534"] : []));
    child.kill();
    const userId = isRoot ? 65534 : process.getuid!();
    const remedy = isRoot
      ? "belongs to user 0: run as that user (in a container, --user 0), or give the server's files to user 65534 (chown -R 65534)"
      : "has mode 0000: grant access with chmod, or in the SELinux or AppArmor policy";
    assert.equal(
      output,
      `error: Error: cannot lock ${path}: permission denied for user ${userId}; ${path} ${remedy}`,
    );
  });

  it("rejects with the system error when the lock file cannot be created", async () => {
    await assert.rejects(lockDir(join(root, "no-such-dir")), { code: "ENOENT" });
  });
});
