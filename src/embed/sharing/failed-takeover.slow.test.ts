/** What a guest observes when it cannot start the server. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { databaseOf, replaceWithGarbage } from "../../../test/framework/corrupt-files.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { lockDir } from "../../runtime/files/dir-lock.ts";
import type { EtcdOptions } from "../index.ts";
import { newDataDir, type ProcessOptions, StoreProcess } from "../testing/store-process.ts";

const posix = { timeout: 120_000, skip: process.platform === "win32" && "needs POSIX" };
const read = 'return (await kv.get("k", { timeoutMs: 100_000 })).value';

async function setUp(guestOptions?: ProcessOptions, options: EtcdOptions = {}) {
  const dataDir = newDataDir();
  const holder = await StoreProcess.start({ dataDir, ...options });
  const guest = await StoreProcess.start({ dataDir, ...options }, guestOptions);
  await guest.run('await kv.put("k", "v")');

  /** Runs `prepare` between the end of the holder and the guest's first attempt. */
  async function killHolder<T>(prepare: () => T | Promise<T>): Promise<T> {
    guest.signal("SIGSTOP");
    await holder.kill();
    const result = await prepare();
    guest.signal("SIGCONT");
    return result;
  }

  const failure = () => guest.run('return kv.get("k", { timeoutMs: 50 }).catch(({ message }) => message)');
  return {
    ...{ dataDir, holder, guest, killHolder },
    untilCallsName: (cause: RegExp) => eventually(`${cause}`, async () => cause.test(`${await failure()}`)),
    async [Symbol.asyncDispose]() {
      await guest.kill();
      await holder.kill();
    },
  };
}

/** Replaces a lock file with a link to a directory. Returns a function that undoes this. */
function obstruct(dataDir: string, dir: string): () => void {
  const path = join(dataDir, dir, "lock");
  fs.renameSync(path, `${dataDir}.lock`);
  fs.symlinkSync(dataDir, path);
  return () => fs.renameSync(`${dataDir}.lock`, path);
}

describe("a takeover that fails", () => {
  for (const dir of ["member", "processes"]) {
    it(`is repeated until the lock of ${dir} works, and calls name the cause`, posix, async () => {
      await using test = await setUp();
      const repair = await test.killHolder(() => obstruct(test.dataDir, dir));
      await test.untilCallsName(/cannot take over yet: .*lock/);

      const health = 'return (await etcd.fetch(new Request("http://localhost/health"))).status';
      assert.equal(await test.guest.run(health), 503);
      await assert.rejects(
        test.guest.run('await client.lock("l", { timeoutMs: 50 })'),
        /cannot take over yet/,
      );

      repair();
      assert.equal(await test.guest.run(read), "v");
    });
  }

  it("is repeated until the process has descriptors", posix, async () => {
    await using test = await setUp({ wrapper: ["sh", "-c", 'ulimit -n 200 && exec "$@"', "sh"] });

    // Otherwise Deno sets up its handling of signals later, when it needs descriptors for that.
    await test.guest.run('process.on("SIGHUP", () => {})');
    await test.guest.run(`
      globalThis.descriptors = [];
      try { for (;;) descriptors.push(fs.openSync("/dev/null", "r")) } catch {}`);
    await test.holder.kill();
    await test.untilCallsName(/cannot take over yet: .*too many open files.*processes/i);

    await test.guest.run("for (const descriptor of descriptors) fs.closeSync(descriptor)");
    assert.equal(await test.guest.run(read), "v");
  });

  for (const ending of ["", "await etcd.close()"]) {
    it(`lets its process end ${ending ? "after a close" : "by itself"}`, posix, async () => {
      await using test = await setUp();
      await test.killHolder(() => obstruct(test.dataDir, "member"));
      await test.untilCallsName(/cannot take over yet/);

      await test.guest.run(ending);
      assert.equal(await test.guest.end(), 0);
    });
  }

  it("repairs a torn database", posix, async () => {
    await using test = await setUp();
    await test.killHolder(() => replaceWithGarbage(databaseOf(test.dataDir)));

    assert.equal(await test.guest.run(read), "v");
  });

  it("ends the store if the data cannot be used", posix, async () => {
    await using test = await setUp(undefined, { recovery: "manual" });
    await test.killHolder(() => replaceWithGarbage(databaseOf(test.dataDir)));

    await assert.rejects(test.guest.run(read), /server stopped/);
    assert.equal(await test.guest.run("return (await fatal).reason"), "lostData");
  });

  it("ends the store after 15 s, but outwaits a holder that cannot record its address", posix, async () => {
    await using waiting = await setUp();
    const holderLock = await waiting.killHolder(() => {
      fs.rmSync(join(waiting.dataDir, "processes", "holder"));
      return lockDir(join(waiting.dataDir, "processes"));
    });
    await waiting.untilCallsName(/accepts no guests yet/);

    await using obstructed = await setUp();
    await obstructed.killHolder(() => obstruct(obstructed.dataDir, "member"));

    await using failing = await setUp();
    const toolLock = await failing.killHolder(() => lockDir(join(failing.dataDir, "member")));
    assert.equal(await failing.guest.run("return (await fatal).name"), "DirInUseError");
    toolLock.release();
    assert.equal(await obstructed.guest.run("return (await fatal).name"), "StartError");

    holderLock.release();
    assert.equal(await waiting.guest.run(read), "v");
  });
});
