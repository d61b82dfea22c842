import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { crc32c } from "../../../lib/crc32c.ts";
import type { Revision } from "../../../lib/ids.ts";
import { finish } from "../../../lib/steps.ts";
import type { Backend } from "../../../storage/backend/backend.ts";
import { storeFixture } from "../testing/fixture.ts";
import { bytes, leaseId, ops, term } from "../testing/requests.ts";
import type { RevisionHash } from "../types.ts";

/** Builds the history whose expected hashes were recorded from etcd 3.7.4. */
function history(flushEach: boolean) {
  const fixture = storeFixture([leaseId(7)]);
  const { put, remove, txn, compact, flush, store } = fixture;
  const hash = (revision: number, compacted?: number) =>
    finish(store.hashByRevision(revision, compacted as Revision | undefined)).hash;
  const step = (change: () => unknown) => {
    change();
    if (flushEach) flush();
  };
  step(() => put("a", "1"));
  step(() => put("a", "2"));
  step(() => remove("a"));
  step(() => put("b", "x", { lease: leaseId(7) }));
  step(() => txn({ success: [ops.put("c", "1"), ops.put("d", "2"), ops.delete("b")] }));
  return { ...fixture, step, hash, compact };
}

describe("HashKV", () => {
  it("has the same value if the backend returns digests instead of values", () => {
    const { backend, step, put, hash } = history(true);
    step(() => put("large", "v".repeat(200_000), { lease: leaseId(7) }));
    const expected = hash(7, -1);
    const contents = new Set<string>();
    const encodedHistory: Backend["encodedHistory"] = (after, limit, bytes, content) => {
      contents.add(content);
      return backend.history(after, limit, bytes).map((version) => {
        const digest = { valueBytes: version.value.length, crc32c: crc32c(version.value) };
        return digest.valueBytes === 0 ? version : { ...version, value: new Uint8Array(), digest };
      });
    };
    Object.assign(backend, { encodedHistory });
    assert.equal(hash(7), expected);
    assert.deepEqual([...contents], ["verified digests"], "HashKV must read the values");

    contents.clear();
    assert.equal(hash(7, -1), expected);
    assert.deepEqual([...contents], ["digests"], "a compaction must not read the values");
  });

  for (const flushed of [false, true]) {
    it(`matches etcd, ${flushed ? "in the backend" : "in the overlay"}`, () => {
      const { store, step, hash, compact, remove, backend } = history(flushed);
      assert.deepEqual(
        [1, 2, 3, 4, 5, 6].map((revision) => hash(revision)),
        [1084519789, 2587454935, 535221974, 1363947557, 71230056, 4044475723],
      );
      assert.equal(finish(store.hashByRevision(0)).compactRevision, -1);
      step(() => compact(4));
      assert.equal(hash(4, -1), 1363947557, "the hash that etcd records for a compaction");
      assert.deepEqual(
        [5, 6].map((revision) => hash(revision)),
        [1533627421, 3627741257],
      );
      if (flushed) void backend.compact(4 as Revision);
      assert.deepEqual(
        [5, 6].map((revision) => hash(revision)),
        [1533627421, 3627741257],
      );
      step(() => remove("c", "d"));
      step(() => remove("d"));
      step(() => compact(7));
      // No key is live at revision 8, which changes the versions that etcd hashes.
      assert.deepEqual(finish(store.hashByRevision(0)), {
        hash: 1479368921,
        hashRevision: 8,
        compactRevision: 7,
        revision: 8,
      });
    });
  }

  for (const flushed of [false, true]) {
    it(`matches etcd for a compaction with no live keys, ${flushed ? "in the backend" : "in the overlay"}`, () => {
      const { put, remove, compact, flush, store } = storeFixture();
      const step = (change: () => unknown) => {
        change();
        if (flushed) flush();
      };
      const hashes = (revision: number) => [
        finish(store.hashByRevision(revision)).hash,
        finish(store.hashByRevision(revision, 3 as Revision)).hash,
      ];
      step(() => put("a", "1"));
      step(() => put("b", "1"));
      step(() => compact(3));
      step(() => remove("a", "c"));
      // The compaction keeps the tombstones of its own revision, so the earlier versions are excluded.
      assert.deepEqual(hashes(4), [108040959, 842926332]);
      step(() => put("a", "2"));
      step(() => remove("a"));
      assert.deepEqual(hashes(4), [108040959, 842926332]);
    });
  }

  for (const changes of [10, 66_000]) {
    it(`is the same before and after versions are removed, ${changes} changes later`, () => {
      const { store, put, remove, compact, flush, backend } = storeFixture();
      for (let i = 0; i < 20; i++) put(`k${i}`, "old");
      remove("k3");
      for (let i = 10; i < 30; i++) put(`k${i}`, "new");
      const compacted = store.revision;
      compact(compacted);
      remove("k4");
      for (let i = 5; i < changes + 5; i++) put(`k${i}`, "newer");
      flush();
      for (let i = 25; i < 35; i++) put(`k${i}`, "newest");
      const before = finish(store.hashByRevision(0));
      void backend.compact(compacted);
      assert.deepEqual(finish(store.hashByRevision(0)), before);
    });
  }

  for (const flushed of [false, true]) {
    it(`looks up old versions instead of holding many long keys ${flushed ? "of the backend" : "of the overlay"}`, (context) => {
      const { store, put, compact, flush, backend } = storeFixture();
      put("kept", "old");
      put("replaced", "old");
      const compacted = store.revision;
      compact(compacted);
      flush();
      put("replaced", "new");
      for (let i = 0; i < 100; i++) put(`${i}/`.padEnd(100_000, "k"));
      if (flushed) flush();
      const before = finish(store.hashByRevision(0));

      void backend.compact(compacted);
      const { mock } = context.mock.method(backend, "latestMetadata");
      assert.deepEqual(finish(store.hashByRevision(0)), before);
      assert.ok(mock.calls.some((call) => call.arguments[0] === "kept"));
    });
  }

  it("rejects future and compacted revisions", () => {
    const { hash, compact } = history(false);
    assert.throws(() => hash(7), /future/);
    compact(4);
    assert.throws(() => hash(3), /compacted/);
  });

  it("pins the compact revision while it runs", () => {
    const { store, put, compact, flush } = storeFixture();
    for (let i = 0; i < 2000; i++) put(`k${i}`);
    compact(100);
    flush();
    const steps = store.hashByRevision(0);
    steps.next();
    assert.equal(store.oldestReadRevision, 100);
    finish(steps);
    assert.equal(store.oldestReadRevision, store.revision);
  });
});

describe("Hash", () => {
  it("changes with versions and with metadata rows", () => {
    const { store, put, next } = storeFixture();
    const hash = () => finish(store.hash(["lease", "members"]));
    const seen = new Set([hash()]);
    put("a");
    seen.add(hash());
    store.applyMeta([{ bucket: "lease", key: "1", value: bytes("x") }], next(), term);
    seen.add(hash());
    store.applyMeta([{ bucket: "members", key: "1", value: bytes("x") }], next(), term);
    seen.add(hash());
    assert.equal(seen.size, 4);
    assert.equal(hash(), hash());
  });

  it("hashes a large bucket in steps", () => {
    const { store, next } = storeFixture();
    const rows = Array.from({ length: 10_000 }, (_, i) => ({
      bucket: "lease",
      key: String((i * 7919) % 10_000),
      value: bytes("x"),
    }));
    store.applyMeta(rows, next(), term);
    let steps = 0;
    for (const hashing = store.hash(["lease"]); !hashing.next().done;) steps++;
    assert.ok(steps > 50, `${steps} steps`);
  });
});

describe("concurrent HashKV calls", () => {
  function setUp() {
    const fixture = storeFixture([]);
    for (let i = 0; i < 1000; i++) fixture.put(`key ${i}`, "v".repeat(300));
    fixture.flush();
    const { backend, store } = fixture;
    const history = backend.history.bind(backend);
    const read = { rows: 0 };
    backend.history = (...page) => {
      const rows = history(...page);
      read.rows += rows.length;
      return rows;
    };
    /** Starts a call and runs its first step. */
    const start = (revision = 0) => {
      const steps = store.hashByRevision(revision);
      assert.equal(steps.next().done, false);
      return steps;
    };
    return { ...fixture, read, start };
  }

  it("share one pass, which survives the cancellation of its first caller", () => {
    const { store, read, start } = setUp();
    const [first, ...others] = [start(), start(), start(store.revision)];
    first.return(undefined as never);
    const results = others.map(finish);
    assert.equal(read.rows, 1000);
    const separate = finish(store.hashByRevision(0));
    assert.deepEqual(results, [separate, separate]);
    assert.equal(read.rows, 2000, "a later call reads the data again");
  });

  it("cost two passes while the store is written, and never return an outdated revision", () => {
    const { store, put, read, start } = setUp();
    let calls = [1, 2, 3, 4].map((i) => {
      put("changing", `${i}`);
      return { revision: store.revision, steps: start() };
    });
    const results: RevisionHash[] = [];
    while (calls.length > 0) {
      calls = calls.filter(({ revision, steps }) => {
        put("changing", "again");
        const step = steps.next();
        if (!step.done) return true;
        assert.ok(step.value.hashRevision >= revision);
        results.push(step.value);
        return false;
      });
    }
    assert.equal(read.rows, 2000);
    for (const { hash, hashRevision } of results)
      assert.equal(finish(store.hashByRevision(hashRevision)).hash, hash);
  });

  it("release their revision when all are cancelled", () => {
    const { store, start } = setUp();
    for (const steps of [start(), start()]) steps.return(undefined as never);
    assert.equal(store.pins.oldest, undefined);
  });
});
