/**
 * Outages and failovers of a database with a synchronous standby, which lose nothing, and each way to connect
 * to it.
 */

import assert from "node:assert/strict";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { originStatements } from "../../../../src/replication/shared-log/postgres/statements.ts";
import type { Settings } from "../../../framework/cluster/member.ts";
import { GrpcError } from "../../../framework/grpc-client.ts";
import { httpPost } from "../../../framework/http.ts";
import { postgresUrl, startPgBouncer } from "../../../framework/postgres.ts";
import { isHealthy, outcomeOf, retried, sleep, Watch } from "./client.ts";
import { type Check, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const awaitsStandby = "wait_event = 'SyncRep'";

/**
 * Takes the database away for 13 s with `begin` and `end`, while a client renews a lease of 3 s at each
 * member.
 */
async function leasesSurvive(
  scene: SharedLogCluster,
  begin: () => unknown,
  end: () => unknown,
): Promise<void> {
  const members = scene.cluster.members;
  const watch = await Watch.open(members[0]!);
  let isRenewing = true;
  const renewing = members.map(async (member) => {
    const lease = await member.client.grant(3);
    await member.client.put(member.name, "held", { lease });
    // The result of a renewal is 0 if the lease has expired, which the watch shows too.
    for (; isRenewing; await sleep(500)) await outcomeOf(member.client.renew(lease, 1_000));
  });
  try {
    for (const { name } of members) await watch.until(`${name}=held`);
    await members[0]!.client.put("abandoned", "1", { lease: await members[0]!.client.grant(3) });
    await begin();
    await sleep(13_000);
    for (const member of members) assert.equal(await isHealthy(member), false);
    await end();
    await watch.until("-abandoned");
    await sleep(4_000);
    assert.deepEqual(await scene.agreedKeys(), { n1: "held", n2: "held" });
  } finally {
    isRenewing = false;
    await Promise.all(renewing);
  }
}

const unreplicated: Check = {
  name: "no member applies a record that is visible on the primary but not replicated",
  size: 2,
  async run(scene) {
    const { database, cluster } = scene;
    const [leader] = await scene.roles();
    const watches = await Promise.all(cluster.members.map((member) => Watch.open(member)));
    await leader.client.put("before", "1");
    await database.standby.kill();
    const write = outcomeOf(leader.client.put("unreplicated", "1"));
    const cancelWaits = `SELECT count(pg_cancel_backend(pid)) FROM pg_stat_activity WHERE ${awaitsStandby}`;
    for (const endMs = performance.now() + 4_000; performance.now() < endMs; await sleep(100))
      await scene.select(cancelWaits);
    assert.equal(
      await scene.select("SELECT count(*) FROM etclite.log WHERE position('unreplicated' IN data) > 0"),
      1,
    );
    await database.primary.kill();
    await database.primary.restart();
    const reads = cluster.members.map((member) => outcomeOf(member.client.get("unreplicated")));
    for (const outcome of await Promise.all([write, ...reads]))
      assert.ok(outcome instanceof GrpcError, `got ${outcome}`);
    await database.failOverToLagging();
    await retried(() => leader.client.put("after", "1"));
    for (const watch of watches)
      assert.deepEqual(new Set(await watch.until("after=1")), new Set(["before=1", "after=1"]));
    assert.deepEqual(await scene.agreedKeys(), { before: "1", after: "1" });
  },
};

const oldPrimary: Check = {
  name: "a member on an old primary that still responds serves no stale read",
  size: 1,
  async run(scene) {
    const { database } = scene;
    const [member] = await scene.roles();
    await member.client.put("key", "old");
    // The pause keeps the member from noticing the failover before it reads.
    member.pause();
    await database.promote();
    // Otherwise the new member, which no other member reaches, would assume a restore.
    await database.primary.sql(originStatements("etclite").record);
    await (await scene.start(undefined, { "shared-log": database.primary.url() })).client.put("key", "new");
    member.resume();
    assert.equal(await retried(() => member.client.get("key")), "new");
    assert.deepEqual(await scene.agreedKeys(), { key: "new" });
  },
};

const standbyAway: Check = {
  name: "backends do not pile up while the standby is away, and writes resume when it returns",
  size: 2,
  async run(scene) {
    const [leader] = await scene.roles();
    await scene.database.standby.kill();
    const write = outcomeOf(leader.client.put("key", "1"));
    const seen = new Set<number>();
    const hasSeenEnough = async () => {
      const pids = await scene.backends(awaitsStandby);
      assert.ok(pids.length <= 4, `${pids.length} backends wait`);
      for (const pid of pids) seen.add(pid);
      return seen.size >= 8;
    };
    await eventually("the members have tried eight connections", hasSeenEnough, { intervalMs: 250 });
    assert.ok((await write) instanceof GrpcError);
    await scene.database.standby.restart();
    await retried(() => leader.client.put("key", "2"));
    assert.deepEqual(await scene.agreedKeys(), { key: "2" });
  },
};

const lockedLog: Check = {
  name: "a pause of 5 s fails no write and ends no watch",
  size: 2,
  async run(scene) {
    const { members } = scene.cluster;
    const watches = await Promise.all(members.map((member) => Watch.open(member, { requiresLeader: true })));
    const holder = await scene.hold("BEGIN; LOCK etclite.log");
    const released = sleep(5_000).then(() => holder.query("COMMIT"));
    const writes: Promise<unknown>[] = [];
    for (; writes.length < 50; await sleep(100))
      writes.push(outcomeOf(members[writes.length % 2]!.client.put("k", "v")));
    await released;
    // The cluster starts at revision 1.
    assert.deepEqual(new Set(await Promise.all(writes)), new Set(writes.map((_, at) => at + 2)));
    await members[0]!.client.put("last", "1");
    for (const watch of watches) assert.equal((await watch.until("last=1")).length, 51);
  },
};

const readOnly: Check = {
  name: "a read-only database leaves serializable reads and watches working, and is named in Status",
  size: 2,
  async run(scene) {
    const [leader, follower] = await scene.roles();
    const watch = await Watch.open(follower, { requiresLeader: true });
    await leader.client.put("key", "1");
    await watch.until("key=1");
    const admin = await scene.hold("ALTER SYSTEM SET default_transaction_read_only = on");
    await admin.query("SELECT pg_reload_conf()");
    await scene.database.primary.sql("SELECT pg_sleep(0.5)");
    const calls = [leader.client.put("key", "2"), follower.client.get("key")].map((call) =>
      outcomeOf<unknown>(call),
    );
    for (const outcome of await Promise.all(calls)) assert.ok(outcome instanceof GrpcError);
    assert.equal(await follower.client.get("key", { serializable: true }), "1");
    const status = await httpPost(follower.clientPort, "/v3/maintenance/status", "{}");
    assert.match(status.body, /the database is read-only/);
    await admin.query("ALTER SYSTEM RESET default_transaction_read_only");
    await admin.query("SELECT pg_reload_conf()");
    await leader.client.put("key", "3");
    assert.deepEqual(await watch.until("key=3"), ["key=1", "key=3"]);
  },
};

/** Fails over twice, so that the members need each of their hosts again. */
async function followFailovers(scene: SharedLogCluster): Promise<void> {
  const [leader, follower] = await scene.roles();
  const watch = await Watch.open(follower);
  await leader.client.put("key0", "1");
  for (const key of ["key1", "key2"]) {
    await scene.database.failOver();
    const startMs = performance.now();
    await retried(() => follower.client.put(key, "1"));
    console.log(`writes resumed ${Math.round(performance.now() - startMs)} ms after the promotion`);
    await scene.database.rebuildStandby();
  }
  await scene.start();
  assert.deepEqual([...new Set(await watch.until("key2=1"))], ["key0=1", "key1=1", "key2=1"]);
  assert.deepEqual(await scene.agreedKeys(), { key0: "1", key1: "1", key2: "1" });
}

const pgBouncer: Check = {
  name: "members work through PgBouncer in transaction mode, across a kill of the leader and of the primary",
  size: 0,
  async run(scene) {
    const { primary } = scene.database;
    const bouncer = await startPgBouncer(primary);
    const settings: Settings = {
      "shared-log": postgresUrl([bouncer]),
      "shared-log-password-file": primary.passwordFile,
    };
    for (let count = 0; count < 3; count++) await scene.start(undefined, settings);
    const [leader, follower] = await scene.roles();
    const watch = await Watch.open(follower);
    const keys = Array.from({ length: 60 }, (_, n) => `key${n}`);
    await Promise.all(keys.map((key, n) => (n % 2 === 0 ? leader : follower).client.put(key, "1")));
    await leader.kill();
    await retried(() => follower.client.put("second leader", "1"));
    await primary.kill();
    await primary.restart();
    await retried(() => follower.client.put("restarted", "1"));
    keys.push("second leader", "restarted");
    assert.deepEqual(new Set(await watch.until("restarted=1")), new Set(keys.map((key) => `${key}=1`)));
    assert.deepEqual(Object.keys(await scene.agreedKeys()).sort(), keys.sort());
    await bouncer.kill();
  },
};

export const outages = partOf([
  {
    name: "renewed leases of 3 s survive 13 s in which the database is down",
    size: 2,
    run(scene) {
      const { primary } = scene.database;
      return leasesSurvive(
        scene,
        () => primary.kill(),
        () => primary.restart(),
      );
    },
  },
  {
    name: "renewed leases of 3 s survive 13 s in which the database hangs",
    size: 2,
    run(scene) {
      const { primary } = scene.database;
      return leasesSurvive(
        scene,
        () => primary.pause(),
        () => primary.resume(),
      );
    },
  },
  unreplicated,
  oldPrimary,
  standbyAway,
  lockedLog,
  readOnly,
]);

export const connections = partOf([
  { name: "members with several hosts follow failovers", size: 2, run: followFailovers },
  {
    name: "members with TLS and a password file follow failovers, and log no password",
    size: 2,
    tls: true,
    async run(scene) {
      await followFailovers(scene);
      for (const { server } of scene.cluster.members) assert.doesNotMatch(server!.log(), /w@rd|w%40rd/);
    },
  },
  pgBouncer,
]);
