/**
 * Snapshots and trimming. The leader uploads a snapshot for every 64 MiB of log, so these checks write large
 * values.
 */
import assert from "node:assert/strict";
import type { ClusterId, RaftIndex, Term } from "../../../../src/lib/ids.ts";
import { eventually } from "../../../../src/lib/testing/eventually.ts";
import { firstRecord } from "../../../../src/replication/shared-log/record.ts";
import type { ClusterMember } from "../../../framework/cluster/member.ts";
import { quarantinesOf } from "../../../framework/corrupt-rows.ts";
import { postgresUrl } from "../../../framework/postgres.ts";
import { PostgresLink } from "../../../framework/postgres-link.ts";
import { openStore } from "../stores.ts";
import { retried } from "./client.ts";
import { type Check, partOf, type SharedLogCluster } from "./shared-log-cluster.ts";

const MiB = 1024 * 1024;
const awaitsLock = "wait_event = 'advisory'";
const logBytes = "SELECT sum(octet_length(data)) FROM etclite.log";
const firstIndex = "SELECT min(first_index) FROM etclite.log";
const snapshotCount = "SELECT count(*) FROM etclite.snapshot";

/** Overwrites four keys with values of 1 MiB and compacts, so that the log grows and the data does not. */
class Filler {
  readonly #scene: SharedLogCluster;
  readonly #member: ClusterMember;
  readonly #written: Record<string, string> = {};
  writtenMiB = 0;

  constructor(scene: SharedLogCluster, member: ClusterMember) {
    this.#scene = scene;
    this.#member = member;
  }

  /** Writes until `isDone`, which is called after every 4 MiB. */
  async fillUntil(isDone: () => Promise<boolean>): Promise<void> {
    while (!(await isDone())) {
      assert.ok(this.writtenMiB < 1024, "the awaited state was not reached within 1 GiB of writes");
      let revision = 0;
      for (const key of ["a", "b", "c", "d"]) {
        const value = `${++this.writtenMiB}`.padEnd(MiB, key);
        revision = await retried(() => this.#member.client.put(key, value));
        this.#written[key] = value;
      }
      await this.#member.client.compact(revision);
    }
  }

  fillUntilBackend(condition: string): Promise<void> {
    return this.fillUntil(async () => (await this.#scene.backends(condition)).length > 0);
  }

  /** Asserts that all members have the latest values, and `others`. */
  async assertAgreed(others: Record<string, string> = {}): Promise<void> {
    const found = await this.#scene.agreedKeys();
    const expected = Object.entries({ ...this.#written, ...others });
    assert.deepEqual(Object.keys(found).sort(), expected.map(([key]) => key).sort());
    for (const [key, value] of expected) assert.ok(found[key] === value, `${key} has a wrong value`);
  }
}

/**
 * Makes each `event` on `table` wait while the test holds the advisory lock `key`. Failover keeps no such
 * lock.
 */
const pauseScript = (event: string, table: string, key: string) => `
  CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql
    AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(${key}); RETURN coalesce(NEW, OLD); END';
  CREATE TRIGGER pause BEFORE ${event} ON etclite.${table} FOR EACH ROW EXECUTE FUNCTION pause()`;

const failoverDuringUpload: Check = {
  name: "new members start after a failover that loses the first parts of an upload",
  size: 1,
  synchronous: false,
  async run(scene) {
    const [leader] = await scene.roles();
    const filler = new Filler(scene, leader);
    const locks = await scene.hold(
      `${pauseScript("INSERT", "part", "NEW.n")}; SELECT pg_advisory_lock(0), pg_advisory_lock(2)`,
    );
    await filler.fillUntilBackend(awaitsLock);
    await scene.database.stopReplication();
    await locks.query("SELECT pg_advisory_unlock(0)");
    await eventually(
      "two parts are stored",
      async () => (await scene.select("SELECT count(*) FROM etclite.part")) === 2,
    );
    await scene.database.failOverToLagging();
    await scene.start();
    await filler.assertAgreed();
    await eventually("the upload is repeated", async () => (await scene.select(snapshotCount)) > 0, {
      intervalMs: 250,
    });
    assert.match((await scene.start()).server!.log(), /loading snapshot from the shared log/);
    await filler.assertAgreed();
  },
};

const failoverDuringTrim: Check = {
  name: "a new member starts after a failover in the middle of a trim",
  size: 1,
  synchronous: false,
  async run(scene) {
    const [leader] = await scene.roles();
    const filler = new Filler(scene, leader);
    // The first chunk of 16 MiB ends before entry 40.
    await scene.hold(
      `${pauseScript("DELETE", "log", "(OLD.first_index > 40)::int")}; SELECT pg_advisory_lock(1)`,
    );
    await filler.fillUntilBackend(awaitsLock);
    await scene.database.stopReplication();
    const trimmedTo = await scene.select(firstIndex);
    assert.ok(trimmedTo > 1 && trimmedTo <= 41, `the log starts at ${trimmedTo}`);
    await leader.client.put("unreplicated", "1");
    await scene.database.failOverToLagging();
    await scene.start();
    await filler.assertAgreed({ unreplicated: "1" });
  },
};

const behindTrimmedLog: Check = {
  name: "a stopped member and a paused one catch up from a snapshot after the log was trimmed past them",
  size: 0,
  async run(scene) {
    // A few hundred claims take the term beyond 32 bits.
    const store = await openStore(scene.database.primary.url());
    await store.create(1n as ClusterId, firstRecord({ index: 1 as RaftIndex, term: (2 ** 40) as Term }));
    await store.close();
    for (let count = 0; count < 3; count++) await scene.start();
    const [leader, stopped, paused] = await scene.roles();
    const filler = new Filler(scene, leader);
    await stopped.server!.stop();
    paused.pause();
    const lease = await leader.client.grant(600);
    await leader.client.put("held", "1", { lease });
    const leftAt = await scene.select("SELECT max(last_index) FROM etclite.log");
    await filler.fillUntil(async () => (await scene.select(firstIndex)) > leftAt);
    paused.resume();
    await scene.start(stopped);
    await filler.assertAgreed({ held: "1" });
    for (const member of [stopped, paused]) {
      assert.match(member.server!.log(), /loading snapshot from the shared log/);
      assert.deepEqual(quarantinesOf(member), []);
    }
    await leader.kill();
    assert.equal(await retried(() => paused.client.renew(lease)), 600);
  },
};

const boundedLog: Check = {
  name: "the tables stay bounded under continuous writes",
  size: 1,
  // Vacuum must run as often per byte as it does under a realistic load.
  settings: { autovacuum_naptime: "1s" },
  async run(scene) {
    const [leader] = await scene.roles();
    const filler = new Filler(scene, leader);
    const peak = { logMiB: 0, diskMiB: 0, snapshots: 0 };
    const diskBytes = "pg_total_relation_size('etclite.log') + pg_total_relation_size('etclite.part')";
    await filler.fillUntil(async () => {
      peak.logMiB = Math.max(peak.logMiB, Math.round((await scene.select(logBytes)) / MiB));
      peak.diskMiB = Math.max(peak.diskMiB, Math.round((await scene.select(diskBytes)) / MiB));
      peak.snapshots = Math.max(peak.snapshots, await scene.select(snapshotCount));
      return filler.writtenMiB >= 640;
    });
    console.log(`peaks during ${filler.writtenMiB} MiB of writes: ${JSON.stringify(peak)}`);
    // The log spans two intervals between snapshots, and grows during an upload.
    assert.ok(peak.logMiB < 3 * 64 && peak.diskMiB < 5 * 64 && peak.snapshots <= 3);
    await scene.start();
    await filler.assertAgreed();
  },
};

const slowJoin: Check = {
  name: "a new member downloads the data once, even across a lost connection, and falls back from a corrupt snapshot",
  size: 1,
  async run(scene) {
    const [leader] = await scene.roles();
    for (let n = 0; n < 80; n++) await leader.client.put(`key${n}`, "x".repeat(MiB));
    await eventually("a snapshot exists", async () => (await scene.select(snapshotCount)) === 1);
    const link = await PostgresLink.open(scene.database.primary);
    const joining = scene.start(undefined, { "shared-log": postgresUrl([link]) });
    await eventually("the download is under way", () => link.shape.bytes > 30 * MiB, { intervalMs: 5 });
    link.inject("hold");
    await (await joining).server!.stop();
    link.close();
    assert.ok(link.shape.bytes < 1.1 * 80 * MiB, `${link.shape.bytes} bytes were transferred`);
    await scene.database.primary.sql(
      "UPDATE etclite.part SET data = set_bit(data, 800, 1 - get_bit(data, 800)) WHERE n = 9",
    );
    assert.match((await scene.start()).server!.log(), /snapshot \d+ of the shared log is corrupt/);
    await eventually("the snapshot is replaced", async () => (await scene.select(snapshotCount)) === 2);
    assert.doesNotMatch((await scene.start()).server!.log(), /is corrupt/);
    assert.equal(await scene.cluster.members.at(-2)!.client.get("key0"), "x".repeat(MiB));
  },
};

export const snapshots = partOf([
  slowJoin,
  failoverDuringUpload,
  failoverDuringTrim,
  behindTrimmedLog,
  boundedLog,
]);
