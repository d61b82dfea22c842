/** The part of `checkStore` that checks the rows of `log`, whose leaves arrive in any order. */
import { precedes } from "../../range-tombstone.ts";
import { decodeRecord, type Row } from "../format/record.ts";
import { isMilestone } from "../format/schema.ts";
import type { State } from "../format/state.ts";
import type { Facts } from "./facts.ts";
import { describeVersion, type Findings } from "./findings.ts";
import { IntegerSet } from "./integer-set.ts";
import type { Columns } from "./pages/columns.ts";
import type { RowVisitor } from "./pages/table-reader.ts";

type Position = Pick<Row, "seq" | "modRevision" | "sub">;

/** Receives every intact row, to verify its value if that is in the value file. */
interface ValueSink {
  add(row: Row, isLatest: boolean): void;
}

/** What the parts of one check share. */
export interface CheckContext {
  readonly state: State;
  readonly findings: Findings;
  readonly facts: Facts;
  /** The seqs that `cur` and `tombstone` point to. */
  readonly latestSeqs: IntegerSet;
}

export class LogCheck implements RowVisitor {
  /** The seqs of all rows, including corrupt ones. */
  readonly seqs = new IntegerSet();
  /** While a compaction is under way: the seqs of predecessors that it must keep. */
  readonly keptPredecessors = new IntegerSet();
  rows = 0;
  /** The rows that need one in `milestone`. */
  milestones = 0;

  readonly #context: CheckContext;
  readonly #values: ValueSink;
  /** The first row that compaction must not have removed. */
  #firstKept: number;
  #lastSeq = 0;
  #lastRevision = 1;
  /** The first and the last intact row of the current leaf. */
  #first: Row | undefined;
  #last: Row | undefined;
  /** By the bound between two leaves of which only one has been read: its row next to that bound. */
  readonly #edges = new Map<number, Position>();
  #isLeafCorrupt = false;
  /** The seqs (lower, upper] of the pages that have unreadable rows. `finish` sorts them. */
  readonly #skipped: { readonly lower: number; readonly upper: number }[] = [];

  constructor(context: CheckContext, values: ValueSink) {
    this.#context = context;
    this.#values = values;
    this.#firstKept = context.state.next_seq;
  }

  visit(columns: Columns): void {
    const { findings, facts, latestSeqs } = this.#context;
    const seq = columns.rowid;
    this.rows++;
    this.seqs.add(seq);
    this.#lastSeq = Math.max(this.#lastSeq, seq);

    const row = decodeRecord(columns.blob(1) ?? null);
    if (row?.seq !== seq) {
      // The seq itself may be corrupt.
      this.#isLeafCorrupt = true;
      findings.corruptLogRow(seq);
      return;
    }

    const isLatest = latestSeqs.has(seq);
    if (row.hasCorruptValue) findings.corruptValue(row);
    if (row.hasCorruptValue && isLatest) findings.lostValues.addCorrupt(row);
    this.#values.add(row, isLatest);
    this.#checkFields(row);
    this.#checkLink(row);
    this.#checkOrder(this.#last, row);
    this.#first ??= row;
    this.#last = row;

    facts.selectKeyOf(row);
    facts.version(1, seq, row.chain, row.link);
    if (isLatest) facts.latest(1, row);
  }

  skip(lower: number, upper: number): void {
    this.#skipped.push({ lower, upper });
  }

  endLeaf(lower: number, upper: number): void {
    if (this.#isLeafCorrupt) this.skip(lower, upper);
    this.#isLeafCorrupt = false;

    const first = this.#first;
    const last = this.#last;
    this.#first = undefined;
    this.#last = undefined;
    if (first === undefined || last === undefined) return;

    this.#checkOrder(this.#exchangeAt(lower, first), first);
    const next = this.#exchangeAt(upper, last);
    if (next !== undefined) this.#checkOrder(last, next);
  }

  /** Checks that no row is missing after the compact revision. Call once, after all rows. */
  finish(): void {
    const { findings, state } = this.#context;
    this.#skipped.sort((a, b) => a.lower - b.lower);

    const end = Math.min(this.#lastSeq, state.next_seq);
    for (let seq = this.#firstKept; seq < end; seq++) {
      if (this.seqs.has(seq)) continue;

      const first = seq;
      while (seq + 1 < end && !this.seqs.has(seq + 1)) seq++;
      this.reportMissing(first, `log: rows ${first} to ${seq} are missing`);
    }

    const mustBeComplete = this.#lastRevision > state.compact_revision;
    if (mustBeComplete && this.#lastSeq + 1 !== state.next_seq)
      findings.mismatch(`log: ends at row ${this.#lastSeq}, but row ${state.next_seq} is next`, ["log"]);
  }

  /** Reports a row that must exist. That is a contradiction unless it may be in an unreadable page. */
  reportMissing(seq: number, problem: string): void {
    const { findings } = this.#context;
    if (this.#mayBeSkipped(seq)) findings.report(problem);
    else findings.contradict(problem);
  }

  #mayBeSkipped(seq: number): boolean {
    const ranges = this.#skipped;
    let low = 0;
    let high = ranges.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (ranges[middle]!.lower < seq) low = middle + 1;
      else high = middle;
    }
    return low > 0 && seq <= ranges[low - 1]!.upper;
  }

  #checkFields(row: Row): void {
    const { state } = this.#context;
    const { seq, modRevision } = row;
    this.#lastRevision = Math.max(this.#lastRevision, modRevision);
    if (modRevision > state.compact_revision) this.#firstKept = Math.min(this.#firstKept, seq);

    if (modRevision > state.revision)
      this.#report(row, `revision ${modRevision} is beyond ${state.revision}`);
    if (seq >= state.next_seq) this.#report(row, `beyond the next row ${state.next_seq}`);
    if (row.createRevision > modRevision) this.#report(row, "created after it was written");
    if (row.version > 0) return;

    const hasLiveFields = row.createRevision !== 0 || row.leaseEnd > row.leaseAt || row.valueBytes > 0;
    if (hasLiveFields) this.#report(row, "a tombstone with fields of a live version");
    if (seq <= state.compact_seq) this.#report(row, "a tombstone that compaction should have removed");
  }

  #checkLink(row: Row): void {
    const { state, latestSeqs } = this.#context;
    const { link } = row;
    if (isMilestone(row.chain)) this.milestones++;

    const isFirstVersion = row.chain === 0;
    const isLinkValid = isFirstVersion === (link === 0) && link < row.seq;
    if (!isLinkValid) this.#report(row, "invalid link to the previous version");
    if (link === 0) return;

    if (latestSeqs.has(link))
      this.#report(row, `its key points to a superseded version, ${describeVersion(row)}`);

    // The seal only counts the removed rows. During a compaction, a stale page can keep that count: it lacks
    // a row that has moved into it, and has one instead that may or may not have been removed yet.
    const isCompacting = state.compacted_revision < state.compact_revision;
    const mayFollowTombstone = row.version === 1;
    const keepsPredecessor = row.modRevision > state.compact_revision && !mayFollowTombstone;
    if (isCompacting && keepsPredecessor) this.keptPredecessors.add(link);
  }

  #checkOrder(before: Position | undefined, row: Position): void {
    if (before === undefined || precedes(before, row)) return;
    this.#report(row, `revision ${row.modRevision}.${row.sub} after ${before.modRevision}.${before.sub}`);
  }

  /** Returns the row on the other side of `bound`. If that is yet to be read, keeps `row` for it. */
  #exchangeAt(bound: number, { seq, modRevision, sub }: Row): Position | undefined {
    const other = this.#edges.get(bound);
    if (other === undefined) this.#edges.set(bound, { seq, modRevision, sub });
    else this.#edges.delete(bound);
    return other;
  }

  #report({ seq }: Position, problem: string): void {
    this.#context.findings.contradict(`log row ${seq}: ${problem}`);
  }
}
