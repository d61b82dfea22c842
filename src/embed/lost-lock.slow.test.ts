/** An application that reads its store's files loses their fcntl locks. */
import assert from "node:assert/strict";
import { readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { eventually } from "../lib/testing/eventually.ts";
import { lockDir } from "../runtime/files/dir-lock.ts";
import { newDataDir, StoreProcess } from "./testing/store-process.ts";

const onLinux = { timeout: 120_000, skip: process.platform !== "linux" && "needs /proc" };

const readIn = (store: StoreProcess, path: string, then = "") =>
  store.run(`process.getBuiltinModule("node:fs").readFileSync(${JSON.stringify(path)}); ${then}`);

function holdsLock({ pid }: StoreProcess, path: string): boolean {
  const line = new RegExp(`POSIX +ADVISORY +WRITE ${pid} \\w+:\\w+:${statSync(path).ino} `);
  return line.test(readFileSync("/proc/locks", "utf8"));
}

/** Leaves the store stopped by SIGSTOP and without either lock of `member`, as another container sees it. */
async function pauseWithoutLock(store: StoreProcess, member: string): Promise<void> {
  void readIn(store, join(member, "lock"), 'process.kill(process.pid, "SIGSTOP")');
  await eventually("the pause", () => /^State:\s*T/m.test(readFileSync(`/proc/${store.pid}/status`, "utf8")));
  rmSync(join(member, "lock.pid"));
}

describe("an embedded store that has lost its locks", () => {
  it("takes them again, each time, and keeps serving", onLinux, async () => {
    const dataDir = newDataDir();
    await using store = await StoreProcess.start({ dataDir });
    const locks = ["member", "member/wal", "processes"].map((dir) => join(dataDir, dir, "lock"));

    for (const round of ["first", "second"]) {
      for (const path of locks) await readIn(store, path);
      await eventually(`the ${round} new locks`, () => locks.every((path) => holdsLock(store, path)));
      await store.run('await kv.put("k", "v")');
    }
    assert.equal(await store.end(), 0);
  });

  it("stops if another process has the lock by then", onLinux, async () => {
    const dataDir = newDataDir();
    await using store = await StoreProcess.start({ dataDir });
    await pauseWithoutLock(store, join(dataDir, "member"));

    const lock = await lockDir(join(dataDir, "member"));
    store.signal("SIGCONT");
    const message = await store.run<string>("return (await fatal).message").finally(lock.release);
    assert.match(message, /member was locked by another server/);
    await assert.rejects(store.run('await kv.put("k", "v")'));
  });

  it("stops if another embedded server has had the lock meanwhile", onLinux, async () => {
    const dataDir = newDataDir();
    await using store = await StoreProcess.start({ dataDir });
    await pauseWithoutLock(store, join(dataDir, "member"));

    (await lockDir(join(dataDir, "member"), { isEmbedded: true })).release();
    store.signal("SIGCONT");
    assert.match(await store.run<string>("return (await fatal).message"), /locked by another server/);
  });
});
