/** Runs every kind of read on SQLite with a simulated disk, on which each row takes 10 ms. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { CompareResult, type RangeRequest, SortOrder, SortTarget } from "../../codec/kv.ts";
import type { RaftIndex, Revision } from "../../lib/ids.ts";
import { IterationBudget } from "../../lib/iteration-budget.ts";
import type { DiskSteps } from "../../lib/steps.ts";
import type { SqliteDriver, SqliteStatement } from "../../runtime/sqlite/sqlite.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { HistoryBuilder } from "../../storage/backend/testing/history-builder.ts";
import { openLocally } from "../../storage/backend/testing/local-client.ts";
import { MvccStore } from "./store.ts";
import { decodedRange } from "./testing/decode.ts";
import { RecordingSink } from "./testing/recording-sink.ts";
import {
  bytes,
  compare,
  deleteRequest,
  leaseId,
  ops,
  rangeRequest,
  term,
  txnRequest,
} from "./testing/requests.ts";
import { WatchHub } from "./watch/watch-hub.ts";

/** A quarter of the default election timeout. */
const stepMsMax = 250;
const keys = Array.from({ length: 300 }, (_, at) => `k${1000 + at}`);
const liveKeys = keys.filter((_, at) => at % 3 !== 0);
/** The revision at which each key has its first version. */
const past = 1 + keys.length;
const index = 10_000 as RaftIndex;

/** `cpuMs` is the part of `nowMs` in which the disk was idle. */
const disk = { nowMs: 0, cpuMs: 0, rowMs: 0, lookupMs: 0, lookupCpuMs: 0 };
const time = { monotonicMs: () => disk.nowMs, nextIteration: () => {} };
const clock = { ...time, iterationBudget: new IterationBudget(time) };

function onDisk<Row>(statement: SqliteStatement<Row>): SqliteStatement<Row> {
  return {
    run: (...parameters) => statement.run(...parameters),
    all(...parameters) {
      disk.nowMs += disk.lookupMs;
      return statement.all(...parameters);
    },
    get(...parameters) {
      disk.nowMs += disk.lookupMs + disk.lookupCpuMs;
      disk.cpuMs += disk.lookupCpuMs;
      return statement.get(...parameters);
    },
    *iterate(...parameters) {
      for (const row of statement.iterate(...parameters)) {
        disk.nowMs += disk.rowMs;
        yield row;
      }
    },
  };
}

function withSlowReader(driver: SqliteDriver): SqliteDriver {
  return {
    ...driver,
    open(file, options) {
      const db = driver.open(file, options);
      const prepare = db.prepare.bind(db);
      if (options?.readOnly) db.prepare = (sql) => onDisk(prepare(sql));
      return db;
    },
  };
}

type Operation = (store: MvccStore) => DiskSteps<unknown>;

function list(options: Partial<RangeRequest>): Operation {
  return (store) => decodedRange(store, rangeRequest("k", "l", options));
}

const operations: Record<string, Operation> = {
  "a list": list({}),
  "a list of keys": list({ keysOnly: true }),
  "a list at an old revision": list({ revision: past }),
  "a descending list at an old revision": list({ revision: past, sortOrder: SortOrder.descend }),
  "a count at an old revision": list({ revision: past, countOnly: true }),
  "a sorted list with a limit": list({
    limit: 100,
    sortTarget: SortTarget.mod,
    sortOrder: SortOrder.descend,
  }),
  "a lease revocation": (store) => store.applyLeaseRevoke(leaseId(7), index, term),
  "a hash": (store) => store.hashByRevision(0),
  "a prefix deletion": (store) =>
    store.applyDeleteRange(deleteRequest("k", "l", { prevKv: true }), index, term),
  "a transaction of comparisons": (store) =>
    store.readTxn(
      txnRequest({ compare: liveKeys.map((key) => compare(key, CompareResult.greater, "version", 0)) }),
    ),
  "a transaction of gets": (store) =>
    store.readTxn(txnRequest({ success: keys.map((key) => ops.range(key, "", { revision: past })) })),
  "a transaction of puts": (store) =>
    store.applyTxn(txnRequest({ success: keys.map((key) => ops.put(`${key}/new`)) }), index, term),
  *"a watch of the history with previous values"(store) {
    const hub = new WatchHub(store);
    const sink = new RecordingSink();
    const startRevision = (past + 1) as Revision;
    hub.openStream(sink).create({ key: bytes("k"), rangeEnd: bytes("l"), startRevision, prevKv: true });
    for (; hub.hasWork; yield) {
      if (hub.hasSyncedWork) hub.stepSynced();
      else hub.stepCatchUp();
    }
    const events = sink.received.flatMap((response) => (response.kind === "events" ? response.events : []));
    return events.map(({ modRevision }) => modRevision);
  },
};

describe("on a slow disk with a cold cache", () => {
  const dir = mkdtempSync(join(tmpdir(), "etclite-cold-reads-"));
  let backend: Backend;

  before(async () => {
    backend = await openLocally(dir, {}, withSlowReader, { clock, diskReads: () => disk.nowMs - disk.cpuMs });
    const history = new HistoryBuilder();
    for (const key of keys) history.put(key, "old");
    // A third of the keys stay deleted, a third are created again, and a third are overwritten.
    for (const key of keys.filter((_, at) => at % 3 !== 2)) history.delete(key);
    history.transaction(
      ...liveKeys.map((key, at) => ({ put: key, value: "new", lease: leaseId(7 + (at % 2)) })),
    );
    await backend.write(history.compactTo(past).memtable());
  });

  after(async () => {
    await backend.close();
    rmSync(dir, { recursive: true, force: true });
  });

  async function run(operation: Operation, costs: { rowMs: number; lookupMs: number }) {
    Object.assign(disk, costs);
    const steps = operation(new MvccStore({ backend, leases: { has: () => true } }));
    let longestMs = 0;
    for (;;) {
      const startMs = disk.nowMs;
      const { done, value } = steps.next();
      longestMs = Math.max(longestMs, disk.nowMs - startMs);
      if (done) return { result: value, longestMs };
      await value;
    }
  }

  it("prefetches the history only after a read has waited for the disk", async () => {
    const position = { revision: past as Revision, sub: 0 };
    const prefetcher = backend.prefetchHistory!("values");
    assert.equal(prefetcher.before(position), undefined);

    disk.lookupMs = 10;
    backend.latestMetadata(keys[1]!);
    const prefetching = prefetcher.before(position);
    assert.ok(prefetching instanceof Promise);
    await prefetching;
  });

  it("stops prefetching once reads no longer miss the cache", () => {
    const position = { revision: past as Revision, sub: 0 };
    const prefetcher = backend.prefetchHistory!("values");
    disk.lookupMs = 10;
    backend.latestMetadata(keys[1]!);
    assert.ok(prefetcher.before(position) instanceof Promise);

    Object.assign(disk, { lookupMs: 0, lookupCpuMs: 1 });
    for (const key of keys) backend.latestMetadata(key);
    disk.lookupCpuMs = 0;
    assert.equal(prefetcher.before(position), undefined);
  });

  for (const [name, operation] of Object.entries(operations)) {
    it(`${name} takes short steps and has the same result`, async () => {
      const warm = await run(operation, { rowMs: 0, lookupMs: 0 });
      // With 0, the rows that are read in order are cached, and only those that they refer to are not.
      for (const rowMs of [10, 0]) {
        const cold = await run(operation, { rowMs, lookupMs: 10 });
        assert.deepEqual(cold.result, warm.result);
        assert.ok(
          cold.longestMs > 0 && cold.longestMs < stepMsMax,
          `the longest step took ${cold.longestMs} ms`,
        );
      }
    });
  }
});
