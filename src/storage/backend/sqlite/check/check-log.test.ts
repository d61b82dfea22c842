import assert from "node:assert/strict";
import { it } from "node:test";
import { encodeUtf8 } from "../../../../lib/utf8.ts";
import { tombstoneFields } from "../format/key-metadata.ts";
import { linkTo } from "../format/lineage.ts";
import { encodeRecord } from "../format/record.ts";
import { emptyState } from "../format/state.ts";
import { LogCheck } from "./check-log.ts";
import { Facts } from "./facts.ts";
import { Findings } from "./findings.ts";
import { IntegerSet } from "./integer-set.ts";
import { Columns } from "./pages/columns.ts";

/** A row of `log`: a header with the types NULL and BLOB, followed by the record. */
function logRow(seq: number, revision: number): Columns {
  const record = encodeRecord(encodeUtf8(`${seq}`), tombstoneFields(revision, 0, linkTo(0, seq, 0)));
  const payload = Uint8Array.of(3, 0, 12 + 2 * record.length, ...record);
  const columns = new Columns(2, true);
  assert.ok(columns.decode(payload, 0, payload.length));
  columns.rowid = seq;
  return columns;
}

/** Each leaf has two rows. `leaves` is the order in which they are read. */
function problemsOf(revisions: readonly number[], leaves: readonly number[]): string[] {
  const findings = new Findings();
  const state = { ...emptyState, revision: 99, next_seq: revisions.length + 1 };
  const check = new LogCheck(
    { state, findings, facts: new Facts(), latestSeqs: new IntegerSet() },
    { add() {} },
  );
  for (const leaf of leaves) {
    for (const index of [2 * leaf, 2 * leaf + 1]) check.visit(logRow(index + 1, revisions[index]!));
    check.endLeaf(2 * leaf, 2 * leaf + 2);
  }
  check.finish();
  return findings.problems;
}

for (const order of ["012", "210", "021", "102"]) {
  it(`finds each revision that is out of order, if the leaves are read in the order ${order}`, () => {
    const leaves = [...order].map(Number);
    const revisions = [2, 3, 4, 5, 6, 7];
    assert.deepEqual(problemsOf(revisions, leaves), []);

    for (let index = 1; index < revisions.length; index++) {
      const repeated = revisions[index - 1]!;
      const expected = `log row ${index + 1}: revision ${repeated}.0 after ${repeated}.0`;
      assert.deepEqual(problemsOf(revisions.with(index, repeated), leaves), [expected]);
    }
  });
}
