/** Tests that the suite's own checkers detect violations. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Change } from "./api.ts";
import { LeaseTracker } from "./lease-tracker.ts";
import { byRevision, checkRows, Model, sameChanges, WrongDataError } from "./model.ts";

const put = (key: string, value: string, lease = 0n): Change => ({ key, value, lease });
const del = (key: string): Change => ({ key, value: undefined, lease: 0n });

describe("Model", () => {
  const model = new Model();
  model.append([put("b", "1")]); // revision 2
  model.append([put("a", "2", 7n), put("b", "3")]);
  model.append([del("b"), put("c", "4", 7n)]);
  model.append([put("b", "5")]);

  it("tracks each key's revisions, version and lease", () => {
    assert.equal(model.revision, 5);
    assert.deepEqual(model.rowsAt(5), [
      { key: "a", value: "2", createRevision: 3, modRevision: 3, version: 1, lease: 7n },
      { key: "b", value: "5", createRevision: 5, modRevision: 5, version: 1, lease: 0n },
      { key: "c", value: "4", createRevision: 4, modRevision: 4, version: 1, lease: 7n },
    ]);
    assert.deepEqual(model.keysOf(7n), ["a", "c"]);
  });
  it("returns past states before and after a compaction", () => {
    const past = model.rowsAt(3);
    assert.deepEqual(
      past.map((row) => [row.key, row.value, row.version]),
      [
        ["a", "2", 1],
        ["b", "3", 2],
      ],
    );
    model.compact(3);
    assert.deepEqual(model.rowsAt(3), past);
    assert.deepEqual(
      model.rowsAt(4).map((row) => row.key),
      ["a", "c"],
    );
    assert.throws(() => model.at(3), /has no revision 3/);
    assert.deepEqual([model.has(3), model.has(4), model.has(6)], [false, true, false]);
  });
  it("validates rows that a reader observed", () => {
    assert.ok(model.hadRow("b", "5", 5));
    assert.ok(!model.hadRow("b", "other", 5));
    assert.ok(!model.hadRow("b", "5", 6));
  });
});

describe("comparison helpers", () => {
  it("distinguishes changes by key, value, order and lease", () => {
    assert.ok(sameChanges([put("a", "1"), del("b")], [put("a", "1"), del("b")]));
    assert.ok(!sameChanges([put("a", "1")], [put("a", "2")]));
    assert.ok(!sameChanges([put("a", "1")], [put("a", "1", 7n)]));
    assert.ok(!sameChanges([put("a", "1"), del("b")], [del("b"), put("a", "1")]));
    assert.ok(!sameChanges([put("a", "1")], [put("a", "1"), del("b")]));
    assert.ok(!sameChanges([put("a", "1")], [del("a")]));
  });
  it("detects skipped and out-of-order revisions", () => {
    const at = (revision: number) => ({ ...put("a", "1"), revision });
    assert.equal(byRevision([at(5), at(5), at(6)], 5).length, 2);
    for (const revisions of [[6], [5, 7], [5, 6, 5], [5, 4]]) {
      assert.throws(() => byRevision(revisions.map(at), 5), WrongDataError, revisions.join());
    }
  });
  it("detects missing, extra and differing rows", () => {
    const row = { key: "a", value: "1", createRevision: 2, modRevision: 3, version: 2, lease: 7n };
    checkRows("x", [row], [{ ...row }]);
    assert.throws(() => checkRows("x", [], [row]), WrongDataError);
    assert.throws(() => checkRows("x", [row], []), WrongDataError);
    const others = { key: "b", value: "2", createRevision: 9, modRevision: 9, version: 9, lease: 9n };
    for (const [field, value] of Object.entries(others)) {
      assert.throws(() => checkRows("x", [{ ...row, [field]: value }], [row]), WrongDataError, field);
    }
  });
});

describe("LeaseTracker", () => {
  const granted = (ttl: number, agoMs = 0): LeaseTracker => {
    const tracker = new LeaseTracker();
    tracker.granting(7n, ttl);
    tracker.acknowledged(7n, performance.now() - agoMs, performance.now() - agoMs);
    return tracker;
  };

  it("detects a lease that expires early", () => {
    assert.throws(() => granted(1000).gone(7n), WrongDataError);
    granted(1000).gone(7n, performance.now() + 1_000_001);
    assert.throws(() => granted(1000).checkTtl(7n, -1), WrongDataError);
    assert.throws(() => granted(1000).checkTtl(7n, 500), WrongDataError);
    granted(1000).checkTtl(7n, 998);
  });
  it("allows a lease to disappear after an unacknowledged grant or a revocation", () => {
    const open = new LeaseTracker();
    open.granting(7n, 10);
    open.gone(7n);
    const revoked = granted(1000);
    revoked.revoking(7n, "requested");
    revoked.gone(7n);
    revoked.checkTtl(7n, 900);
    revoked.revoking(7n, "done");
    assert.throws(() => revoked.checkTtl(7n, 900), WrongDataError);
  });
  it("allows a restart, and nothing else, to reset a TTL", () => {
    const tracker = granted(1000, 900_000);
    assert.throws(() => tracker.checkTtl(7n, 950), WrongDataError);
    tracker.restarted();
    tracker.checkTtl(7n, 950);
    assert.throws(() => tracker.checkTtl(7n, 1010), WrongDataError);
  });
});
