import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import { MvccStore } from "../store.ts";
import { PlainBackend } from "../testing/plain-backend.ts";
import { deliverAll, RecordingSink, wireOf } from "../testing/recording-sink.ts";
import {
  bytes,
  deleteRequest,
  indexes,
  ops,
  putRequest,
  term,
  text,
  txnRequest,
} from "../testing/requests.ts";
import type { WatchOptions } from "./types.ts";
import { WatchHub } from "./watch-hub.ts";

function setUp() {
  const backend = new PlainBackend();
  const store = new MvccStore({ backend, leases: { has: () => true } });
  const hub = new WatchHub(store);
  const next = indexes();
  const sink = new RecordingSink();
  const stream = hub.openStream(sink);
  return {
    backend,
    store,
    hub,
    sink,
    stream,
    next,
    put: (key: string, value = "") => store.applyPut(putRequest(key, value), next(), term),
    remove: (key: string, rangeEnd = "") =>
      finish(store.applyDeleteRange(deleteRequest(key, rangeEnd), next(), term)),
    txn: (...success: Parameters<typeof txnRequest>[0]["success"] & object) =>
      finish(store.applyTxn(txnRequest({ success }), next(), term)),
    compact: (revision: number) => store.applyCompaction(revision as Revision, next(), term),
    watch: (key: string, rangeEnd = "", options: Partial<WatchOptions> = {}) => {
      const created = stream.create({ key: bytes(key), rangeEnd: bytes(rangeEnd), ...options });
      return "id" in created ? created.id : created.cancelReason;
    },
    deliver: () => deliverAll(hub),
    flush: () => {
      const memtable = store.seal();
      if (memtable) backend.writeNow(memtable);
      if (memtable) store.dropSealed();
    },
  };
}

describe("creating a watcher", () => {
  it("assigns IDs from 0, skipping those that clients chose", () => {
    const { watch, stream } = setUp();
    assert.deepEqual([watch("a"), watch("a", "", { watchId: 2n }), watch("a"), watch("a")], [0n, 2n, 1n, 3n]);
    assert.equal(watch("a", "", { watchId: 2n }), "mvcc: duplicate watch ID provided on the WatchStream");
    assert.equal(stream.cancel(2n), true);
    assert.equal(stream.cancel(2n), false);
    assert.equal(watch("a", "", { watchId: 2n }), 2n);
    assert.equal(watch("a", "", { watchId: -7n }), -7n);
  });

  it("rejects empty ranges and negative revisions", () => {
    const { watch } = setUp();
    assert.equal(watch("b", "a"), "mvcc: watcher range is empty");
    assert.equal(watch("b", "b"), "mvcc: watcher range is empty");
    assert.equal(watch("b", "\0"), 0n);
    assert.equal(
      watch("b", "", { startRevision: -1 }),
      "etcdserver: mvcc: required revision has been compacted",
    );
  });

  it("sends nothing synchronously", () => {
    const { watch, put, sink, deliver } = setUp();
    put("a", "1");
    watch("a", "", { startRevision: 2 });
    assert.deepEqual(sink.take(), []);
    deliver();
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]"]);
  });
});

describe("combining revisions", () => {
  /**
   * Returns a function that delivers `revisions` puts to `watchers` watchers of one stream, and counts those
   * that are behind.
   */
  function crowd(watchers: number) {
    const test = setUp();
    const pauses: number[] = [];
    test.sink.pause = (delayMs) => pauses.push(delayMs);
    for (let i = 0; i < watchers; i++) test.watch("a");
    const burst = (revisions: number) => {
      for (let i = 0; i < revisions; i++) test.put("a", "1");
      test.deliver();
      const batches = test.sink.received.splice(0).filter((one) => one.kind === "events");
      return { sent: batches.length, behind: batches.filter((one) => one.isBehind).length };
    };
    return { ...test, pauses, burst };
  }

  it("spares a single watcher in any burst, and streams with few responses", () => {
    for (const [watchers, revisions, sent] of [
      [1, 500, 1],
      [128, 1, 128],
      [10, 10, 100],
    ] as const) {
      const { burst, pauses } = crowd(watchers);
      assert.deepEqual(burst(revisions), { sent, behind: 0 });
      assert.deepEqual(pauses, []);
    }
  });

  it("pauses a crowded stream until the writes slow down", () => {
    const { burst, pauses, stream } = crowd(100);
    assert.deepEqual(burst(10), { sent: 100, behind: 87 });
    assert.deepEqual(burst(4), { sent: 0, behind: 0 });
    stream.drained();
    assert.deepEqual(burst(0), { sent: 100, behind: 100 });
    stream.drained();
    assert.deepEqual(burst(1), { sent: 100, behind: 0 });
    assert.deepEqual(pauses, [18, 15]);
  });

  it("sends a single revision to all watchers at once, and then pauses only briefly", () => {
    const { burst, pauses } = crowd(1000);
    assert.deepEqual(burst(1), { sent: 1000, behind: 0 });
    assert.deepEqual(pauses, [10]);
  });

  it("applies to a watcher with a full stream once it is 128 revisions behind", () => {
    for (const revisions of [100, 200]) {
      const { burst, sink, stream } = crowd(1);
      sink.capacity = 1;
      burst(1);
      burst(revisions);
      stream.drained();
      assert.deepEqual(burst(0), { sent: 1, behind: revisions > 128 ? 1 : 0 });
    }
  });

  it("does not starve a progress request", () => {
    const { burst, stream, put, deliver, sink } = crowd(100);
    burst(10);
    stream.requestProgress();
    burst(10);
    put("a", "1");
    stream.drained();
    deliver();
    assert.equal(sink.take().at(-1), "-1: progress 22");
  });
});

describe("the synced watchers of one stream", () => {
  /** Two watchers whose keys were written in turn. */
  function interleaved(rounds: number) {
    const test = setUp();
    const keys = ["config", "marker"];
    for (const key of keys) test.watch(key);
    for (let at = 0; at < 2 * rounds; at++) test.put(keys[at % 2]!);

    const written = Array.from({ length: 2 * rounds }, (_, at) => at + 2);
    const received = () =>
      test.sink.received
        .flatMap((one) => (one.kind === "events" ? one.events : []))
        .map((event) => event.modRevision);
    return { ...test, written, received };
  }

  it("get their events in the order of the revisions", () => {
    const { deliver, written, received } = interleaved(600);
    deliver();
    assert.deepEqual(received(), written);
  });

  for (const [interruption, capacity] of [
    // The stream then fills at the end of a step, so its watchers can catch up before the slice is complete.
    ["full stream", 126],
    ["snapshot", 1000],
  ] as const) {
    it(`get each event once after a ${interruption} at any step`, () => {
      for (let steps = 1; steps < 12; steps++) {
        const { hub, store, sink, stream, deliver, written, received } = interleaved(200);
        sink.capacity = capacity;
        for (let step = 0; step < steps; step++) hub.stepSynced();

        if (interruption === "snapshot") hub.restore(store);
        sink.capacity = Number.POSITIVE_INFINITY;
        stream.drained();
        while (hub.hasCatchUpWork) hub.stepCatchUp();
        deliver();
        assert.deepEqual(
          received().sort((a, b) => a - b),
          written,
        );
      }
    });
  }
});

describe("events", () => {
  it("reach only the watchers of a matching key, range or open-ended range", () => {
    const { watch, put, remove, sink, deliver } = setUp();
    watch("a");
    watch("a", "c");
    watch("b", "\0");
    watch("", "\0");
    put("a", "1");
    deliver();
    assert.deepEqual(sink.take().sort(), ["0: 2 [put a=1@2]", "1: 2 [put a=1@2]", "3: 2 [put a=1@2]"]);
    put("z", "1");
    deliver();
    assert.deepEqual(sink.take().sort(), ["2: 3 [put z=1@3]", "3: 3 [put z=1@3]"]);
    remove("a", "b");
    deliver();
    assert.deepEqual(sink.take().sort(), ["0: 4 [delete a@4]", "1: 4 [delete a@4]", "3: 4 [delete a@4]"]);
  });

  it("do not retain the buffer that their values arrived in", () => {
    const { watch, store, next, sink, deliver } = setUp();
    watch("a", "", { prevKv: true });
    const buffer = new Uint8Array(100_000);
    for (let at = 1; at < 90_000; at += 3000)
      store.applyPut(putRequest("a", "", { value: buffer.subarray(at, at + 3000) }), next(), term);
    deliver();
    const events = sink.received.flatMap((one) => (one.kind === "events" ? one.events : []));
    const { kv, prevKv } = events.at(-1)!;
    assert.deepEqual([kv.value.buffer.byteLength, prevKv!.value.buffer.byteLength], [3000, 3000]);
  });

  it("of several revisions may share a batch, and those of one revision always do", () => {
    const { watch, put, txn, sink, deliver } = setUp();
    watch("a", "c");
    put("a", "1");
    txn(ops.put("b", "2"), ops.delete("a"), ops.put("c", "2"));
    put("x");
    deliver();
    assert.deepEqual(sink.take(), ["0: 4 [put a=1@2, put b=2@3, delete a@3]"]);
  });

  it("are filtered", () => {
    const { watch, put, remove, sink, deliver } = setUp();
    watch("a", "", { noPut: true });
    watch("a", "", { noDelete: true });
    watch("a", "", { noPut: true, noDelete: true });
    put("a", "1");
    remove("a");
    deliver();
    assert.deepEqual(sink.take(), ["1: 2 [put a=1@2]", "0: 3 [delete a@3]"]);
  });

  it("start at a future or past revision", () => {
    const { watch, put, sink, deliver, flush } = setUp();
    put("a", "1");
    flush();
    put("a", "2");
    watch("a", "", { startRevision: 5 });
    watch("a", "", { startRevision: 3 });
    watch("a", "", { startRevision: 2 });
    watch("a", "", { startRevision: 1 });
    put("a", "3");
    deliver();
    assert.deepEqual(sink.take().sort(), [
      "1: 4 [put a=2@3, put a=3@4]",
      "2: 2 [put a=1@2]",
      "2: 4 [put a=2@3, put a=3@4]",
      "3: 2 [put a=1@2]",
      "3: 4 [put a=2@3, put a=3@4]",
    ]);
    put("a", "4");
    deliver();
    assert.deepEqual(sink.take().sort(), [
      "0: 5 [put a=4@5]",
      "1: 5 [put a=4@5]",
      "2: 5 [put a=4@5]",
      "3: 5 [put a=4@5]",
    ]);
  });

  it("that were applied before a watcher was created do not reach it, even if still undelivered", () => {
    const { watch, put, sink, deliver } = setUp();
    watch("a");
    put("a", "1");
    watch("a");
    put("a", "2");
    deliver();
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]", "0: 3 [put a=2@3]", "1: 3 [put a=2@3]"]);
  });

  it("stop on cancel, even during a delivery", () => {
    const { hub, watch, put, sink, stream, deliver } = setUp();
    for (let i = 0; i < 300; i++) watch("a");
    put("a", "1");
    hub.stepSynced();
    const before = sink.received.length;
    assert.ok(before > 0 && before < 300, `${before} were sent in the first step`);
    stream.cancel(299n);
    deliverAll(hub);
    assert.equal(sink.received.length, 299);
    stream.close();
    sink.take();
    put("a", "2");
    deliver();
    assert.deepEqual(sink.take(), []);
    assert.deepEqual(hub.counts, { streams: 0, watchers: 0, slow: 0, events: 299 });
  });
});

describe("prev_kv", () => {
  it("is the version at the previous revision, in any layer", () => {
    for (const flushed of [false, true]) {
      const { watch, put, remove, txn, sink, deliver, flush } = setUp();
      const between = () => flushed && flush();
      put("a", "1");
      between();
      watch("a", "c");
      put("a", "2");
      between();
      remove("a");
      between();
      put("a", "3");
      between();
      txn(ops.put("b", "1"), ops.delete("b"));
      between();
      deliver();
      const previous = sink.received.flatMap((one) =>
        one.kind === "events" ? one.events.map((event) => event.prevKv && text(event.prevKv.value)) : [],
      );
      assert.deepEqual(previous, ["1", "2", undefined, undefined, undefined]);
    }
  });

  it("is omitted if its revision is compacted", () => {
    const { watch, put, sink, deliver, compact, flush } = setUp();
    put("a", "1");
    flush();
    put("a", "2");
    flush();
    compact(3);
    watch("a", "", { startRevision: 3 });
    deliver();
    const [response] = sink.received;
    assert.ok(response?.kind === "events");
    assert.equal(response.events[0]!.prevKv, undefined);
  });

  it("is encoded only on request, and is read once", () => {
    const { watch, put, sink, deliver } = setUp();
    put("a", "before");
    watch("a");
    watch("a");
    put("a", "after");
    deliver();
    const [first, second] = sink.received;
    assert.ok(first?.kind === "events" && second?.kind === "events");
    assert.equal(first.events, second.events, "the same array for both");
    assert.ok(!text(wireOf(first.events, false)).includes("before"));
    assert.ok(text(wireOf(first.events, true)).includes("before"));
    assert.equal(first.events[0]!.prevKv, first.events[0]!.prevKv);
  });
});

describe("a replay", () => {
  it("reads each version once, although every slice fills the stream", () => {
    for (const prevKv of [false, true]) {
      const { backend, store, stream, sink, watch, put, flush, deliver } = setUp();
      for (let i = 0; i < 41; i++) put("a", "v".repeat(50_000));
      flush();
      let read = 0;
      const history = backend.history.bind(backend);
      backend.history = (...parameters) => {
        const page = history(...parameters);
        read += page.length;
        return page;
      };
      sink.capacity = 0;
      watch("a", "", { startRevision: 3, prevKv });
      for (; sink.received.at(-1)?.revision !== store.revision; deliver()) stream.drained();
      assert.equal(read, 40);
    }
  });
});

describe("previous values", () => {
  /** Puts `count` keys into the backend, and counts the reads of previous values from then on. */
  function withKeys(count: number, value: string) {
    const fixture = setUp();
    for (let i = 0; i < count; i++) fixture.put(`k${i}`, value);
    fixture.flush();
    const { store } = fixture;
    const reads = { count: 0 };
    const keyValueAt = store.keyValueAt.bind(store);
    store.keyValueAt = (key, revision) => {
      reads.count++;
      return keyValueAt(key, revision);
    };
    return { ...fixture, reads };
  }
  const eventCounts = ({ received }: RecordingSink) =>
    received.map((one) => (one.kind === "events" ? one.events.length : 0));

  it("count against the size of a slice, for synced and unsynced watchers", () => {
    for (const isSynced of [true, false]) {
      const { watch, remove, sink, deliver } = withKeys(12, "v".repeat(100_000));
      if (isSynced) watch("k", "l", { prevKv: true });
      for (let i = 0; i < 12; i++) remove(`k${i}`);
      if (!isSynced) watch("k", "l", { prevKv: true, startRevision: 14 });
      deliver();
      assert.deepEqual(eventCounts(sink), [3, 3, 3, 3]);
    }
  });

  it("of a large revision are read in short steps, after other watchers have their events", () => {
    const { hub, watch, put, remove, sink, reads } = withKeys(5000, "v");
    const other = new RecordingSink();
    watch("k", "l", { prevKv: true });
    hub.openStream(other).create({ key: bytes("k"), rangeEnd: bytes("l") });
    remove("k", "l");
    put("k");
    const step = (run: () => void) => {
      reads.count = 0;
      run();
      assert.ok(reads.count <= 256, `${reads.count} reads in one step`);
    };
    while (hub.hasSyncedWork) step(() => hub.stepSynced());
    assert.deepEqual([eventCounts(sink), eventCounts(other)], [[], [5000, 1]]);
    while (hub.hasCatchUpWork) step(() => hub.stepCatchUp());
    assert.deepEqual(eventCounts(sink), [5000, 1]);
    const [deletes] = sink.received;
    assert.ok(deletes?.kind === "events" && deletes.events.every((event) => event.prevKv !== undefined));
    assert.equal(hub.counts.slow, 0);
  });

  it("are not read from the backend again after a read that preceded the write", () => {
    const { backend, store, watch, put, sink, deliver, flush } = withKeys(3, "old");
    watch("k", "l", { prevKv: true });
    put("k0", "new");
    deliver();
    let backendReads = 0;
    const versionAt = backend.versionAt.bind(backend);
    backend.versionAt = (...parameters) => {
      backendReads++;
      return versionAt(...parameters);
    };
    const swap = (key: string, value: string) => {
      store.get(bytes(key));
      put(key, value);
    };
    const previousValues = () => {
      sink.received.length = 0;
      deliver();
      const events = sink.received.flatMap((one) => (one.kind === "events" ? one.events : []));
      return events.map(({ prevKv }) => text(prevKv!.value));
    };
    swap("k1", "new");
    swap("k2", "new");
    assert.deepEqual([previousValues(), backendReads], [["old", "old"], 2]);
    flush();
    swap("k1", "newer");
    flush();
    swap("k1", "newest");
    assert.deepEqual(previousValues(), ["new", "newer"]);
  });

  it("are not read for a full stream", () => {
    const { watch, put, remove, sink, deliver, reads } = withKeys(100, "v");
    watch("k", "l", { prevKv: true });
    sink.capacity = 1;
    put("k");
    deliver();
    remove("k", "l");
    deliver();
    assert.equal(reads.count, 0);
  });
});

describe("a full sink", () => {
  it("receives nothing more, does not block other streams, and resumes where it stopped", () => {
    const { hub, watch, put, sink, stream, deliver, flush } = setUp();
    const other = new RecordingSink();
    hub.openStream(other).create({ key: bytes("a") });
    watch("a");
    watch("b");
    sink.capacity = 1;
    for (let i = 1; i <= 5; i++) {
      put("a", String(i));
      deliver();
      if (i === 3) flush();
    }
    assert.equal(other.take().length, 5);
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]"]);
    assert.deepEqual(hub.counts, { streams: 2, watchers: 3, slow: 1, events: 6 });
    put("b", "1");
    sink.capacity = 10;
    stream.drained();
    assert.equal(hub.hasWork, true);
    deliver();
    assert.deepEqual(sink.take(), [
      "1: 7 [put b=1@7]",
      "0: 4 [put a=2@3, put a=3@4]",
      "0: 7 [put a=4@5, put a=5@6]",
    ]);
    assert.deepEqual(hub.counts, { streams: 2, watchers: 3, slow: 0, events: 11 });
  });

  it("still receives the batch that filled it for all watchers that share the batch", () => {
    const { hub, watch, put, sink, stream, deliver } = setUp();
    for (let count = 0; count < 3; count++) watch("a");
    watch("a", "b");
    sink.capacity = 1;
    put("a", "1");
    deliver();
    assert.deepEqual(
      sink.take(),
      [0, 1, 2].map((id) => `${id}: 2 [put a=1@2]`),
    );
    put("a", "2");
    deliver();
    assert.deepEqual(sink.take(), []);
    assert.equal(hub.counts.slow, 4);
    sink.capacity = 10;
    stream.drained();
    deliver();
    assert.deepEqual(sink.take().sort(), [
      "0: 3 [put a=2@3]",
      "1: 3 [put a=2@3]",
      "2: 3 [put a=2@3]",
      "3: 3 [put a=1@2, put a=2@3]",
    ]);
  });

  it("has its watchers canceled if their events are compacted before it drains", () => {
    const { watch, put, sink, stream, deliver, compact } = setUp();
    watch("a");
    watch("z");
    sink.capacity = 1;
    for (let i = 1; i <= 3; i++) put("a", String(i));
    deliver();
    for (let i = 4; i <= 6; i++) put("a", String(i));
    deliver();
    compact(6);
    sink.capacity = 10;
    stream.drained();
    deliver();
    assert.deepEqual(sink.take(), ["0: 4 [put a=1@2, put a=2@3, put a=3@4]", "0: compacted 6"]);
    put("a");
    put("z");
    deliver();
    assert.deepEqual(sink.take(), ["1: 9 [put z=@9]"]);
    assert.equal(watch("a", "", { watchId: 5n }), 5n);
  });
});

describe("a compacted start revision", () => {
  it("cancels the watcher, whose ID stays in use until the client cancels it", () => {
    const { watch, put, sink, stream, deliver, compact } = setUp();
    for (let i = 1; i <= 5; i++) put("a", String(i));
    compact(4);
    watch("a", "", { startRevision: 3, watchId: 9n });
    watch("a", "", { startRevision: 4 });
    deliver();
    assert.deepEqual(sink.take().sort(), ["0: 6 [put a=3@4, put a=4@5, put a=5@6]", "9: compacted 4"]);
    assert.equal(watch("a", "", { watchId: 9n }), "mvcc: duplicate watch ID provided on the WatchStream");
    assert.equal(stream.cancel(9n), true);
    assert.equal(watch("a", "", { watchId: 9n }), 9n);
  });
});

describe("progress", () => {
  it("is sent on request once all watchers of the stream are synced", () => {
    const { watch, put, sink, stream, deliver } = setUp();
    stream.requestProgress();
    assert.deepEqual(sink.take(), [], "the stream has no watchers");
    watch("a");
    stream.requestProgress();
    assert.deepEqual(sink.take(), ["-1: progress 1"]);
    put("a", "1");
    stream.requestProgress();
    assert.deepEqual(sink.take(), [], "an event is still undelivered");
    deliver();
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]", "-1: progress 2"]);
    watch("b", "", { startRevision: 2 });
    stream.requestProgress();
    assert.deepEqual(sink.take(), []);
    deliver();
    assert.deepEqual(sink.take(), ["-1: progress 2"]);
  });

  it("is not sent while a watcher waits for a future revision", () => {
    const { watch, sink, stream, put, deliver } = setUp();
    watch("a", "", { startRevision: 3 });
    stream.requestProgress();
    put("x");
    put("x");
    deliver();
    assert.deepEqual(sink.take(), []);
    stream.requestProgress();
    assert.deepEqual(sink.take(), ["-1: progress 3"]);
  });

  it("does not overtake events that a full sink has not received", () => {
    const { watch, put, sink, stream, deliver } = setUp();
    watch("a");
    sink.capacity = 1;
    put("a", "1");
    deliver();
    put("a", "2");
    deliver();
    stream.requestProgress();
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]"]);
    sink.capacity = 10;
    stream.drained();
    deliver();
    assert.deepEqual(sink.take(), ["0: 3 [put a=2@3]", "-1: progress 3"]);
  });

  it("is sent on a tick to watchers that requested it and had no events since the last tick", () => {
    const { watch, put, sink, stream, deliver } = setUp();
    watch("a", "", { progressNotify: true });
    watch("b", "", { progressNotify: true });
    watch("c");
    put("a", "1");
    stream.tick();
    assert.deepEqual(sink.take(), []);
    deliver();
    assert.deepEqual(sink.take(), ["0: 2 [put a=1@2]", "1: progress 2"]);
    stream.tick();
    assert.deepEqual(sink.take(), ["0: progress 2", "1: progress 2"]);
  });

  it("waits for a delivery in progress", () => {
    const { hub, watch, put, sink, stream } = setUp();
    for (let i = 0; i < 300; i++) watch("a");
    put("a", "1");
    hub.stepSynced();
    stream.requestProgress();
    assert.ok(sink.received.every((one) => one.kind === "events"));
    deliverAll(hub);
    assert.equal(sink.received.length, 301);
    assert.equal(sink.received.at(-1)!.kind, "progress");
  });
});

describe("the history that watchers need", () => {
  it("holds back physical compaction until it is delivered", () => {
    const { store, watch, put, deliver, flush } = setUp();
    watch("a");
    put("a", "1");
    deliver();
    put("a", "2");
    flush();
    assert.equal(store.oldestReadRevision, 2);
    store.expireReads(100 as Revision);
    assert.equal(store.oldestReadRevision, 2, "the hub's pin never expires");
    deliver();
    assert.equal(store.oldestReadRevision, 3);
  });

  it("is read from the new store after a restore", () => {
    const { hub, watch, put, sink, deliver } = setUp();
    put("a", "1");
    watch("a");
    watch("a", "", { startRevision: 6 });
    deliver();
    const other = setUp();
    for (let i = 1; i <= 4; i++) other.put("a", `other ${i}`);
    hub.restore(other.store);
    deliver();
    assert.deepEqual(sink.take(), ["0: 5 [put a=other 2@3, put a=other 3@4, put a=other 4@5]"]);
    other.put("a", "last");
    deliver();
    assert.deepEqual(sink.take().sort(), ["0: 6 [put a=last@6]", "1: 6 [put a=last@6]"]);
  });

  it("is read from the new store after a restore during a delivery", () => {
    for (let pause = 1; pause < 12; pause++) {
      const { hub, watch, put, sink, stream } = setUp();
      watch("a");
      watch("a", "", { startRevision: 1 });
      for (let i = 1; i <= 3; i++) put("a", String(i));
      const other = setUp();
      for (let i = 1; i <= 5; i++) other.put("a", String(i));

      const steps = [() => hub.stepSynced(), () => hub.stepCatchUp()];
      for (let i = 0; i < pause; i++) steps[i % 2]!();
      hub.restore(other.store);
      stream.requestProgress();
      deliverAll(hub);
      const lines = sink.take();
      for (const id of [0, 1]) {
        const watcherLines = lines.filter((line) => line.startsWith(`${id}: `)).join(" ");
        const revisions = [...watcherLines.matchAll(/put a=(\d)@(\d+)/g)].map(([, value, at]) => [value, at]);
        const expected = [1, 2, 3, 4, 5].map((i) => [String(i), String(i + 1)]);
        assert.deepEqual(revisions, expected, `watcher ${id}, pause ${pause}: ${lines}`);
      }
      assert.equal(hub.hasWork, false);
      assert.equal(other.store.oldestReadRevision, 1);
    }
  });
});

it("reads the history once for watchers that resume at nearby revisions, and delays no recent one", () => {
  const { backend, put, flush, watch, deliver, sink } = setUp();
  for (let count = 0; count < 10_000; count++) put("a");
  flush();

  let rows = 0;
  const history = backend.history.bind(backend);
  backend.history = (...query) => {
    const versions = history(...query);
    rows += versions.length;
    return versions;
  };
  const starts = [9_900, 1_500, 1_200, 900, 600, 300, 2];
  for (const start of starts) watch("a", "", { startRevision: start as Revision });
  deliver();
  assert.ok(rows < 15_000, `read ${rows} rows`);

  const responses = sink.received.filter((response) => response.kind === "events");
  assert.ok(responses.findLastIndex(({ id }) => id === 0n) < 10, "the recent watcher has waited");
  for (const [at, start] of starts.entries()) {
    const events = responses.filter(({ id }) => id === BigInt(at)).flatMap((response) => response.events);
    assert.equal(events.length, 10_002 - start);
    assert.ok(events.every(({ modRevision }, offset) => modRevision === start + offset));
  }
});
