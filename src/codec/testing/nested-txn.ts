/** Builds transactions with many operations that the default `--max-txn-ops` allows. */

import type { RequestOp, TxnRequest } from "../gen/plain.ts";
import type { PlainInit } from "../services.ts";

type Op = PlainInit<RequestOp>;

/** Four levels of this width fit into the default of 128. */
const width = 30;

/** Nests `count` operations. Each nested transaction is a further operation. */
export function nestedTxn(count: number, opAt: (index: number) => Op): PlainInit<TxnRequest> {
  let ops = Array.from({ length: count }, (_, index) => opAt(index));
  while (ops.length > width) {
    const inner = ops;
    ops = Array.from({ length: Math.ceil(inner.length / width) }, (_, index) => ({
      request_txn: { success: inner.slice(index * width, (index + 1) * width) },
    }));
  }
  return { success: ops };
}
