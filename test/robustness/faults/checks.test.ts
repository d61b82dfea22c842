/** Tests that the fault run's checkers detect injected violations. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RegisterOp, RegisterResult } from "../../framework/linearizability/history.ts";
import { longestGaps } from "./faults.ts";
import { RegisterKeys } from "./register-keys.ts";
import { Revisions, ViolationError } from "./revisions.ts";

/** Returns a function that records sequential calls to one key and checks their history. */
function check(...calls: readonly (readonly [RegisterOp, RegisterResult | undefined])[]): () => void {
  return () => {
    const keys = new RegisterKeys(1);
    for (const [op, result] of calls) {
      const call = keys.begin("r/0", 1, op);
      call.result = result;
      // Wait for the clock to advance, because calls with equal timestamps count as concurrent.
      for (const now = performance.now(); performance.now() <= now;);
      keys.ended("r/0", call, result === undefined ? "unknown" : "response");
      for (const now = performance.now(); performance.now() <= now;);
    }
    keys.checkAll();
    assert.equal(keys.checkedCalls, calls.length);
  };
}

const put = (value: string) => [{ kind: "put", value }, { kind: "put" }] as const;
const lostPut = (value: string) => [{ kind: "put", value }, undefined] as const;
const get = (value: string, version: number) =>
  [{ kind: "get" }, { kind: "get", seen: { value, version } }] as const;

describe("the history of a key", () => {
  it("passes when every read sees the last write, whether or not unacknowledged writes were applied", () => {
    check(put("1"), get("1", 1), put("2"), get("2", 2))();
    check(put("1"), lostPut("2"), get("1", 1), get("2", 2), get("2", 2))();
  });

  it("fails with a stale read", () => {
    assert.throws(check(put("1"), put("2"), get("1", 1)), ViolationError);
    assert.throws(check(put("1"), lostPut("2"), get("2", 2), get("1", 1)), ViolationError);
  });

  it("fails with a lost acknowledged write", () => {
    assert.throws(check(put("1"), put("2"), put("3"), get("3", 2)), ViolationError);
  });

  it("is checked once the key is retired and its last call has completed", () => {
    const keys = new RegisterKeys(1);
    const last = keys.begin("r/0", 2, { kind: "put", value: "late" });
    for (let i = 0; i < 200 && keys.checkedKeys === 0; i++) {
      const call = keys.begin("r/0", 1, { kind: "put", value: `${i}` });
      call.result = { kind: "put" };
      keys.ended("r/0", call, "response");
    }
    assert.equal(keys.checkedKeys, 0);
    last.result = { kind: "put" };
    keys.ended("r/0", last, "response");
    assert.equal(keys.checkedKeys, 1);
  });
});

describe("the history observed by watchers", () => {
  const a = [{ key: "a", value: "1" }];
  const b = [{ key: "b", value: "2" }];

  it("matches acknowledgements that arrive before or after the events", () => {
    const revisions = new Revisions();
    revisions.acknowledged(3, b);
    revisions.observed(2, a, "w");
    revisions.observed(3, b, "w");
    revisions.acknowledged(2, a);
    revisions.observed(2, a, "v");
    revisions.observed(4, [{ key: "a", value: undefined }], "w");
    revisions.checkNothingLost();
    assert.deepEqual([...revisions.now], [["b", { value: "2", modRevision: 3, version: 1 }]]);
  });

  it("must match acknowledgements, agree between watchers and have no gaps", () => {
    const revisions = new Revisions();
    revisions.acknowledged(2, a);
    assert.throws(() => revisions.observed(2, b, "w"), ViolationError);
    const others = new Revisions();
    others.observed(2, a, "w");
    assert.throws(() => others.acknowledged(2, b), ViolationError);
    assert.throws(() => others.observed(2, b, "v"), ViolationError);
    assert.throws(() => others.observed(4, b, "v"), ViolationError);
  });

  it("must contain every acknowledged change exactly once", () => {
    const revisions = new Revisions();
    revisions.observed(2, a, "w");
    revisions.acknowledged(2, a);
    assert.throws(() => revisions.acknowledged(2, a), ViolationError);
    revisions.acknowledged(3, b);
    assert.throws(() => revisions.acknowledged(3, b), ViolationError);
    assert.throws(() => revisions.checkNothingLost(), ViolationError);
  });
});

describe("the longest time without a write", () => {
  it("includes the start and end of the run, and is also measured within quorum intervals", () => {
    const quorum = [
      { fromMs: 0, toMs: 150 },
      { fromMs: 700, toMs: Number.POSITIVE_INFINITY },
    ];
    const gaps = longestGaps([100, 800, 900], quorum, { fromMs: 0, toMs: 1000 });
    assert.deepEqual(gaps, { anyMs: 700, withQuorumMs: 100 });
  });
});
