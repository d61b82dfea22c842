/** The part of `checkStore` that checks the tables which refer to `log`, once all of that has been read. */
import { noBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { leasedChecksum } from "../format/checksums.ts";
import { unlessUnreadable } from "../format/failures.ts";
import type { KeyFilter } from "../format/key-filter.ts";
import { leaseBytes } from "../format/key-metadata.ts";
import { decodeJoinedRecord, type Row } from "../format/record.ts";
import { isMilestone, type KeyColumns, type KeyTableName, tableOf } from "../format/schema.ts";
import { intactKeyRow, intactMilestone, keyName } from "../format/verify-row.ts";
import type { CheckContext, LogCheck } from "./check-log.ts";
import type { Sign } from "./fact-sums.ts";
import type { Columns } from "./pages/columns.ts";

/** Decodes a row of `cur` or `tombstone`. Undefined if it fails its checksum. */
export const keyRowOf = (columns: Columns): Row | undefined =>
  decodeJoinedRecord(columns.joinedBlobs(0) ?? null, columns.sizeOf(0));

/** Decodes a row of `milestone`. Undefined if it fails its checksum. */
export function milestoneOf(columns: Columns): Row | undefined {
  const key = columns.blob(0);
  const record = columns.blob(2);
  return key && record && intactMilestone({ key, seq: columns.integer(1), record });
}

/** Decodes a row of `leased`. Undefined if it fails its checksum. */
export function leasedRowOf(columns: Columns): { lease: Uint8Array; key: Uint8Array } | undefined {
  const lease = columns.blob(0);
  const key = columns.blob(1);
  const isIntact = lease && key && leasedChecksum(lease, key) === columns.integer(2);
  return isIntact ? { lease, key } : undefined;
}

/** A view of the stored key of a row. */
export const storedKeyOf = (row: Row): Uint8Array => row.bytes.subarray(row.keyAt, row.keyEnd);

const nameOfColumn = (columns: Columns, column: number): string => keyName(columns.blob(column) ?? noBytes);

const describe = (table: KeyTableName, row: Row, problem: string): string =>
  `${table} ${keyName(row.storedKey())}: ${problem}`;

export class KeyCheck {
  /** The rows of `cur`. Deleted keys do not count. */
  keys = 0;

  readonly #context: CheckContext;
  readonly #log: LogCheck;
  readonly #deletedKeys: KeyFilter | undefined;
  readonly #findTombstone: SqliteStatement<KeyColumns>;
  /** The rows of `log` that a lineage lists. */
  #listedVersions = 0;
  #milestoneRows = 0;
  #leasedRows = 0;
  /** Keys attached to a lease. */
  #leasedKeys = 0;

  /** `deletedKeys` has the stored keys in `tombstone`, and is undefined if there are none. */
  constructor(db: SqliteDatabase, context: CheckContext, log: LogCheck, deletedKeys: KeyFilter | undefined) {
    this.#context = context;
    this.#log = log;
    this.#deletedKeys = deletedKeys;
    this.#findTombstone = db.prepare("SELECT * FROM tombstone WHERE key = +?");
  }

  /** Returns the row if it is intact. */
  visitKey(table: KeyTableName, columns: Columns): Row | undefined {
    const { findings, facts } = this.#context;
    if (table === "cur") this.keys++;

    const row = keyRowOf(columns);
    if (row === undefined) {
      findings.corruptRow(table, nameOfColumn(columns, 0));
      return undefined;
    }

    if (tableOf(row.version) !== table) findings.contradict(describe(table, row, "in the wrong table"));
    if (table === "cur" && this.#isDeleted(row))
      findings.contradict(describe("tombstone", row, "the key is also live"));

    facts.selectKeyOf(row);
    if (this.#log.seqs.has(row.seq)) {
      facts.latest(-1, row);
    } else {
      findings.lostValues.addMissing(row);
      this.#log.reportMissing(
        row.seq,
        describe(table, row, `points to log row ${row.seq}, which is missing`),
      );
    }

    if (row.leaseEnd > row.leaseAt) {
      this.#leasedKeys++;
      facts.lease(1, leaseBytes(row.lease));
    }

    if (isMilestone(row.chain)) {
      facts.milestone(-1, row.seq, row.chain);
      this.#repeatLineage(-1, row);
    } else {
      this.#checkLineage(row);
    }
    return row;
  }

  visitMilestone(columns: Columns): void {
    const { findings, facts, latestSeqs } = this.#context;
    this.#milestoneRows++;
    const row = milestoneOf(columns);
    if (row === undefined) {
      findings.corruptRow("milestone", nameOfColumn(columns, 0));
      return;
    }

    facts.selectKeyOf(row);
    facts.milestone(1, row.seq, row.chain);
    this.#checkLineage(row);
    if (latestSeqs.has(row.seq)) this.#repeatLineage(1, row);
  }

  visitLeased(columns: Columns): void {
    const { findings, facts } = this.#context;
    this.#leasedRows++;
    const row = leasedRowOf(columns);
    if (row === undefined) {
      findings.corruptRow("leased", nameOfColumn(columns, 1));
      return;
    }

    facts.selectKey(row.key);
    facts.lease(-1, row.lease);
  }

  /** Compares the numbers of rows. Call once, after all of them. */
  finish(): void {
    const { findings } = this.#context;
    const { milestones, rows } = this.#log;
    if (this.#milestoneRows !== milestones)
      findings.mismatch(`milestone: ${this.#milestoneRows} rows, ${milestones} expected`, [
        "log",
        "milestone",
      ]);
    if (this.#leasedRows !== this.#leasedKeys)
      findings.mismatch(`leased: ${this.#leasedRows} rows, ${this.#leasedKeys} expected`, ["cur", "leased"]);

    const extra = rows - this.#listedVersions;
    if (extra === 0) return;

    const problem = `log: ${Math.abs(extra)} rows ${extra > 0 ? "belong to no key" : "are linked twice"}`;
    findings.mismatch(problem, ["log", "cur", "tombstone", "milestone"]);
  }

  #isDeleted(row: Row): boolean {
    if (!this.#deletedKeys?.mayHave(storedKeyOf(row))) return false;

    const found = unlessUnreadable(() => this.#findTombstone.get(row.storedKey()));
    return found ? intactKeyRow(found, "tombstone") !== undefined : false;
  }

  /** Subtracts the versions in the row's lineage, as far as compaction has left them. */
  #checkLineage(row: Row): void {
    let { seq, chain } = row;
    for (const link of row.older) {
      this.#listVersion(row, seq, chain, link);
      seq = link;
      chain--;
    }

    // A lineage ends with the key's first version, or with a milestone, whose own lineage continues it.
    if (chain === 0) this.#listVersion(row, seq, 0, 0);
    else if (this.#log.seqs.has(seq)) this.#context.facts.milestone(-1, seq, chain);
  }

  #listVersion(lineage: Row, seq: number, chain: number, link: number): void {
    const { findings, facts, state } = this.#context;
    const { seqs, keptPredecessors } = this.#log;
    if (!seqs.has(seq)) return;

    this.#listedVersions++;
    facts.version(-1, seq, chain, link);
    findings.nameLogRow(seq, lineage);
    if (link === 0) return;

    const hasPredecessor = seqs.has(link);
    if (hasPredecessor && seq <= state.compact_seq)
      findings.mismatch(`log row ${link}: a superseded version that compaction should have removed`, ["log"]);
    if (!hasPredecessor && keptPredecessors.has(link))
      this.#log.reportMissing(link, `log row ${seq}: its previous version, row ${link}, is missing`);
  }

  /** A rebuilt row lists no versions that compaction has removed, so only existing ones are compared. */
  #repeatLineage(sign: Sign, row: Row): void {
    let { seq, chain } = row;
    for (const link of row.older) {
      if (this.#log.seqs.has(seq)) this.#context.facts.repeatedVersion(sign, seq, chain, link);
      seq = link;
      chain--;
    }
  }
}
