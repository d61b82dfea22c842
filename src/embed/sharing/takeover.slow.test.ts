/** What a guest observes when its holder ends. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { Etcd } from "../index.ts";
import { newDataDir, newDir, StoreProcess } from "../testing/store-process.ts";

const slow = { timeout: 120_000 };
const posix = { ...slow, skip: process.platform === "win32" && "needs POSIX" };

/** Starts 16 callers that write unique keys, some of them large. `finishWrites` reports on them. */
const startWrites = `
  globalThis.writes = { acknowledged: [], failed: [], isRunning: true };
  const write = async (_, caller) => {
    for (let count = 0; writes.isRunning; count++) {
      const key = "w/" + caller + "/" + count;
      await kv.put(key, "x".repeat(caller === 0 ? 100_000 : 10), { timeoutMs: 100_000 }).then(
        () => writes.acknowledged.push(key),
        (error) => writes.failed.push(error.name),
      );
    }
  };
  globalThis.writers = Promise.all(Array.from({ length: 16 }, write));
  await kv.put("started", "");`;
const finishWrites = `
  await kv.count("w/", { timeoutMs: 100_000 });
  writes.isRunning = false;
  await writers;
  const stored = new Map((await kv.list("w/", { keysOnly: true })).map(({ key, version }) => [key, version]));
  return {
    failed: writes.failed,
    lost: writes.acknowledged.filter((key) => !stored.has(key)),
    repeated: [...stored].filter(([, version]) => version > 1),
  };`;

describe("a guest", () => {
  it("loses no call when its holder closes", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    assert.deepEqual([await holder.isHolder(), await guest.isHolder()], [true, false]);

    await guest.run(startWrites);
    await holder.run("await etcd.close()");
    assert.deepEqual(await guest.run(finishWrites), { failed: [], lost: [], repeated: [] });
    assert.equal(await guest.isHolder(), true);
  });

  it("loses no call if it is blocked while its holder closes", slow, async () => {
    const dataDir = newDataDir();
    const resume = `${dataDir}.resume`;
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });

    // The guest blocks after it has sent the first put, and just before it writes the second to its socket.
    const puts = guest.run(`
      const first = kv.put("first", "", { timeoutMs: 100_000 });
      for (let turn = 0; turn < 2; turn++) await new Promise((resolve) => setImmediate(resolve));
      setImmediate(() => setImmediate(() => blockUntil(${JSON.stringify(resume)})));
      return Promise.all([first, kv.put("second", "", { timeoutMs: 100_000 })]);`);
    await eventually("the first put", () => holder.run('return (await kv.get("first")) !== undefined'));
    await holder.run("await etcd.close()");
    await holder.end();

    writeFileSync(resume, "");
    assert.deepEqual(await puts, [2, 3]);
  });

  it("neither loses nor repeats a write when its holder is killed", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });

    await guest.run(startWrites);
    await holder.kill();
    const { failed, ...rest } = await guest.run<{ failed: string[] }>(finishWrites);
    assert.deepEqual(rest, { lost: [], repeated: [] });
    assert.ok(failed.length <= 16, `${failed.length} writes have failed`);
    for (const name of failed) assert.equal(name, "OutcomeUnknownError");
  });

  it("gets the response to a slow call from a holder that closes", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });
    const { kv, lease } = etcd.client;

    // The lock becomes free after the holder's goodbye.
    await kv.put("lock/first", "", { lease: await lease.grant(3) });
    const body = JSON.stringify({ name: btoa("lock"), lease: `${BigInt(`0x${await lease.grant(600)}`)}` });
    const response = etcd.fetch(new Request("http://localhost/v3/lock/lock", { method: "POST", body }));
    await holder.run("await etcd.close()");
    assert.match(await (await response).text(), /"key":/);
  });

  it("loses no call that it makes before it has noticed that its holder was killed", slow, async () => {
    const dataDir = newDataDir();
    const [blocked, resume] = [`${dataDir}.blocked`, `${dataDir}.resume`];
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });

    const revision = guest.run(`
      process.getBuiltinModule("fs").writeFileSync(${JSON.stringify(blocked)}, "");
      blockUntil(${JSON.stringify(resume)});
      const options = { timeoutMs: 100_000 };
      const calls = [kv.get("k", options), kv.put("k", "", options)];
      // The next holder cannot resolve a compaction, so only the poll saves it.
      // Deno does not report the end of the socket within that time.
      if (!process.versions.deno) calls.push(kv.compact(1, options));
      return (await Promise.all(calls))[1];`);
    await eventually("the guest blocks", () => existsSync(blocked));
    await holder.kill();

    writeFileSync(resume, "");
    assert.equal(await revision, 2);
  });

  it("takes over although a child of the holder is still running", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    const child = await holder.run<number>(
      'return process.getBuiltinModule("child_process").spawn("sleep", ["600"], { stdio: "ignore" }).pid',
    );

    await holder.kill();
    await guest.run('await kv.get("k", { timeoutMs: 100_000 })').finally(() => process.kill(child));
  });

  it("keeps its watch, view, lock and login across takeovers", slow, async () => {
    const dataDir = newDataDir();
    const rootPasswordFile = `${dataDir}.password`;
    writeFileSync(rootPasswordFile, "secret");
    const options = { dataDir, enableAuthorization: true, rootPasswordFile, bcryptCost: 4 };
    await using first = await StoreProcess.start(options);
    await using etcd = await Etcd.start(options);
    await assert.rejects(etcd.client.kv.get("k"), { reason: "userEmpty" });

    const client = etcd.clientAs({ name: "root", password: "secret" });
    const lock = await client.lock("mine", { ttlSeconds: 600 });
    const view = await client.view("k");
    const events = (await client.watch("k"))[Symbol.asyncIterator]();
    await client.kv.put("k", "1");
    await first.run(
      'await etcd.clientAs({ name: "root", password: "secret" }).lock("theirs", { ttlSeconds: 600 })',
    );
    await first.kill();

    await client.kv.get("k", { timeoutMs: 100_000 });
    await client.kv.put("k", "2");
    assert.deepEqual(
      [(await events.next()).value?.kv.value, (await events.next()).value?.kv.value],
      ["1", "2"],
    );
    await eventually("the view", () => view.get("k")?.value === "2");
    assert.deepEqual([lock.signal.aborted, await client.tryLock("mine")], [false, undefined]);
    assert.notEqual(await client.tryLock("theirs"), undefined);
  });

  it("keeps no holder alive, and loses no call when that ends by itself", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await guest.run(`
      await client.watch("k");
      const body = JSON.stringify({ create_request: { key: btoa("k") } });
      globalThis.response = await etcd.fetch(new Request("http://localhost/v3/watch", { method: "POST", body }));`);
    await guest.run(startWrites.replace("length: 16", "length: 1"));

    assert.equal(await holder.end(), 0);
    assert.deepEqual(await guest.run(finishWrites), { failed: [], lost: [], repeated: [] });
  });

  it("ends by itself when it is idle", slow, async () => {
    const dataDir = newDataDir();
    await using _holder = await Etcd.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    assert.equal(await guest.run('return kv.put("k", "v")'), 2);
    assert.equal(await guest.end(), 0);
  });

  it("serves a call that its former holder makes after the handover", slow, async () => {
    const dataDir = newDataDir();
    const handedOver = `${dataDir}.handed-over`;
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });

    // The store is disconnected from the start of its stop, which the process then has to complete.
    await holder.run(`
      const timer = setInterval(() => {
        if (client.state === "connected") return;
        clearInterval(timer);
        kv.put("late", "", { timeoutMs: 100_000 }).then(() => fs.writeFileSync(${JSON.stringify(handedOver)}, ""));
      }, 1);
      timer.unref();`);
    assert.equal(await holder.end(), 0);
    assert.equal(existsSync(handedOver), true);
    assert.equal(await guest.run('return kv.count("late", { timeoutMs: 100_000 })'), 1);
  });

  it("continues the backup in the directory that its start has named", slow, async () => {
    const cwd = newDir();
    const options = { dataDir: "data", backupTo: "backup" };
    await using holder = await StoreProcess.start(options, { cwd });
    await using guest = await StoreProcess.start({ ...options, dataDir: join(cwd, "data") }, { cwd });

    const elsewhere = newDir();
    await guest.run(`process.chdir(${JSON.stringify(elsewhere)})`);
    await holder.kill();
    await guest.run('await kv.get("k", { timeoutMs: 100_000 }); await kv.put("k", "v"); await etcd.close()');
    assert.deepEqual(readdirSync(elsewhere), []);
  });

  for (const part of ["", "member"]) {
    it(`does not start an empty store after DATA-DIR/${part} was moved away`, posix, async () => {
      const dataDir = newDataDir();
      await using holder = await StoreProcess.start({ dataDir });
      await using guest = await StoreProcess.start({ dataDir });

      renameSync(join(dataDir, part), `${dataDir}.old`);
      await holder.kill();
      await assert.rejects(guest.run('await kv.get("k", { timeoutMs: 100_000 })'), /server stopped/);
      assert.match(await guest.run("return (await fatal).message"), /was moved, deleted or replaced/);
      assert.equal(existsSync(join(dataDir, part)), false);
    });
  }

  it("names a holder that is blocked, and continues after it", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using etcd = await Etcd.start({ dataDir });

    holder.signal("SIGSTOP");
    const isStopped = () => etcd.client.kv.get("k", { timeoutMs: 100 }).then(() => false);
    const message = new RegExp(`no response from process ${holder.pid}, which runs the server`);
    await assert.rejects(eventually("a timeout", isStopped), { name: "TimeoutError", message });

    // More than the sockets hold, so that the last calls must wait.
    const value = "x".repeat(1_000_000);
    const puts: Promise<number>[] = [];
    for (const key of "abcd") puts.push(etcd.client.kv.put(key, value, { timeoutMs: 100_000 }));
    await assert.rejects(etcd.client.kv.put("unsent", "", { timeoutMs: 100 }), { name: "TimeoutError" });

    holder.signal("SIGCONT");
    await Promise.all(puts);
    assert.deepEqual(
      (await etcd.client.kv.list("")).map(({ key }) => key),
      [..."abcd"],
    );
  });
});
