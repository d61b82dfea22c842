/** What a guest learns about a write whose response it has not received. */
import assert from "node:assert/strict";
import * as fs from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import {
  databaseOf,
  fillFile,
  replaceWithGarbage,
  segmentsOf,
} from "../../../test/framework/corrupt-files.ts";
import { corruptRow } from "../../../test/framework/corrupt-rows.ts";
import { putWithGrant } from "../../client/api/timed-put.ts";
import { lease, maintenance } from "../../client/entry/methods.ts";
import { eventually } from "../../lib/testing/eventually.ts";
import { Etcd, type EtcdOptions, op } from "../index.ts";
import { HolderRelay } from "../testing/holder-relay.ts";
import { newDataDir, newDir, StoreProcess } from "../testing/store-process.ts";

const posix = { timeout: 120_000, skip: process.platform === "win32" && "needs POSIX" };
const longTimeout = { timeoutMs: 100_000 };
const unknown = { name: "OutcomeUnknownError" };

const walOf = (dataDir: string) => join(dataDir, "member", "wal");

const isBackedUp = (metrics: string) =>
  /^etclite_backup_newest_timestamp_seconds [1-9]/m.test(metrics) &&
  /^etclite_backup_waiting_entries 0$/m.test(metrics);

/** Starts a holder on a store that has the key "old" at revision 2, and a guest in this process. */
async function setUp(settings: EtcdOptions = {}) {
  const dataDir = newDataDir();
  const options = { dataDir, ...settings };
  {
    await using first = await Etcd.start(options);
    await first.client.kv.put("old", "the old value");
    if (settings.backupTo) await eventually("the backup", () => isBackedUp(first.metrics()));
  }

  const holder = await StoreProcess.start(options);
  const relay = new HolderRelay();
  const etcd = await relay.attach(dataDir, () => Etcd.start(options));
  const { kv, raw } = etcd.client;

  /** Writes all applied entries to the database. */
  const flush = () => raw.unary(maintenance.defragment, {});

  /** From now on, the guest gets no response, and the holder ends as soon as it has applied a put of "k". */
  async function dieAfterApplying(): Promise<void> {
    await holder.run(`
      const events = (await client.watch("k"))[Symbol.asyncIterator]();
      events.next().then(() => process.kill(process.pid, "SIGKILL"));`);
    await flush();
    relay.dropsResponses = true;
  }

  return {
    ...{ dataDir, options, holder, relay, kv, raw, flush, dieAfterApplying },
    versionOf: async (key: string) => (await kv.get(key, longTimeout))?.version ?? 0,
    async [Symbol.asyncDispose]() {
      await etcd.close();
      await holder.kill();
      relay.cut();
    },
  };
}

describe("a write that is in flight when its holder is killed", () => {
  it("gets its original response if it was applied, even without an effect", posix, async () => {
    await using test = await setUp();
    const { kv } = test;
    await test.dieAfterApplying();

    const txn = kv.txn().then(op.get("old"), op.put("old", "new")).commit(longTimeout);
    const others = [kv.delete("old", longTimeout), kv.delete("k", longTimeout), kv.put("k", "", longTimeout)];
    await test.holder.exited;
    test.relay.cut();

    assert.equal((await txn).results[0]?.value, "the old value");
    assert.deepEqual(await Promise.all(others), [1, 0, 5]);
    assert.equal(await test.versionOf("k"), 1);
  });

  it("gets its response if it has replaced a TTL, and leaves one lease", posix, async () => {
    await using test = await setUp();
    const { kv, raw, relay } = test;
    await kv.put("k", "v", { ttlSeconds: 600 });

    const unary = raw.unary.bind(raw);
    raw.unary = async (method, ...rest) => {
      if (method === putWithGrant) await test.dieAfterApplying();
      return unary(method, ...rest);
    };
    const expired = kv.expire("k", 6_000, longTimeout);
    await test.holder.exited;
    relay.cut();

    assert.equal(await expired, true);
    assert.equal(await test.versionOf("k"), 2);
    await eventually("one lease", async () => (await unary(lease.leaseLeases, {})).leases.length === 1);
  });

  it("is sent again before later calls if it has not arrived, also after an idle time", posix, async () => {
    await using test = await setUp();
    const { kv, relay } = test;
    await test.holder.run('await kv.put("other", "")');
    await test.flush();

    relay.dropsRequests = true;
    const puts = [kv.put("k", "first", longTimeout), kv.put("k", "second", longTimeout)];
    await eventually("the requests", () => relay.requests.includes("second"));
    await test.holder.kill();

    // With another holder, the query takes a round trip.
    await using _next = await StoreProcess.start(test.options);
    relay.cut();
    puts.push(kv.put("k", "third", longTimeout));
    assert.deepEqual(await Promise.all(puts), [4, 5, 6]);
  });

  it("gets its response long after the next holder has written it to its database", posix, async () => {
    await using test = await setUp();
    await test.dieAfterApplying();
    const put = test.kv.put("k", "", longTimeout);
    await test.holder.exited;

    await using next = await StoreProcess.start(test.options);
    await next.run(`
      await kv.put("k", "later");
      await etcd.fetch(new Request("http://localhost/v3/maintenance/defragment", { method: "POST", body: "{}" }));`);
    test.relay.cut();
    assert.deepEqual([await put, await test.versionOf("k")], [3, 2]);
  });

  it("is applied without a response that needs a corrupt row", posix, async () => {
    await using test = await setUp();
    await test.dieAfterApplying();
    const txn = test.kv.txn().then(op.get("old"), op.put("k", "")).commit(longTimeout);
    await test.holder.exited;

    for (const path of [databaseOf(test.dataDir), `${databaseOf(test.dataDir)}-wal`].filter(fs.existsSync)) {
      const bytes = fs.readFileSync(path, "latin1");
      fs.writeFileSync(path, bytes.replaceAll("the old value", "the odd value"), "latin1");
    }
    test.relay.cut();
    await assert.rejects(txn, unknown);
    assert.equal(await test.versionOf("k"), 1);
  });

  /** Lets another holder apply the write, store it, and add it to the backup. */
  async function runBetween(options: EtcdOptions): Promise<void> {
    await using between = await StoreProcess.start(options);
    await eventually("the backup", async () => isBackedUp(await between.run("return etcd.metrics()")));
    await between.run("await etcd.close()");
  }

  const removeAll = (path: string) => fs.rmSync(path, { recursive: true });
  const incidents: Record<string, (dataDir: string, options: EtcdOptions) => Promise<void> | void> = {
    "a holder that has come and gone": (_, options) => runBetween(options),
    "a restore that lacks it": (dataDir) => removeAll(join(dataDir, "member")),
    "a restore that has it": async (dataDir, options) => {
      await runBetween(options);
      removeAll(join(dataDir, "member"));
    },
    "a repair": (dataDir) => corruptRow(dataDir, "member"),
    "a recovery from the backup and the WAL": (dataDir) => replaceWithGarbage(databaseOf(dataDir)),
    "the loss of the WAL": (dataDir) => removeAll(walOf(dataDir)),
    "the loss of its entry": (dataDir) => {
      const segment = segmentsOf(dataDir)[0]!;
      fillFile(segment, 0, fs.readFileSync(segment).indexOf("in flight"));
    },
  };

  for (const [name, incident] of Object.entries(incidents)) {
    it(`is neither repeated nor wrongly confirmed after ${name}`, posix, async () => {
      await using test = await setUp({ backupTo: newDir(), recovery: "automatic", backupDelayMs: 1_000 });
      await test.dieAfterApplying();
      const put = test.kv.put("k", "in flight", longTimeout).catch(({ name }: Error) => name);
      await test.holder.exited;

      await incident(test.dataDir, test.options);
      test.relay.cut();
      const outcome = await put;
      const found = await test.kv.get("k", longTimeout);
      assert.ok((found?.version ?? 0) <= 1, "the put was applied twice");
      if (outcome !== unknown.name) assert.equal(outcome, found?.modRevision);
    });
  }
});

describe("a write whose connection ends while its holder continues", () => {
  it("stays unknown, and is not repeated", posix, async () => {
    await using test = await setUp();
    test.relay.dropsResponses = true;
    const put = test.kv.put("k", "", longTimeout);
    await eventually("the put", () => test.holder.run('return (await kv.get("k")) !== undefined'));

    test.relay.cut();
    await assert.rejects(put, unknown);
    assert.equal(await test.versionOf("k"), 1);
  });
});
