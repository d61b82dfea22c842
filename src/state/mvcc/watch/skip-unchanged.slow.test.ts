import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { jumpRevisions } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import { Prng } from "../../../lib/testing/prng.ts";
import { BackendCorruptError } from "../../../storage/backend/errors.ts";
import { MvccStore } from "../store.ts";
import { backendsUnderTest } from "../testing/backends.ts";
import { deliverAll, RecordingSink } from "../testing/recording-sink.ts";
import { bytes, deleteRequest, indexes, putRequest, term } from "../testing/requests.ts";
import { WatchHub } from "./watch-hub.ts";

/** The row with which etcdutl bumps the revision. */
const bumpedTo = (revision) => ({
  key: "",
  modRevision: revision,
  sub: 0,
  createRevision: revision,
  version: 1,
  lease: 0n,
  value: bytes(""),
});

async function setUp(context, createBackend) {
  const { backend, dispose } = await createBackend();
  context.after(dispose);
  const store = new MvccStore({ backend, leases: { has: () => true } });
  const next = indexes();
  const put = (key) => store.applyPut(putRequest(key, `${store.revision}`), next(), term);
  const history = context.mock.method(backend, "history");

  return {
    backend,
    store,
    put,
    putOthers(count) {
      for (let at = 0; at < count; at++) put(`other/${at}`);
    },
    remove: (key, end) => finish(store.applyDeleteRange(deleteRequest(key, end), next(), term)),
    async flush() {
      const memtable = store.seal();
      if (memtable === undefined) return;
      await backend.write(memtable);
      store.dropSealed();
    },
    async compact(revision) {
      store.applyCompaction(revision, next(), term);
      await this.flush();
      await backend.compact(revision);
    },
    rowsRead: () => history.mock.calls.reduce((sum, { result }) => sum + (result?.length ?? 0), 0),

    /** Returns a list of lines for each watcher. A range of one key reads the entire history. */
    replay(watchers, { asRanges = false } = {}) {
      const hub = new WatchHub(store);
      const sink = new RecordingSink();
      const lines = watchers.map(() => []);
      sink.failed = (id) => lines[id].push("failed");
      sink.onReceived = ({ id, kind, revision, events }) => {
        if (kind !== "events") lines[id].push(`${kind} ${revision}`);
        for (const event of events ?? []) lines[id].push(`${event.kind} ${event.modRevision}`);
      };

      const stream = hub.openStream(sink);
      for (const [key, startRevision] of watchers)
        stream.create({ key: bytes(key), rangeEnd: bytes(asRanges ? `${key}\0` : ""), startRevision });
      deliverAll(hub);
      return lines;
    },
  };
}

for (const name of ["memory", "sqlite"]) {
  const createBackend = backendsUnderTest[name];

  describe(`watchers of single keys on the ${name} backend`, () => {
    it("read little of the history of other keys", async (context) => {
      const test = await setUp(context, createBackend);
      const keys = Array.from({ length: 100 }, (_, at) => `key/${at}`);
      test.putOthers(5000);
      for (const key of keys) test.put(key);
      test.putOthers(5000);
      await test.flush();

      assert.deepEqual(test.replay([["key/0", 1]]), [["put 5002"]]);
      assert.ok(test.rowsRead() < 50, `${test.rowsRead()} rows`);

      const expected = keys.map((_, at) => [`put ${5002 + at}`]);
      assert.deepEqual(test.replay(keys.map((key) => [key, 1])), expected);
      assert.ok(test.rowsRead() < 2500, `${test.rowsRead()} rows`);
    });

    for (const seed of [1, 2, 3, 4]) {
      it(`get the events of a complete scan, with seed ${seed}`, async (context) => {
        const test = await setUp(context, createBackend);
        const random = new Prng(seed);
        const keys = ["a", "b", "c", `d${"long".repeat(300)}`, "never"];
        const steps = [
          () => test.putOthers(random.pick([1, 30, 700])),
          () => test.put(random.pick(keys.slice(0, -1))),
          () => Array.from({ length: 40 }, () => test.put("a")),
          () => test.remove(random.pick(keys), ""),
          () => test.remove("a", random.pick(["c", "z"])),
          () => test.flush(),
        ];

        for (let round = 0; round < 6; round++) {
          for (let step = 0; step < 15; step++) await random.pick(steps)();
          test.putOthers(2);
          const { revision, compactRevision } = test.store;
          const start = () =>
            Math.max(1, compactRevision - 1 + random.pick([0, 1, 2, random.below(revision)]));

          for (let count = 1; count < 6; count++) {
            const watchers = Array.from({ length: count }, () => [random.pick(keys), start()]);
            assert.deepEqual(test.replay(watchers), test.replay(watchers, { asRanges: true }));
          }
          const kept = random.below(Math.min(900, revision - compactRevision - 1));
          if (round % 2 === 1) await test.compact(revision - kept);
        }
      });
    }

    it("get a deletion at the compact revision", async (context) => {
      const test = await setUp(context, createBackend);
      test.put("key");
      test.remove("key", "");
      test.putOthers(100);
      await test.compact(3);
      // The backend need not know of the deletion by the key.
      context.mock.method(test.backend, "nextChange", () => undefined);

      assert.deepEqual(test.replay([["key", 3]]), [["delete 3"]]);
    });

    it("do not take a corrupt row for the absence of a change", async (context) => {
      const test = await setUp(context, createBackend);
      test.putOthers(100);
      test.put("key");
      await test.flush();
      const corrupt = () => {
        throw new BackendCorruptError("store.db", "a row", "wrong checksum");
      };

      context.mock.method(test.backend, "nextChange", corrupt);
      assert.deepEqual(test.replay([["key", 1]]), [["put 102"]]);

      context.mock.method(test.backend, "history", corrupt);
      assert.deepEqual(test.replay([["key", 1]]), [["failed"]]);
    });

    it("are canceled if they start within the earlier of two revision jumps", async (context) => {
      const test = await setUp(context, createBackend);
      const end = jumpRevisions + 1000;
      test.put("key");
      await test.flush();
      for (const revision of [end, end + jumpRevisions]) {
        const position = { ...test.backend.position, appliedIndex: revision, revision };
        await test.backend.write({ ...position, versions: [bumpedTo(revision)], meta: [], isImport: true });
      }

      const hub = new WatchHub(new MvccStore({ backend: test.backend, leases: { has: () => true } }));
      const sink = new RecordingSink();
      hub.openStream(sink).create({ key: bytes("key"), rangeEnd: bytes(""), startRevision: 2000 });
      deliverAll(hub);
      assert.deepEqual(sink.take(), [`0: compacted ${end}`]);
    });
  });
}
