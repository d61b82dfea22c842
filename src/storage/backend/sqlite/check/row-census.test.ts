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

function censusOf(sealedRows: number, found: Found): RowCensus {
  const { log = [], index = [], lost = [], isIndexTorn = false, state } = found;
  const census = new RowCensus({ ...compacted, next_seq: 11, ...state }, sealedRows, sealedRows);
  for (const seq of lost) census.addLostSeq(seq);
  for (const row of [...log, last]) census.addLogRow(row);
  const earlierRowOf = (row: Row) => (key: string) =>
    index.find((other) => other.key === key && other !== row);
  for (const row of [...index, last]) census.addIndexRow(row, earlierRowOf(row));
  if (isIndexTorn) census.addCorruptIndexRow();
  for (const seq of census.unconfirmedSeqs)
    census.addUnconfirmedRow([...log, last].find((row) => row.seq === seq)!);
  return census;
}

const verdictOn = (sealedRows: number, found: Found): string =>
  censusOf(sealedRows, found).conclude().verdict;

const [a, b] = [rowOf("a", 1), rowOf("b", 2)];

describe("RowCensus", () => {
  it("lets the count decide about a row that only one side has", () => {
    for (const found of [{ log: [a] }, { index: [a] }]) {
      const verdicts = [1, 2, 3].map((sealedRows) => verdictOn(sealedRows, found));
      assert.deepEqual(verdicts, ["proven", "proven", "doubtful"]);
    }
  });

  it("drops a removed version that no link leads to", () => {
    const [removed, latest] = [rowOf("c", 3), rowOf("c", 7, 5, 3)];
    const census = censusOf(2, { log: [removed, latest], index: [latest] });
    const { verdict, obsolete } = census.conclude();

    assert.deepEqual([verdict, [...obsolete]], ["proven", [3]]);
    assert.equal(census.isUnconfirmed(removed), false);
  });

  it("compares a key's second row in the index with the chain that its first has confirmed", () => {
    const [earlier, later] = [rowOf("c", 3), rowOf("c", 4, 3)];
    const { replacements, obsolete } = censusOf(2, {
      log: [earlier],
      index: [earlier, later],
      lost: [4],
    }).conclude();

    assert.deepEqual(
      replacements.map(({ seq }) => seq),
      [4],
    );
    assert.deepEqual([...obsolete], [3]);
  });

  it("knows the latest seq of a key that a torn index hides", () => {
    const census = censusOf(3, { log: [a], index: [b], lost: [2], isIndexTorn: true });
    census.conclude();
    assert.equal(
      census.certainSeqOf("a", () => undefined),
      1,
    );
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
