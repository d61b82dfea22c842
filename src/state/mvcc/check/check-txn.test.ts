import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { RequestOp, TxnRequest } from "../../../codec/kv.ts";
import { compare, deleteRequest, ops, putRequest, rangeRequest, txnRequest } from "../testing/requests.ts";
import { checkDeleteRange, checkPutRequest, checkRange, checkRangeStream } from "./check-request.ts";
import { checkTxn, checkTxnInSteps } from "./check-txn.ts";

const accept = (txn: TxnRequest, maxOps = 128) => checkTxn(txn, maxOps);
const reject = (txn: TxnRequest, message: string, maxOps = 128) =>
  assert.throws(() => checkTxn(txn, maxOps), { message: `etcdserver: ${message}` });
const then = (...success: RequestOp[]) => txnRequest({ success });
const nest = (success: RequestOp[], failure: RequestOp[] = []) => ops.txn({ success, failure });

describe("a transaction with thousands of nested puts", () => {
  it("is checked in steps", () => {
    const puts = (prefix: number) => Array.from({ length: 60 }, (_, i) => ops.put(`${prefix}/${i}`));
    const branches = Array.from({ length: 60 }, (_, i) => nest(puts(i)));
    assert.ok([...checkTxnInSteps(then(...branches), 128)].length >= 60);
    reject(then(nest(branches), ops.put("59/59")), "duplicate key given in txn request");
  });

  it("is not traversed in the first step, which follows its decoding", () => {
    const steps = checkTxnInSteps(then(nest([ops.put("")])), 128);
    assert.equal(steps.next().done, false);
    assert.throws(() => [...steps], /key is not provided/);
  });
});

describe("single request validation", () => {
  it("requires a key and valid sort options", () => {
    assert.throws(() => checkRange(rangeRequest("")), { message: "etcdserver: key is not provided" });
    assert.throws(() => checkDeleteRange(deleteRequest("")), { message: "etcdserver: key is not provided" });
    for (const options of [{ sortOrder: 3 }, { sortOrder: -1 }, { sortTarget: 5 }, { sortTarget: -1 }]) {
      assert.throws(() => checkRange(rangeRequest("a", "", options)), {
        message: "etcdserver: invalid sort option",
      });
    }
    checkRange(rangeRequest("a", "", { sortOrder: 2, sortTarget: 4 }));
  });

  it("rejects a value with ignore_value and a lease with ignore_lease", () => {
    assert.throws(() => checkPutRequest(putRequest("a", "v", { ignoreValue: true })), /value is provided/);
    assert.throws(
      () => checkPutRequest(putRequest("a", "", { ignoreLease: true, lease: 1n as never })),
      /lease is provided/,
    );
    checkPutRequest(putRequest("a", "", { ignoreValue: true, ignoreLease: true }));
  });

  it("rejects custom sort orders and revision filters for RangeStream", () => {
    checkRangeStream(rangeRequest("a", "b", { limit: 3, sortOrder: 1 }));
    checkRangeStream(rangeRequest("a", "b", { sortTarget: 3 }));
    for (const options of [{ sortOrder: 2 }, { sortOrder: 1, sortTarget: 1 }]) {
      assert.throws(() => checkRangeStream(rangeRequest("a", "b", options)), /custom sort orders/);
    }
    assert.throws(() => checkRangeStream(rangeRequest("a", "b", { maxModRevision: 1 })), /revision filters/);
  });
});

describe("transaction validation", () => {
  it("limits each list, reduced by the length of the enclosing lists", () => {
    const puts = (count: number) => Array.from({ length: count }, (_, i) => ops.put(`k${i}`));
    accept(txnRequest({ success: puts(3), failure: puts(3) }), 3);
    reject(txnRequest({ failure: puts(4) }), "too many operations in txn request", 3);
    reject(
      txnRequest({ compare: [1, 2].map(() => compare("a", 0, "mod", 0)) }),
      "too many operations in txn request",
      1,
    );
    accept(then(nest(puts(2))), 3);
    reject(then(nest(puts(3))), "too many operations in txn request", 3);
  });

  it("rejects invalid operations", () => {
    reject(then(ops.put("")), "key is not provided");
    reject(then(nest([], [ops.range("")])), "key is not provided");
    reject(txnRequest({ compare: [compare("", 0, "mod", 0)] }), "key is not provided");
    reject(then(ops.put("a", "v", { ignoreValue: true })), "value is provided");
    reject(then({ kind: "none" }), "key not found");
  });

  it("rejects duplicate writes to a key", () => {
    const duplicate = "duplicate key given in txn request";
    reject(then(ops.put("a"), ops.put("a")), duplicate);
    reject(txnRequest({ failure: [ops.put("a"), ops.put("a")] }), duplicate);
    accept(txnRequest({ success: [ops.put("a")], failure: [ops.put("a")] }));
    reject(then(ops.put("a"), ops.delete("a")), duplicate);
    reject(then(ops.delete("a", "c"), ops.put("b")), duplicate);
    accept(then(ops.delete("a", "c"), ops.put("c")));
    accept(then(ops.delete("a", "c"), ops.delete("b")));
    reject(then(ops.delete("x", "z"), ops.delete("a", "m"), ops.delete("b", "c"), ops.put("l")), duplicate);
    accept(then(ops.delete("b", "a"), ops.put("b")));
  });

  it("checks nested transactions, treating their branches as mutually exclusive", () => {
    const duplicate = "duplicate key given in txn request";
    accept(then(nest([ops.put("a")], [ops.put("a")])));
    reject(then(nest([ops.put("a")]), nest([], [ops.put("a")])), duplicate);
    reject(then(ops.put("a"), nest([ops.put("a")])), duplicate);
    reject(then(ops.delete("a", "b"), nest([], [ops.put("a")])), duplicate);
    reject(then(ops.put("a"), nest([ops.delete("a")])), duplicate);
    accept(then(nest([ops.delete("a")], [ops.put("a")])));
  });

  it("accepts the duplicates that etcd accepts", () => {
    // etcd builds an empty interval for a delete to the end of the key space.
    accept(then(ops.delete("a", "\0"), ops.put("b")));
    // A nested transaction's puts are checked only against the deletes of earlier nested transactions.
    accept(then(nest([ops.put("a")]), nest([ops.delete("a")])));
    reject(then(nest([ops.delete("a")]), nest([ops.put("a")])), "duplicate key given in txn request");
  });

  it("checks thousands of operations quickly", () => {
    const count = 20_000;
    const key = (i: number) => String(i).padStart(6, "0");
    const success: RequestOp[] = [];
    for (let i = 0; i < count; i++) {
      success.push(i % 2 === 0 ? ops.put(key(i)) : ops.delete(key(i)));
    }
    accept(then(...success), count);
    reject(then(...success, ops.delete(key(0), key(1))), "duplicate key given in txn request", count + 1);
  });
});
