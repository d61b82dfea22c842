import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { LeaseId, Revision } from "../../lib/ids.ts";
import { finish } from "../../lib/steps.ts";
import { storeFixture } from "../testing/fixture.ts";
import { deliverAll, RecordingSink, wireOf } from "../testing/recording-sink.ts";
import { bytes } from "../testing/requests.ts";
import type { WatchOptions } from "../watch/types.ts";
import { WatchHub } from "../watch/watch-hub.ts";

const lease = -7n as LeaseId;

/** A store whose backend has 2,000 revisions of puts and deletes, about 1.3 MB when cached. */
function setUp(historyCacheBytes: number) {
  const fixture = storeFixture([lease], { historyCacheBytes });
  const { backend, store, put, remove, flush } = fixture;
  for (let i = 0; i < 2000; i++) {
    const value = `${i}`.repeat(i % 100 === 0 ? 1000 : i % 200);
    if (i % 7 === 6) remove(`k${(i - 1) % 50}`);
    else put(`k${i % 50}`, value, i % 3 === 0 ? { lease } : {});
  }
  flush();
  let rows = 0;
  const history = backend.history.bind(backend);
  backend.history = (...parameters) => {
    const page = history(...parameters);
    rows += page.length;
    return page;
  };
  const versionAt = backend.versionAt.bind(backend);
  backend.versionAt = (...parameters) => {
    rows++;
    return versionAt(...parameters);
  };
  const hub = new WatchHub(store);
  /** Returns what a new watcher receives, and the number of rows that the backend returned for it. */
  const replay = (options: Partial<WatchOptions> = {}) => {
    const sink = new RecordingSink();
    const stream = hub.openStream(sink);
    rows = 0;
    stream.create({ key: bytes("k"), rangeEnd: bytes("l"), startRevision: 1, ...options });
    deliverAll(hub);
    stream.close();
    const parts = sink.received.map((one) =>
      one.kind === "events" ? wireOf(one.events, options.prevKv === true) : bytes(one.kind),
    );
    return { rows, wire: Buffer.concat(parts).toString("latin1") };
  };
  const isCached = (after: number) => {
    rows = 0;
    finish(store.changes(after as Revision, 10, 1e9));
    return rows === 0;
  };
  return { ...fixture, replay, isCached };
}

describe("the history cache", () => {
  it("serves a repeated replay without the backend, with the same bytes for every kind of watcher", () => {
    const cached = setUp(1 << 24);
    const uncached = setUp(0);
    assert.ok(cached.replay().rows >= 2000);
    assert.ok(cached.replay().rows >= 2000, "a single replay is not cached");
    for (const options of [
      {},
      { startRevision: 777 },
      { noDelete: true },
      { key: bytes("k1"), rangeEnd: bytes("k2") },
      { key: bytes("k7"), rangeEnd: bytes("") },
    ]) {
      const { rows, wire } = cached.replay(options);
      assert.equal(rows, 0);
      assert.ok(wire === uncached.replay(options).wire, JSON.stringify(options));
    }
  });

  it("keeps previous values, but not for a revision before the compact revision", () => {
    const cached = setUp(1 << 24);
    const uncached = setUp(0);
    const options = { prevKv: true, startRevision: 1700 };
    assert.ok(cached.replay(options).rows > 500);
    cached.replay(options);
    const expected = uncached.replay(options).wire;
    assert.deepEqual(cached.replay(options), { rows: 0, wire: expected });
    cached.compact(1700);
    uncached.compact(1700);
    const compacted = uncached.replay(options).wire;
    assert.ok(compacted.length < expected.length);
    assert.ok(cached.replay(options).wire === compacted);
  });

  it("fills the gaps between its blocks without repeating or skipping an event", () => {
    const { replay } = setUp(1 << 24);
    const expected = replay().wire;
    for (const startRevision of [1900, 1203, 1100, 5]) replay({ startRevision });
    assert.ok(replay().wire === expected);
    assert.deepEqual(replay(), { rows: 0, wire: expected });
  });

  it("keeps serving part of a history that exceeds its limit", () => {
    const { replay } = setUp(700_000);
    const first = replay();
    replay();
    const { rows, wire } = replay();
    assert.ok(rows > 0 && rows < 0.8 * first.rows, `${rows} rows`);
    assert.ok(wire === first.wire);
  });

  it("evicts blocks that are unused or compacted", () => {
    const { store, replay, compact, isCached } = setUp(1 << 24);
    replay();
    replay();
    store.evictUnusedRows();
    assert.equal(replay().rows, 0);
    store.evictUnusedRows();
    store.evictUnusedRows();
    assert.ok(replay().rows >= 2000);
    replay();
    assert.equal(isCached(1), true);
    compact(1500);
    assert.equal(isCached(1), false);
    assert.equal(replay().wire, "compacted");
    assert.equal(replay({ startRevision: 1500 }).rows, 0);
  });
});
