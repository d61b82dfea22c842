import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { fromBinaryKey } from "../../../../lib/binary-key.ts";
import { noLease, type Revision } from "../../../../lib/ids.ts";
import { decodeRecord, encodeRecord, type Row } from "../format/record.ts";
import { emptyState, type State } from "../format/state.ts";
import { RowCensus } from "./row-census.ts";

/** A live version whose revision equals its seq. `older` has the seqs of its predecessors. */
function rowOf(key: string, seq: number, ...older: number[]): Row {
  const modRevision = seq as Revision;
  const metadata = { modRevision, createRevision: modRevision, sub: 0, version: older.length + 1 };
  const fields = { ...metadata, lease: noLease, valueBytes: 0, seq, chain: older.length, older };
  return decodeRecord(encodeRecord(fromBinaryKey(key), fields).slice())!;
}

/** Compaction has processed the seqs up to 9. Both sides have the row at seq 10, which the count includes. */
const compacted = {
  ...emptyState,
  revision: 10,
  compact_revision: 10,
  compacted_revision: 10,
  compact_seq: 9,
};
const last = rowOf("z", 10);

interface Found {
  readonly log?: Row[];
  readonly index?: Row[];
  readonly lost?: number[];
  readonly isIndexTorn?: boolean;
  readonly state?: Partial<State>;
}

function verdictOn(sealedRows: number, found: Found): string {
  const { log = [], index = [], lost = [], isIndexTorn = false, state } = found;
  const census = new RowCensus({ ...compacted, next_seq: 11, ...state }, sealedRows);
  for (const seq of lost) census.addLostSeq(seq);
  for (const row of [...log, last]) census.addLogRow(row);
  for (const row of [...index, last]) census.addIndexRow(row);
  if (isIndexTorn) census.addCorruptIndexRow();
  return census.conclude().verdict;
}

const [a, b] = [rowOf("a", 1), rowOf("b", 2)];

describe("RowCensus", () => {
  it("lets the count decide about a row that only one side has", () => {
    for (const found of [{ log: [a] }, { index: [a] }]) {
      const verdicts = [1, 2, 3].map((sealedRows) => verdictOn(sealedRows, found));
      assert.deepEqual(verdicts, ["proven", "proven", "doubtful"]);
    }
  });

  it("does not decide during a compaction", () => {
    const state = { compacted_revision: 0, compact_seq: 0 };
    assert.equal(verdictOn(2, { log: [a], index: [a], state }), "proven");
    assert.equal(verdictOn(2, { log: [a], state }), "doubtful");
    assert.equal(verdictOn(1, { index: [a], state }), "doubtful");
  });

  it("does not let a stale side deny a row", () => {
    const [earlier, later] = [rowOf("c", 3), rowOf("c", 4, 3)];
    assert.equal(verdictOn(2, { log: [earlier, later], index: [a, later] }), "doubtful");
    assert.equal(verdictOn(2, { log: [a, later], index: [earlier, later] }), "doubtful");
  });

  it("relies on `log` beside a torn index only if nothing suggests that it is stale", () => {
    const [earlier, later] = [rowOf("c", 3), rowOf("c", 4, 3)];
    assert.equal(verdictOn(3, { log: [a, later], isIndexTorn: true }), "proven");
    assert.equal(verdictOn(3, { log: [a, earlier, later], isIndexTorn: true }), "doubtful");
    assert.equal(verdictOn(2, { log: [a], index: [b], isIndexTorn: true }), "doubtful");
  });

  it("does not count a row that `log` denies in the place of an unreadable one", () => {
    assert.equal(verdictOn(2, { index: [b], lost: [2] }), "proven");
    assert.equal(verdictOn(2, { index: [a], lost: [2] }), "doubtful");
  });
});
