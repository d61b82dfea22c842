/** Which leases end with their process. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { eventually } from "../../lib/testing/eventually.ts";
import { Etcd } from "../index.ts";
import { isDeno, newDataDir, type ProcessOptions, StoreProcess } from "../testing/store-process.ts";

const slow = { timeout: 120_000 };
const posix = { ...slow, skip: process.platform === "win32" && "needs POSIX" };

const wrapper = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"];
const hasNamespaces = spawnSync(wrapper[0]!, [...wrapper.slice(1), "true"]).status === 0;

/** The processes whose second lock a holder cannot check. */
const hidden: readonly [name: string, options: ProcessOptions, isAvailable: boolean][] = [
  ["in another PID namespace", { wrapper }, hasNamespaces],
  ["on Deno without -A", { denoPermissions: ["-N", "-R", "-W", "-E", "-S"] }, isDeno],
];

const takeLeases = `
  const ttlSeconds = 600;
  await client.lock("lock", { ttlSeconds });
  await client.election("election").campaign("", { ttlSeconds });
  await client.register("registered", "", { ttlSeconds });
  await kv.put("held", "", { lease: (await client.lease.hold(ttlSeconds)).id });
  await kv.put("granted", "", { lease: await client.lease.grant(ttlSeconds) });
  await kv.put("timed", "", { ttlSeconds });`;
const all = ["election", "granted", "held", "lock", "registered", "timed"];
const lasting = ["granted", "timed"];
const listKeys = 'return (await kv.list("", { timeoutMs: 100_000 })).map(({ key }) => key.split("/")[0])';

describe("the leases that a client renews", () => {
  it("end with a guest that is killed", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await guest.run(takeLeases);
    assert.deepEqual(await holder.run(listKeys), all);

    await guest.kill();
    await eventually("its directory is gone", () => readdirSync(join(dataDir, "processes")).length === 4);
    assert.deepEqual(await holder.run(listKeys), lasting);
  });

  for (const [where, options, isAvailable] of [
    ["on the host", {}, process.platform !== "win32"] as const,
    ...hidden,
  ]) {
    const available = { ...slow, skip: !isAvailable && "needs another system or runtime, or root" };

    it(`have ended when the only process of a store, ${where}, starts again`, available, async () => {
      const dataDir = newDataDir();
      await using first = await StoreProcess.start({ dataDir }, options);
      await first.run(takeLeases);
      await first.kill();

      await using second = await StoreProcess.start({ dataDir }, isDeno ? options : {});
      assert.deepEqual(await second.run(listKeys), lasting);
    });

    it(
      `outlive a takeover while their guest, ${where}, is blocked and has lost its first lock`,
      available,
      async () => {
        const dataDir = newDataDir();
        const [blocked, resume] = [`${dataDir}/blocked`, `${dataDir}.resume`];
        await using holder = await StoreProcess.start({ dataDir });
        await using guest = await StoreProcess.start({ dataDir }, options);
        await using next = await StoreProcess.start({ dataDir }, isDeno ? options : {});
        await guest.run(takeLeases);

        const resumed = guest.run(`
        readAllFiles(${JSON.stringify(join(dataDir, "processes"))});
        fs.writeFileSync(${JSON.stringify(blocked)}, "");
        blockUntil(${JSON.stringify(resume)});`);
        await eventually("the guest is blocked", () => readdirSync(dataDir).includes("blocked"));
        await holder.kill();
        assert.deepEqual(await next.run(listKeys), all);

        writeFileSync(resume, "");
        await resumed;
        assert.deepEqual(await guest.run(listKeys), all);
      },
    );
  }

  it("end with a guest that was stopped during a takeover, and is killed later", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await using next = await StoreProcess.start({ dataDir });
    await guest.run(takeLeases);

    guest.signal("SIGSTOP");
    await holder.kill();
    assert.deepEqual(await next.run(listKeys), all);

    await guest.kill();
    await eventually(
      "the revocation",
      async () => (await next.run<string[]>(listKeys)).length === lasting.length,
    );
  });

  it("outlive a takeover although their guest's lock file was deleted", posix, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await guest.run(takeLeases);

    const tag = readdirSync(join(dataDir, "processes")).find((name) => name.includes(`-${guest.pid}-`))!;
    rmSync(join(dataDir, "processes", tag, "lock"));
    guest.signal("SIGSTOP");
    await holder.kill();

    await using next = await StoreProcess.start({ dataDir });
    assert.deepEqual(await next.run(listKeys), all);
  });

  it("outlive `close` until a leader's work has returned", slow, async () => {
    const dataDir = newDataDir();
    await using holder = await StoreProcess.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await guest.run(`
      const closed = Promise.withResolvers();
      globalThis.work = Promise.withResolvers();
      client.election("job").lead("", () => etcd.close().then(closed.resolve).then(() => work.promise), { ttlSeconds: 600 });
      await closed.promise;`);

    // A start examines every owner.
    await holder.kill();
    await using etcd = await Etcd.start({ dataDir });
    assert.equal(await etcd.client.kv.count("job/"), 1);

    await guest.run("work.resolve()");
    await eventually("the revocation", async () => (await etcd.client.kv.count("job/")) === 0);
  });
});
