/** What an embedded store does first after a pause, and at a start. */
import assert from "node:assert/strict";
import { mkdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, it } from "node:test";
import { freePort } from "../../test/framework/ports.ts";
import { readCatalog } from "../backup/catalog.ts";
import { revisionOf } from "../backup/compare.ts";
import { DirectoryTarget } from "../backup/directory-target.ts";
import { BackupWriter } from "../backup/writer/backup-writer.ts";
import { compare, connect } from "../client/entry/client.ts";
import { eventually } from "../lib/testing/eventually.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { Etcd, type EtcdOptions } from "./index.ts";
import { newDataDir, newDir, StoreProcess } from "./testing/store-process.ts";

const slow = { timeout: 120_000 };
const hourMs = 3_600_000;
const { now } = Date;
const { after } = systemClock;
const { catchUp } = BackupWriter.prototype;

/** As after a suspension of the host, the monotonic clock does not move. */
function advanceClock(byMs: number): void {
  const before = Date.now;
  Date.now = () => before() + byMs;
}

/** Resolves with the revision of the last of two puts. */
async function writeAndCrash(options: EtcdOptions): Promise<number> {
  await using run = await StoreProcess.start(options);
  return await run.run('await kv.put("k", "1"); return kv.put("k", "2")');
}

function withBackup() {
  const backupTo = join(newDir(), "backup");
  mkdirSync(backupTo);
  return { dataDir: newDataDir(), backupTo, backupDelayMs: hourMs };
}

async function revisionInBackup(backupTo: string): Promise<number> {
  const { histories } = await readCatalog(new DirectoryTarget(backupTo));
  return Math.max(0, ...histories.filter(({ chains }) => chains.length > 0).map(revisionOf));
}

/** The put follows any compaction that the start has proposed. */
async function readFirstValue({ client: { kv } }: Etcd): Promise<string | undefined> {
  await kv.put("other", "");
  return (await kv.get("k", { revision: 2 }))?.value;
}

describe("overdue work", () => {
  beforeEach(() => {
    // No time limit ends on a slow host, and no periodic task does the work instead.
    systemClock.after = (delayMs, callback) => after(delayMs >= 1000 ? hourMs : delayMs, callback);
  });

  afterEach(() => {
    Date.now = now;
    systemClock.after = after;
    BackupWriter.prototype.catchUp = catchUp;
  });

  it("does not revive an expired key for a put with its lease", slow, async () => {
    await using etcd = await Etcd.start({ dataDir: newDataDir() });
    const { kv } = etcd.client;
    await Promise.all(Array.from({ length: 1000 }, (_, at) => kv.put(`k${at}`, "1", { ttlSeconds: 600 })));
    await kv.put("token", "secret", { ttlSeconds: 1200 });
    const { lease } = (await kv.get("token"))!;

    advanceClock(hourMs);
    await assert.rejects(kv.put("other", "1", { lease }), /lease not found/);
    assert.equal(await kv.get("token"), undefined);
  });

  it("deletes expired keys before the calls after a pause, and keeps their order", slow, async () => {
    await using etcd = await Etcd.start({ dataDir: newDataDir() });
    const { kv } = etcd.client;
    await Promise.all(Array.from({ length: 600 }, (_, at) => kv.put(`k${at}`, "1", { ttlSeconds: 600 })));

    advanceClock(hourMs);
    const [listed, count, ...revisions] = await Promise.all([
      kv.list("k1"),
      kv.updateJson<number>("k599", (value = 0) => value + 1),
      kv.put("order", "1"),
      kv.put("order", "2"),
    ]);
    assert.deepEqual(listed, []);
    assert.equal(count, 1);
    assert.ok(revisions[0] < revisions[1]);
  });

  it("serves no expired key through any call while a backlog remains", slow, async () => {
    const dataDir = newDataDir();
    const backlog = Array.from({ length: 6000 }, (_, at) => `backlog/${at}`);
    const post = (etcd: Etcd, path: string, key: string) =>
      etcd.fetch(
        new Request(`http://localhost/v3/kv/${path}?keys=utf8`, {
          method: "POST",
          body: JSON.stringify({ key }),
        }),
      );
    const finders: ((etcd: Etcd, key: string) => Promise<unknown>)[] = [
      ({ client }, key) => client.kv.get(key),
      async ({ client }, key) => (await client.kv.getMany([key]))[0],
      ({ client }, key) => client.kv.update(key, () => undefined),
      async ({ client }, key) => (await client.kv.list(key)).length,
      async ({ client }, key) => (await client.kv.scan(key).next()).value,
      async ({ client }, key) => JSON.stringify(await client.kv.page(key)).includes("token"),
      async ({ client }, key) => (await client.view(key)).list().length,
      ({ client }, key) => client.kv.count(key),
      ({ client }, key) => client.kv.ttl(key),
      ({ client }, key) => client.kv.delete(key),
      async ({ client }, key) => !(await client.kv.txn().if(compare.missing(key)).commit()).succeeded,
      async (etcd, key) => (await (await post(etcd, "range", key)).text()).includes("token"),
    ];
    const keyOf = (at: number) => `t/${at}.`;
    const fill = async ({ client: { kv } }: Etcd) => {
      // The background revocations follow this order.
      for (const keys of [backlog, finders.map((_, at) => keyOf(at))]) {
        for (let at = 0; at < keys.length; at += 500)
          await Promise.all(keys.slice(at, at + 500).map((key) => kv.put(key, "token", { ttlSeconds: 600 })));
      }
    };
    const assertGone = async (etcd: Etcd) => {
      const found = await Promise.all(finders.map((find, at) => find(etcd, keyOf(at))));
      assert.deepEqual(
        found.map(Boolean),
        finders.map(() => false),
      );

      const revoked = Number(/^etcd_debugging_lease_revoked_total (\d+)/m.exec(etcd.metrics())![1]);
      assert.equal(await etcd.client.kv.count(""), 0);
      return revoked;
    };

    {
      await using etcd = await Etcd.start({ dataDir });
      await fill(etcd);
      const view = await etcd.client.namespace("t/").view("");
      assert.equal(view.list().length, finders.length);

      advanceClock(hourMs);
      assert.deepEqual([view.get("0."), view.list()], [undefined, []]);
      assert.ok((await assertGone(etcd)) < backlog.length, "the calls have waited for other keys");
      await fill(etcd);
    }

    // The start's wait for the revocations ends at once.
    systemClock.after = (delayMs, callback) => after(delayMs === 2000 ? 0 : delayMs, callback);
    advanceClock(hourMs);
    await using etcd = await Etcd.start({ dataDir });
    await assertGone(etcd);
  });

  it("does so on every member of a cluster, after a pause and after a start", slow, async () => {
    const names = ["a", "b", "c"];
    const urls = await Promise.all(names.map(async () => `http://127.0.0.1:${await freePort()}`));
    const initialCluster = names.map((name, at) => `${name}=${urls[at]}`).join();
    const settings = names.map((name, at) => ({
      name,
      dataDir: newDataDir(),
      initialCluster,
      listenPeerUrls: urls[at],
      initialAdvertisePeerUrls: urls[at],
    }));
    const finders = [
      ({ kv }, key) => kv.get(key),
      ({ kv }, key) => kv.get(key, { serializable: true }),
      ({ kv }, key) => kv.count(key),
      async ({ kv }, key) => !(await kv.txn().if(compare.missing(key)).commit()).succeeded,
    ];
    const calls = names.flatMap((name, member) =>
      finders.map((find, at) => ({ member, find, key: `t/${name}${at}.` })),
    );

    async function fill([{ client }]: Etcd[]) {
      const keys = [
        ...Array.from({ length: 2000 }, (_, at) => `backlog/${at}`),
        ...calls.map(({ key }) => key),
      ];
      // A slow host cannot complete many more puts within a request's timeout.
      for (let at = 0; at < keys.length; at += 50)
        await Promise.all(
          keys.slice(at, at + 50).map((key) => client.kv.put(key, "token", { ttlSeconds: 600 })),
        );
    }
    async function assertGone(members: Etcd[]) {
      const found = await Promise.all(
        calls.map(({ member, find, key }) => find(members[member].client, key)),
      );
      assert.deepEqual(found.filter(Boolean), []);
    }
    async function withCluster(work: (members: Etcd[]) => Promise<void>) {
      const members = await Promise.all(settings.map((options) => Etcd.start(options)));
      await work(members).finally(() => Promise.all(members.map((member) => member.close())));
    }

    // The members need their timers, but no start waits for the revocations.
    systemClock.after = (delayMs, callback) => after(delayMs === 2000 ? 0 : delayMs, callback);
    await withCluster(async (members) => {
      await fill(members);
      await Promise.all(members.map(({ client }) => client.kv.count("")));
      advanceClock(hourMs);
      await assertGone(members);
      await fill(members);
    });
    advanceClock(hourMs);
    await withCluster(assertGone);
  });

  it("does so for `fetch` and for a port", slow, async () => {
    await using etcd = await Etcd.start({ memory: true });
    await using remote = await connect(etcd.endpoint);
    const init = { method: "POST", body: JSON.stringify({ key: btoa("k") }) };
    const url = `${etcd.endpoint}/v3/kv/range`;
    const hasKey = async (response: Response) => (await response.text()).includes('"kvs"');
    const readers = [
      () => etcd.fetch(new Request(url, init)).then(hasKey),
      () => fetch(url, init).then(hasKey),
      () => remote.kv.get("k", { serializable: true }).then(Boolean),
    ];

    for (const read of readers) {
      await etcd.client.kv.put("k", "v", { ttlSeconds: 600 });
      assert.equal(await read(), true);
      advanceClock(hourMs);
      assert.equal(await read(), false);
    }
  });

  it("does so for a guest", slow, async () => {
    const dataDir = newDataDir();
    await using _holder = await Etcd.start({ dataDir });
    await using guest = await StoreProcess.start({ dataDir });
    await guest.run('await kv.put("k", "v", { ttlSeconds: 600 })');

    advanceClock(hourMs);
    assert.equal(await guest.run('return kv.get("k")'), undefined);
  });

  it("uploads the writes of a crashed run before the start resolves", slow, async () => {
    const options = withBackup();
    for (let run = 0; run < 2; run++) {
      const revision = await writeAndCrash(options);
      await using _etcd = await Etcd.start(options);
      assert.equal(await revisionInBackup(options.backupTo), revision);
    }
  });

  it("does not wait for a backup that is complete or unreachable", slow, async () => {
    const options = withBackup();
    await (await Etcd.start(options)).close();
    BackupWriter.prototype.catchUp = () => assert.fail("the start waits for the backup");
    await (await Etcd.start(options)).close();

    await writeAndCrash(options);
    renameSync(options.backupTo, `${options.backupTo}-unmounted`);
    writeFileSync(options.backupTo, "");
    await (await Etcd.start(options)).close();
  });

  it("neither waits for the upload nor compacts in a takeover", slow, async () => {
    const options = withBackup();
    await using holder = await StoreProcess.start(options);
    await holder.run('await kv.put("k", "1"); await kv.put("k", "2"); await etcd.close()');
    await using next = await StoreProcess.start(options);
    await using guest = await Etcd.start(options);
    const revision = await guest.client.kv.put("k", "3");

    BackupWriter.prototype.catchUp = function () {
      return catchUp.call(this).then(() => new Promise(() => {}));
    };
    advanceClock(2 * hourMs);
    await next.kill();
    await guest.client.kv.get("k", { timeoutMs: 60_000 });
    assert.equal(await readFirstValue(guest), "1");
    await eventually("the upload", async () => (await revisionInBackup(options.backupTo)) >= revision);
  });

  it("compacts at a start what is older than the retention", slow, async () => {
    const dataDir = newDataDir();
    await writeAndCrash({ dataDir });
    {
      await using etcd = await Etcd.start({ dataDir });
      assert.equal(await readFirstValue(etcd), "1");
    }

    advanceClock(2 * hourMs);
    await using etcd = await Etcd.start({ dataDir });
    await assert.rejects(readFirstValue(etcd), { name: "CompactedError" });
  });

  it("writes replayed revisions to the database at once, so that they age", slow, async () => {
    const dataDir = newDataDir();
    await writeAndCrash({ dataDir });

    await using etcd = await Etcd.start({ dataDir });
    const commit = /^etcd_disk_backend_commit_duration_seconds_count [1-9]/m;
    await eventually("a write to the database", async () => commit.test(etcd.metrics()));
  });
});
