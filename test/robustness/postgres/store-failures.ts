/**
 * The log store under races, lost connections and failovers. Each check fails if the rule that it names is
 * removed.
 */
import assert from "node:assert/strict";
import { eventually } from "../../../src/lib/testing/eventually.ts";
import type { LogStore } from "../../../src/replication/shared-log/log-store.ts";
import { logStatements } from "../../../src/replication/shared-log/postgres/statements.ts";
import {
  appendTo,
  createTestLog,
  firstIndexes,
  isTransient,
  newestParts,
  positionAt,
  readFrom,
  testBytes,
  testRecord,
  testSnapshot,
} from "../../framework/log-store-contract.ts";
import { owner, PostgresServer, postgresUrl } from "../../framework/postgres.ts";
import { PostgresLink } from "../../framework/postgres-link.ts";
import type { Part } from "./part.ts";
import { newSchema, openStore } from "./stores.ts";

/** For stores whose calls are expected to time out. */
const shortTimeoutMs = 1_500;

/** One check's log, which ends at index 13, and the resources to release afterwards. */
class LogStores {
  readonly schema = newSchema();
  readonly primary: PostgresServer;
  readonly cleanups: (() => unknown)[] = [];

  constructor(primary: PostgresServer) {
    this.primary = primary;
  }

  async open(servers: readonly { port: number }[] = [this.primary], timeoutMs = 60_000): Promise<LogStore> {
    const store = await openStore(postgresUrl(servers, { schema: this.schema }), { timeoutMs });
    this.cleanups.push(() => store.close());
    return store;
  }

  /** Returns a store with a short time limit that is already connected. */
  async openImpatient(servers: readonly { port: number }[] = [this.primary]): Promise<LogStore> {
    const store = await this.open(servers, shortTimeoutMs);
    await retried(() => readFrom(store, 1));
    return store;
  }

  async link(): Promise<PostgresLink> {
    const link = await PostgresLink.open(this.primary);
    this.cleanups.push(() => link.close());
    return link;
  }

  /**
   * Runs a script as the superuser in a transaction that stays open. Returns the function that commits it.
   */
  async hold(script: string): Promise<() => Promise<unknown>> {
    const client = await this.primary.connect();
    this.cleanups.push(() => client.end());
    await client.query(`BEGIN; SET LOCAL search_path = ${this.schema}; ${script}`);
    return () => client.query("COMMIT");
  }

  /** The process IDs of this log's backends that match a condition on pg_stat_activity. */
  async backends(condition: string): Promise<number[]> {
    const text = `SELECT pid FROM pg_stat_activity WHERE application_name = $1 AND ${condition}`;
    return (await this.primary.sql<{ pid: number }>(text, [`etclite:${this.schema}`])).map(({ pid }) => pid);
  }

  async waitForBackend(condition: string): Promise<number> {
    let pids: number[] = [];
    await eventually(
      `a backend has ${condition}`,
      async () => {
        pids = await this.backends(condition);
        return pids.length > 0;
      },
      { timeoutMs: 20_000, intervalMs: 50 },
    );
    return pids[0]!;
  }

  /** The end of the log as a plain SELECT sees it. */
  async visibleEnd(): Promise<number> {
    const [row] = await this.primary.sql(`SELECT max(last_index) AS last FROM ${this.schema}.log`);
    return Number(row!["last"]);
  }
}

/** Repeats a call after transient errors, as a member would, but only a few times. */
async function retried<T>(call: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (cause) {
      if (attempt === 6 || !isTransient(cause)) throw cause;
    }
  }
}

/** Resolves to the result or to the error, so that the call can stay pending while the check continues. */
const settled = (call: Promise<unknown>): Promise<unknown> => call.catch((cause) => cause);

const awaitsStandby = "wait_event = 'SyncRep'";
const awaitsLock = "wait_event_type = 'Lock'";

type Checks<Args extends unknown[] = []> = Readonly<
  Record<string, (scene: LogStores, ...args: Args) => Promise<void>>
>;

const races: Checks = {
  async "tail lock: an append that races with a trim does not win a position again"(scene) {
    // The trigger pauses an append of term 9 between its check of the log and its insertion.
    await scene.primary.sql(`SET search_path = ${scene.schema};
      CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock(9); RETURN NEW; END';
      CREATE TRIGGER pause BEFORE INSERT ON log FOR EACH ROW WHEN (NEW.term = 9) EXECUTE FUNCTION pause()`);
    const resume = await scene.hold("SELECT pg_advisory_xact_lock(9)");
    const slow = settled(appendTo(await scene.open(), testRecord(14, 14, 9)));
    await scene.waitForBackend("wait_event = 'advisory'");
    const store = await scene.open();
    for (const index of [14, 15, 16]) {
      assert.equal(await appendTo(store, testRecord(index)), true);
      await store.putSnapshot(testSnapshot(positionAt(index)));
    }
    let isTrimmed = false;
    const trimming = settled(store.trim()).then(() => {
      isTrimmed = true;
    });
    const isBlocked = async () => (await scene.backends(awaitsLock)).length === 2;
    await eventually("the trim ends or waits", async () => isTrimmed || (await isBlocked()));
    await resume();
    assert.equal(await slow, false);
    await trimming;
    assert.deepEqual([await firstIndexes(store, 14), await firstIndexes(store, 15)], [[], [15, 16]]);
  },

  async "a read starts again if its last record is trimmed before it is locked"(scene) {
    const commit = await scene.hold(
      "INSERT INTO log VALUES (14, 14, 1, 'x'); DELETE FROM log WHERE first_index < 14",
    );
    const reading = settled(firstIndexes(await scene.open(), 14));
    await scene.waitForBackend(awaitsLock);
    await commit();
    assert.deepEqual(await reading, [14]);
  },

  async "a warning that is not about replication voids no result"(scene) {
    await scene.primary.sql(`SET search_path = ${scene.schema};
      CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE WARNING ''audited''; RETURN NEW; END';
      CREATE TRIGGER warn BEFORE INSERT ON log FOR EACH ROW EXECUTE FUNCTION warn()`);
    assert.equal(await appendTo(await scene.open(), testRecord(14)), true);
  },

  async "a failed upload's parts are deleted before the next upload"(scene) {
    const store = await scene.open();
    await assert.rejects(store.putSnapshot(testSnapshot(positionAt(6), [testBytes(1), () => assert.fail()])));
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(7, 2))), false);
    assert.equal(await store.putSnapshot(testSnapshot(positionAt(3))), true);
    assert.deepEqual(await scene.primary.sql(`SELECT last_index FROM ${scene.schema}.part`), [
      { last_index: "3" },
    ]);
  },

  async "the cost of a read does not depend on the length of the log"(scene) {
    const { primary, schema } = scene;
    await primary.sql(
      `INSERT INTO ${schema}.log SELECT n, n, 1, '0123456789' FROM generate_series(14, 500000) n`,
    );
    for (const index of [1, 250_000, 500_000]) {
      const select = /COPY (.*) TO STDOUT/s.exec(logStatements(schema).read(index, 500, false, false))![1];
      const explain = `EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) ${select}`;
      type Row = { "QUERY PLAN": [{ Plan: Record<string, number> }] };
      const { Plan: plan } = (await primary.sql<Row>(explain))[0]!["QUERY PLAN"][0];
      const pages = plan["Shared Hit Blocks"]! + plan["Shared Read Blocks"]!;
      assert.ok(pages < 400, `a read of 50 records from ${index} touched ${pages} pages`);
    }
    const store = await scene.open();
    assert.equal((await firstIndexes(store, 14)).length, 16_000);
    for (const index of [12_000, 500_000]) await store.putSnapshot(testSnapshot(positionAt(index)));
    await store.trim();
    assert.deepEqual(
      [await firstIndexes(store, 11_999), await firstIndexes(store, 12_000, 1)],
      [[], [12_000]],
    );
  },

  async "new records reuse the space of trimmed ones, without autovacuum"(scene) {
    const { primary, schema } = scene;
    const insert = (from: number, to: number) =>
      primary.sql(
        `INSERT INTO ${schema}.log SELECT n, n, 1, '0123456789' FROM generate_series(${from}, ${to}) n`,
      );
    const tableBytes = async () =>
      (await primary.sql<{ bytes: number }>(`SELECT pg_relation_size('${schema}.log')::float8 AS bytes`))[0]!
        .bytes;
    await primary.sql(`ALTER TABLE ${schema}.log SET (autovacuum_enabled = false)`);
    await insert(14, 20_000);
    const store = await scene.open();
    for (const index of [19_000, 20_000]) await store.putSnapshot(testSnapshot(positionAt(index)));
    await store.trim();
    const before = await tableBytes();
    await insert(20_001, 30_000);
    assert.equal(await tableBytes(), before);
  },
};

const lostConnections: Checks = {
  async "a late append lands after a read saw nothing, unless a claim comes first"(scene) {
    const link = await scene.link();
    const other = await scene.open();
    for (const index of [14, 15]) {
      const store = await scene.openImpatient([link]);
      link.inject("hold");
      await assert.rejects(appendTo(store, testRecord(index)), isTransient);
      assert.deepEqual((await readFrom(other, 1)).end, positionAt(index - 1));
      if (index === 15) assert.equal(await appendTo(other, testRecord(15, 15, 2)), true);
      await link.heal();
    }
    assert.deepEqual((await readFrom(other, 14)).records, [testRecord(14), testRecord(15, 15, 2)]);
  },

  async "terminate: a claim succeeds although a link died inside an append"(scene) {
    const link = await scene.link();
    const [leader, successor] = [await scene.openImpatient([link]), await scene.openImpatient()];
    link.inject("holdCommit");
    await assert.rejects(appendTo(leader, testRecord(14)), isTransient);
    await scene.waitForBackend("backend_xid IS NOT NULL");
    await assert.rejects(appendTo(successor, testRecord(14, 14, 2)), /no response within/);
    await retried(() => appendTo(successor, testRecord(14, 14, 2)));
    await link.heal();
    assert.deepEqual((await readFrom(await scene.open(), 14)).records, [testRecord(14, 14, 2)]);
  },

  async "an append whose response is lost is not reported as refused"(scene) {
    const link = await scene.link();
    const store = await scene.open([link]);
    await readFrom(store, 1);
    link.inject("loseResponse");
    await assert.rejects(appendTo(store, testRecord(14)), isTransient);
    assert.deepEqual((await readFrom(store, 1)).end, positionAt(14));
  },

  async "a connection that dies while idle fails no call"(scene) {
    const link = await scene.link();
    const store = await scene.open([link]);
    await readFrom(store, 1);
    await scene.primary.sql("SELECT pg_terminate_backend($1)", [
      await scene.waitForBackend("state = 'idle'"),
    ]);
    assert.equal(await appendTo(store, testRecord(14)), true);
    // Here the store learns of the loss only after it has sent its statement.
    link.inject("loseResponse");
    assert.deepEqual(await firstIndexes(store, 14), [14]);
  },

  async "a slow link fails no call while data moves"(scene) {
    const link = await scene.link();
    // Logging in takes two round trips and the first call a third.
    link.shape.delayMs = 450;
    const store = await scene.open([link], shortTimeoutMs);
    await readFrom(store, 1);
    Object.assign(link.shape, { delayMs: 0, bytesPerSecond: 200_000 });
    const record = testRecord(14, 14, 1, testBytes(600_000));
    assert.equal(await appendTo(store, record), true);
    assert.deepEqual((await readFrom(store, 14)).records, [record]);
  },

  async "a host that does not respond costs one call"(scene) {
    const link = await scene.link();
    link.cut();
    const store = await scene.open([link, scene.primary], shortTimeoutMs);
    await assert.rejects(
      readFrom(store, 1),
      new RegExp(`connect to 127.0.0.1:${link.port}: no response within`),
    );
    assert.deepEqual(await retried(() => firstIndexes(store, 13)), [11]);
  },
};

const withSynchronousStandby: Checks<[standby: PostgresServer]> = {
  async "a standby is skipped"(scene, standby) {
    assert.equal(await appendTo(await scene.open([standby, scene.primary]), testRecord(14)), true);
    const error = await settled((await scene.open([standby])).inspect());
    assert.ok(isTransient(error));
    assert.match(String(error), /is a standby/);
  },

  async "warning: a cancelled wait for the standby confirms nothing"(scene, standby) {
    const store = await scene.open();
    await standby.kill();
    for (const call of [
      () => appendTo(store, testRecord(14)),
      () => readFrom(store, 14),
      () => store.inspect(),
    ]) {
      const result = settled(call());
      await scene.primary.sql("SELECT pg_cancel_backend($1)", [await scene.waitForBackend(awaitsStandby)]);
      assert.match(String(await result), /may not be durable/);
      assert.equal(await scene.visibleEnd(), 14);
    }
  },

  async "locking read: a record that a restart made visible is not read until it is replicated"(
    scene,
    standby,
  ) {
    const reader = await scene.openImpatient();
    await standby.kill();
    const appending = settled(appendTo(await scene.open(), testRecord(14)));
    await scene.waitForBackend(awaitsStandby);
    await scene.primary.kill();
    assert.ok(isTransient(await appending));
    await scene.primary.restart();
    assert.equal(await scene.visibleEnd(), 14);
    await assert.rejects(readFrom(reader, 14), /no response within/);
    await standby.restart();
    assert.deepEqual(await firstIndexes(await scene.open(), 14), [14]);
  },

  async "terminate: backends do not pile up while the standby is away"(scene, standby) {
    const store = await scene.openImpatient();
    const neighbour = new LogStores(scene.primary);
    scene.cleanups.push(() => neighbour.cleanups[0]!());
    const otherLog = await neighbour.open();
    await createTestLog(otherLog);
    await standby.kill();
    const waiting = settled(appendTo(otherLog, testRecord(14)));
    for (let call = 0; call < 5; call++) await assert.rejects(readFrom(store, 1), isTransient);
    const { length } = await scene.backends(awaitsStandby);
    assert.ok(length <= 2, `${length} backends wait`);
    await standby.restart();
    assert.equal(await waiting, true, "another cluster's transaction was terminated");
  },

  // This check must be the last, because it promotes the standby.
  async "locking read: an old primary that still responds serves no stale read"(scene, standby) {
    const store = await scene.openImpatient([scene.primary, standby]);
    await standby.promote();
    assert.equal(await appendTo(await scene.open([standby]), testRecord(14, 14, 2)), true);
    assert.equal(await scene.visibleEnd(), 13);
    await assert.rejects(readFrom(store, 1), /no response within/);
    assert.deepEqual((await retried(() => readFrom(store, 1))).end, positionAt(14, 2));
  },
};

/**
 * The standby has the log and a snapshot at index 3, and is down. `failOver` replaces the primary with it.
 */
const withLaggingStandby: Checks<[store: LogStore, failOver: () => Promise<void>]> = {
  async "publish guard: a failover during an upload publishes no incomplete snapshot"(
    _scene,
    store,
    failOver,
  ) {
    assert.equal(
      await store.putSnapshot(testSnapshot(positionAt(9), [testBytes(1), failOver, testBytes(2)])),
      false,
    );
    assert.deepEqual(await newestParts(store), [testBytes(5, 3)]);
  },

  async "trim bound: a failover during a trim keeps the records after the surviving snapshot"(
    scene,
    store,
    failOver,
  ) {
    for (const index of [9, 12]) await store.putSnapshot(testSnapshot(positionAt(index)));
    await scene.hold("SELECT FROM log FOR KEY SHARE");
    const trimming = settled(store.trim());
    await scene.waitForBackend(awaitsLock);
    await failOver();
    assert.equal(await trimming, undefined);
    assert.deepEqual(await newestParts(store), [testBytes(5, 3)]);
    assert.deepEqual(await firstIndexes(store, 3), [2, 5, 8, 11]);
  },
};

async function inScene(primary: PostgresServer, body: (scene: LogStores) => Promise<void>): Promise<void> {
  const scene = new LogStores(primary);
  try {
    await createTestLog(await scene.open());
    await body(scene);
  } finally {
    await Promise.all(scene.cleanups.map((cleanup) => cleanup()));
  }
}

const checkTimeoutMs = 180_000;

export const storeRaces: Part = async ({ report }) => {
  const primary = await PostgresServer.start();
  for (const [name, body] of Object.entries({ ...races, ...lostConnections })) {
    await report.check(name, () => inScene(primary, body), checkTimeoutMs);
  }
};

export const storeWithStandby: Part = async ({ report }) => {
  const primary = await PostgresServer.start();
  // The store must override these defaults.
  await primary.sql(
    `ALTER ROLE ${owner} SET synchronous_commit = off; ALTER ROLE ${owner} SET client_min_messages = error`,
  );
  const standby = await primary.addStandby({ synchronous: true });
  for (const [name, body] of Object.entries(withSynchronousStandby)) {
    const run = async () => {
      await standby.restart();
      await inScene(primary, (scene) => body(scene, standby));
    };
    await report.check(name, run, checkTimeoutMs);
  }
};

export const storeFailovers: Part = async ({ report }) => {
  for (const [name, body] of Object.entries(withLaggingStandby)) {
    const run = async (scene: LogStores) => {
      const { primary } = scene;
      const standby = await primary.addStandby({ synchronous: false });
      const store = await scene.open([primary, standby]);
      await store.putSnapshot(testSnapshot(positionAt(3)));
      await standby.catchUpWith(primary);
      await standby.stop();
      await body(scene, store, async () => {
        primary.pause();
        await standby.restart();
        await standby.promote();
        await primary.kill();
      });
    };
    await report.check(name, async () => inScene(await PostgresServer.start(), run), checkTimeoutMs);
  }
};
