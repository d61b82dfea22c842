/** The work of a transaction does not multiply when its operations share their keys. */
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../../../test/framework/random.ts";
import { type Compare, CompareResult, CompareTarget } from "../../../codec/kv.ts";
import { finish, type Steps } from "../../../lib/steps.ts";
import { randomSeed } from "../../../lib/testing/random-seed.ts";
import { decodeTxn } from "../testing/decode.ts";
import { storeFixture } from "../testing/fixture.ts";
import { bytes, compare, leaseId, ops, term, txnRequest } from "../testing/requests.ts";

const { greater } = CompareResult;
const times = <T>(length: number, make: (index: number) => T): T[] =>
  Array.from({ length }, (_, index) => make(index));
const keyAt = (index: number) => `k${String(index).padStart(5, "0")}`;

function countSteps(steps: Steps<unknown>): number {
  let count = 0;
  while (!steps.next().done) count++;
  return count;
}

describe("the comparisons of a transaction that has read much", () => {
  it("have the same outcomes as on their own", () => {
    const seed = randomSeed();
    const random = new Random(seed);
    const { put, remove, txn, flush } = storeFixture([leaseId(1), leaseId(2)]);
    const key = () => keyAt(random.below(40));
    const value = () => "ab\xff".slice(random.below(4));
    for (let count = 0; count < 60; count++) {
      if (random.chance(0.2)) remove(key());
      else put(key(), value(), { lease: leaseId(random.below(3)) });
      if (count === 40) flush();
    }
    put("large", "x".repeat(2_000_000));

    const randomCompare = (): Compare => {
      const target = random.below(7);
      const number = random.below(target === CompareTarget.version ? 3 : 62);
      const operands = {
        [CompareTarget.value]: bytes(value()),
        [CompareTarget.lease]: BigInt(random.below(3)),
      };
      const from = random.below(40);
      const rangeEnd = random.pick(["", "\0", key(), keyAt(from + 2), keyAt(from + 4)]);
      const operand = random.chance(0.1) ? undefined : (operands[target as never] ?? number);
      return { key: bytes(keyAt(from)), rangeEnd: bytes(rangeEnd), result: random.below(5), target, operand };
    };
    const compares = times(3000, randomCompare);
    const { responses } = txn({
      compare: [compare("large", greater, "value", bytes(""))],
      success: compares.map((each) => ops.txn({ compare: [each] })),
    });

    assert.deepEqual(
      responses.map((response) => response.kind === "txn" && response.txn.succeeded),
      compares.map((each) => txn({ compare: [each] }).succeeded),
      `seed ${seed}`,
    );
  });

  it("do not scan overlapping ranges once each", () => {
    const { store, txn, next } = storeFixture();
    txn({ success: times(50_000, (index) => ops.put(keyAt(index))) });
    const stepsOf = (count: number) => {
      const compares = times(count, (index) => compare(keyAt(index), greater, "version", 0, "l"));
      const success = compares.map((each) => ops.txn({ compare: [each] }));
      return countSteps(store.applyTxn(txnRequest({ success }), next(), term));
    };

    const [one, many] = [stepsOf(1), stepsOf(128)];
    assert.ok(many < 10 * one, `${many} steps, and ${one} for one comparison`);
  });
});

describe("the response of a large transaction", () => {
  const count = 2_000;
  const cases = {
    gets: [(store, request) => store.readTxn(request), (key) => ops.range(key), (op) => op.range.kvs[0]],
    puts: [
      (store, request, index) => store.applyTxn(request, index, term),
      (key) => ops.put(key, "new", { prevKv: true }),
      (op) => op.put.prevKv,
    ],
  };

  for (const [name, [run, opOf, pairOf]] of Object.entries(cases)) {
    it(`is encoded while its ${name} run, and has all their pairs`, () => {
      const { store, txn, next } = storeFixture();
      txn({ success: times(count, (index) => ops.put(keyAt(index), `value ${index}`)) });
      const success = times(count, (index) => opOf(keyAt(index)));
      const response = finish(run(store, txnRequest({ success }), next()));

      assert.ok(response.encoded.count > count / 2);
      assert.deepEqual(
        decodeTxn(response).responses.map((op) => pairOf(op).value),
        times(count, (index) => bytes(`value ${index}`)),
      );
    });
  }
});

describe("the estimate of a transaction's response", () => {
  it("does not visit all earlier puts for each read", () => {
    const { store } = storeFixture();
    const success = times(10_000, (index) => ops.put(keyAt(index), "", { prevKv: true }));
    const steps = countSteps(store.checkTxnResponseSize(txnRequest({ success })));
    assert.ok(steps < 1.1 * success.length, `${steps} steps`);
  });

  it("counts the earlier puts in a range, and no others", () => {
    const { store } = storeFixture();
    const puts = times(100, (index) => ops.put(keyAt(index), "x".repeat(1000)));
    const check = (end: number) => {
      const request = txnRequest({ success: [...puts, ops.range(keyAt(20), keyAt(end))] });
      finish(store.checkTxnResponseSize(request, { heldBytesMax: 11_000 }));
    };

    check(30);
    assert.throws(() => check(31), /would exceed/);
  });
});
