import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { noBytes } from "../lib/bytes.ts";
import { finish } from "../lib/steps.ts";
import { encodedRange } from "./testing/plain.ts";
import { forSeeds } from "./testing/random-message.ts";
import { TxnDraft } from "./txn-draft.ts";
import {
  encodeTxnResponse,
  encodeTxnResponseChunks,
  hasOmittedRows,
  txnResponseSize,
} from "./txn-response.ts";

const header = { prefix: noBytes, revision: 9, raftTerm: 2 };

function randomRows(random, countMax) {
  return Array.from({ length: random.below(countMax + 1) }, (_, at) => ({
    key: Uint8Array.of(at, random.below(256)),
    createRevision: 1,
    modRevision: 1 + random.below(8),
    version: 1,
    value: new Uint8Array(random.chance(0.002) ? 300_000 : random.below(100)).fill(at),
    lease: 0n,
  }));
}

function randomOp(random, depth) {
  if (depth > 0 && random.chance(0.02)) return { kind: "txn", txn: randomTxn(random, depth - 1, 0) };

  const revision = 1 + random.below(9);
  const kvs = randomRows(random, 2);
  return random.pick([
    { kind: "range", range: encodedRange({ kvs, more: false, count: kvs.length }), revision },
    { kind: "put", put: { prevKv: kvs[0] }, revision },
    { kind: "deleteRange", deleteRange: { deleted: kvs.length, prevKvs: kvs }, revision },
  ]);
}

function randomTxn(random, depth, revision) {
  const length = depth === 2 ? 520 + random.below(600) : random.below(random.pick([2, 20, 20, 100, 800]));
  const responses = Array.from({ length }, () => randomOp(random, depth));
  return { succeeded: random.chance(0.5), responses, revision };
}

/** Passes a response through drafts, as apply does. */
function drafted({ succeeded, responses, revision }) {
  const draft = new TxnDraft();
  for (const op of responses) {
    if (draft.isFull) finish(draft.encode());
    draft.add(op.kind === "txn" ? { ...op, txn: drafted(op.txn) } : op);
  }
  return draft.toResponse(succeeded, revision);
}

/** What the metrics and the audit log read. */
const outcomeOf = ({ succeeded, responses }) => ({
  succeeded,
  ops: responses.map((op) => (op.kind === "txn" ? outcomeOf(op.txn) : [op.kind, op.deleteRange?.deleted])),
});

const rowsOf = (op) =>
  op.kind === "txn"
    ? op.txn.responses.flatMap(rowsOf)
    : (op.range?.batches ?? op.deleteRange?.prevKvs ?? [op.put.prevKv].filter(Boolean));

describe("a transaction's draft", () => {
  it("gives the same message and outcome as the whole response", () => {
    forSeeds(3, (random) => {
      const whole = randomTxn(random, 2, 9);
      const response = drafted(whole);
      assert.notEqual(response.encoded, undefined);

      const expected = encodeTxnResponse(header, whole);
      assert.ok(Buffer.concat(finish(encodeTxnResponseChunks(header, response))).equals(expected));
      assert.ok(Buffer.from(encodeTxnResponse(header, response)).equals(expected));
      assert.equal(txnResponseSize(header, response), expected.length);
      assert.deepEqual(outcomeOf(response), outcomeOf(whole));
    });
  });

  const row = { key: noBytes, createRevision: 1, modRevision: 1, version: 1, value: noBytes, lease: 0n };
  const put = { kind: "put", put: { prevKv: row }, revision: 2 };
  const nested = (responses) => ({ kind: "txn", txn: { succeeded: true, responses, revision: 0 } });

  it("keeps few rows as objects, however the operations are nested", () => {
    const tree = (depth, width) => (depth === 0 ? put : nested(Array(width).fill(tree(depth - 1, width))));
    for (const { txn } of [tree(1, 8_192), tree(2, 90), tree(13, 2)]) {
      const heldCount = drafted(txn).responses.flatMap(rowsOf).length;
      assert.ok(heldCount <= 1_024, `${heldCount} rows are held`);
    }
  });

  it("still reports omitted rows once it has encoded their deletion", () => {
    const omittedPrevKvs = { key: noBytes, rangeEnd: noBytes, length: 1_000 };
    const deletion = { kind: "deleteRange", deleteRange: { deleted: 5, prevKvs: [], omittedPrevKvs } };
    const puts = Array(1_000).fill(put);
    const response = drafted(nested([nested([{ ...deletion, revision: 2 }]), ...puts]).txn);

    assert.equal(hasOmittedRows(response), true);
    assert.ok(finish(encodeTxnResponseChunks(header, response)).includes(omittedPrevKvs));
    assert.equal(hasOmittedRows(drafted(nested(puts).txn)), false);
  });
});
