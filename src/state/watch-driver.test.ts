import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { startTestServer, type TestServer, testSettings } from "../../test/framework/test-server.ts";
import type { Steps } from "../lib/steps.ts";
import { RecordingSink } from "./mvcc/testing/recording-sink.ts";
import { bytes, putRequest } from "./mvcc/testing/requests.ts";
import { requestKinds } from "./requests/all-kinds.ts";

const storeLimits = { memtableBytes: 1e8, memtableDelayMs: 1e6, overlayBytesMax: 1e9 };
const start = () => startTestServer({ settings: { ...testSettings, storeLimits } });

/** Opens a stream with `count` watchers of the key "a". */
function watch({ server }: TestServer, count: number, startRevision = 0) {
  const sink = new RecordingSink();
  const stream = server.watchHub.openStream(sink);
  for (let i = 0; i < count; i++) stream.create({ key: bytes("a"), startRevision });
  return { sink, stream };
}

/** Proposes a put without running the event loop. */
function put({ server }: TestServer, done: () => void, value = new Uint8Array(0)): void {
  const request = { ...putRequest("a", ""), value };
  server.propose({ kind: requestKinds.put, request, bytes: Uint8Array.of(0x0a, 1, 0x61) }, (error) => {
    assert.ifError(error);
    done();
  });
}

/** Runs event-loop iterations of at least 1 ms until `isDone`, and returns their number. */
async function iterationsUntil({ clock }: TestServer, isDone: () => boolean): Promise<number> {
  let count = 0;
  for (; !isDone(); count++) {
    assert.ok(count < 1000, "the condition never became true");
    clock.runIteration();
    await clock.advance(1);
  }
  return count;
}

describe("Watch delivery", () => {
  it("does not queue behind long reads", async () => {
    const test = await start();
    await test.put("a", "");
    let isOver = false;
    function* list(): Steps<void> {
      for (;;) yield test.clock.pause(0.4) as undefined;
    }
    for (let i = 0; i < 100; i++)
      test.server.runSteps(
        list(),
        () => assert.fail(),
        assert.fail,
        () => isOver,
      );
    const synced = watch(test, 2000);
    const unsynced = watch(test, 2000, 1);
    let isAcknowledged = false;
    put(test, () => {
      isAcknowledged = true;
    });
    await iterationsUntil(test, () => isAcknowledged);
    unsynced.stream.requestProgress();
    const isDelivered = () =>
      synced.sink.received.length === 2000 && unsynced.sink.received.at(-1)?.kind === "progress";
    assert.ok((await iterationsUntil(test, isDelivered)) <= 3);
    isOver = true;
  });

  it("sends the events that a pause has held back before a compaction could cancel their watchers", async () => {
    for (const isOneBatch of [false, true]) {
      const test = await start();
      const { sink } = watch(test, 200);
      sink.pause = () => {};
      await test.put("a", "pauses the stream");
      const puts = Promise.all([test.put("a", "1"), test.put("a", "2")]);
      if (!isOneBatch) await puts;
      await test.propose(requestKinds.compaction, Uint8Array.of(0x08, 4), { revision: 4, physical: false });
      const revisions = () =>
        sink.received.flatMap<unknown>((one) =>
          one.id !== 199n ? [] : one.kind === "events" ? one.events.map((e) => e.modRevision) : [one.kind],
        );
      await iterationsUntil(test, () => revisions().length === 3);
      assert.deepEqual(revisions(), [2, 3, 4]);
    }
  });

  it("completes a replay that a pause has held back before a compaction", async () => {
    const test = await start();
    await test.put("b", "");
    const { sink, stream } = watch(test, 200);
    sink.pause = () => {};
    await test.put("a", "pauses the stream");
    stream.create({ key: bytes("b"), startRevision: 2 });
    await iterationsUntil(test, () => stream.lagging.size > 0);
    await test.propose(requestKinds.compaction, Uint8Array.of(0x08, 3), { revision: 3, physical: false });
    await iterationsUntil(test, () => sink.received.length > 200);
    assert.equal(sink.received[200]!.kind, "events");
  });

  it("slows writers so that events follow their acknowledgements closely", async () => {
    const test = await start();
    const { sink } = watch(test, 500);
    const acknowledgedMs: number[] = [];
    let lagMs = 0;
    sink.onReceived = (received) => {
      assert.ok(received.kind === "events");
      // 1 ms for all watchers of one revision.
      test.clock.pause(received.events.length / 500);
      lagMs = Math.max(
        lagMs,
        test.clock.monotonicMs() - acknowledgedMs[received.events[0]!.modRevision - 2]!,
      );
    };
    for (const count of [1, 600]) {
      const total = acknowledgedMs.length + count;
      for (let i = 0; i < count; i++) put(test, () => acknowledgedMs.push(test.clock.monotonicMs()));
      await iterationsUntil(test, () => acknowledgedMs.length === total && !test.server.watchHub.hasWork);
    }
    assert.ok(lagMs < 100, `an event followed its acknowledgement by ${lagMs} ms`);
  });

  it("slows writers until a watcher whose client reads again has caught up", async () => {
    const test = await start();
    const { sink, stream } = watch(test, 1);
    const value = new Uint8Array(300_000);
    sink.capacity = 1;
    for (let i = 0; i < 20; i++) put(test, () => {}, value);
    await iterationsUntil(test, () => test.server.store.revision === 21 && !test.server.watchHub.hasWork);
    sink.capacity = Number.POSITIVE_INFINITY;
    sink.onReceived = () => test.clock.pause(1);
    stream.drained();
    // Ten writers are faster than this watcher unless they are slowed.
    const write = () => put(test, write, value);
    for (let i = 0; i < 10; i++) write();
    assert.ok((await iterationsUntil(test, () => test.server.watchHub.counts.slow === 0)) < 200);
  });

  it("does not slow writers for a watcher that is behind because of its client", async () => {
    const test = await start();
    const { sink, stream } = watch(test, 1);
    sink.capacity = 1;
    for (let i = 0; i < 100; i++) put(test, () => {}, new Uint8Array(300_000));
    await iterationsUntil(test, () => test.server.store.revision === 101 && !test.server.watchHub.hasWork);
    await test.pass(1000);
    sink.capacity = Number.POSITIVE_INFINITY;
    sink.onReceived = () => test.clock.pause(2);
    stream.drained();
    await iterationsUntil(test, () => sink.received.length > 10);
    let acknowledged = 0;
    for (let i = 0; i < 100; i++) put(test, () => acknowledged++);
    assert.ok((await iterationsUntil(test, () => acknowledged === 100)) < 20);
  });

  it("does not slow writers for a client that does not read", async () => {
    const iterations: number[] = [];
    for (const watchers of [0, 500]) {
      const test = await start();
      watch(test, watchers).sink.capacity = 1;
      await test.put("a", "");
      let acknowledged = 0;
      for (let i = 0; i < 600; i++) put(test, () => acknowledged++);
      iterations.push(await iterationsUntil(test, () => acknowledged === 600));
    }
    assert.equal(iterations[1], iterations[0]);
  });
});
