import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { decodeTxnRequest } from "../../codec/txn-request.ts";
import { toBinaryKey } from "../../lib/binary-key.ts";
import { checkTxn } from "../../state/mvcc/check/check-txn.ts";
import { everyOp } from "../../state/requests/kv/txn.ts";
import { encodeSeedTxn, listLengthsFor } from "./seed-txn.ts";

/** The most puts that any nesting admits, by trying every length of the outermost list. */
function capacityOf(maxTxnOps: number): number {
  const nested = Array.from({ length: Math.max(0, maxTxnOps - 1) }, (_, at) => at + 1);
  return Math.max(maxTxnOps, ...nested.map((length) => length * capacityOf(maxTxnOps - length)));
}

function assertIsAdmitted(keyCount: number, maxTxnOps: number): void {
  const keys = Array.from({ length: keyCount }, (_, at) => ({
    key: `\xff${at}`,
    value: "\0".repeat(at % 3),
  }));
  const request = decodeTxnRequest(encodeSeedTxn(keys, listLengthsFor(keyCount, maxTxnOps)!), maxTxnOps);
  checkTxn(request, maxTxnOps);

  const puts: typeof keys = [];
  everyOp(request, ({ put }) => puts.push({ key: toBinaryKey(put.key), value: toBinaryKey(put.value) }) > 0);
  assert.deepEqual(puts, keys);
}

describe("the transaction of a seed", () => {
  it("takes as many keys as any nesting within --max-txn-ops, in their order", () => {
    for (let maxTxnOps = 1; maxTxnOps <= 12; maxTxnOps++) {
      const capacity = capacityOf(maxTxnOps);
      for (let keyCount = 1; keyCount <= capacity; keyCount++) assertIsAdmitted(keyCount, maxTxnOps);
      assert.equal(listLengthsFor(capacity + 1, maxTxnOps), undefined);
    }
  });

  it("is nested only as deeply as its keys need", () => {
    const keyCounts = [128, 129, 4096, 4097];
    const depths = keyCounts.map((keyCount) => listLengthsFor(keyCount, 128)!.length);
    assert.deepEqual(depths, [1, 2, 2, 3]);
    for (const keyCount of keyCounts) assertIsAdmitted(keyCount, 128);
  });
});
