import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Random } from "../../test/framework/random.ts";
import { randomSeed } from "../lib/testing/random-seed.ts";
import type { TxnRequest } from "./gen/plain.ts";
import { encode } from "./messages.ts";
import { DecodeError } from "./protowire-read.ts";
import type { PlainInit } from "./services.ts";
import { countTxnOps } from "./txn-ops.ts";

describe("countTxnOps", () => {
  it("counts the compares and the operations of both branches at all depths", () => {
    const seed = randomSeed();
    const random = new Random(seed);
    let count = 0;
    const list = <T>(make: () => T): T[] => {
      const length = random.below(4);
      count += length;
      return Array.from({ length }, make);
    };
    const txn = (depth: number): PlainInit<TxnRequest> => {
      const op = () =>
        depth > 0 && random.chance(0.5)
          ? { request_txn: txn(depth - 1) }
          : { request_put: { key: random.bytes(3), value: random.bytes(random.below(200)) } };
      return { compare: list(() => ({ key: random.bytes(3) })), success: list(op), failure: list(op) };
    };

    for (let trial = 0; trial < 200; trial++) {
      count = 0;
      const message = encode("TxnRequest", txn(4));
      assert.equal(countTxnOps(message), count, `seed ${seed}`);
    }
  });

  it("counts all parts of a nested transaction that the decoder merges", () => {
    const part = [0x22, 2, 0x12, 0];
    assert.equal(countTxnOps(Uint8Array.of(0x12, 8, ...part, ...part)), 3);
  });

  it("rejects a truncated request", () => {
    assert.throws(() => countTxnOps(Uint8Array.of(0x12, 4, 0x22, 9)), DecodeError);
  });
});
