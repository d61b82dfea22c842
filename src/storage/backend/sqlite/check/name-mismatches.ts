/** Looks up the rows of the keys whose sums do not match, to name the rows that contradict each other. */
import { sameBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { leaseBytes } from "../format/key-metadata.ts";
import type { Row } from "../format/record.ts";
import { headTableNames, isMilestone, type KeyColumns, type LogColumns } from "../format/schema.ts";
import { intactKeyRow, intactLogRow, keyName } from "../format/verify-row.ts";
import { keyRowOf, leasedRowOf, milestoneOf } from "./check-keys.ts";
import type { CheckContext } from "./check-log.ts";
import type { LookUps } from "./check-reads.ts";
import type { Columns } from "./pages/columns.ts";
import type { Tables } from "./pages/tables.ts";

const sharedFields = ["modRevision", "sub", "createRevision", "version", "lease", "valueBytes"] as const;

/**
 * Rows that are missing from `log` or corrupt have been reported already, and are skipped. A lookup that
 * fails shows nothing: SQLite's buffered reads also fail on intact pages near a bad sector.
 */
export class MismatchNamer {
  readonly #context: CheckContext;
  readonly #lookUps: LookUps;
  readonly #log: SqliteStatement<LogColumns>;
  readonly #cur: SqliteStatement<KeyColumns>;
  readonly #milestone: SqliteStatement;

  constructor(db: SqliteDatabase, context: CheckContext, lookUps: LookUps) {
    this.#context = context;
    this.#lookUps = lookUps;
    this.#log = db.prepare("SELECT * FROM log WHERE seq = +?");
    this.#cur = db.prepare("SELECT * FROM cur WHERE key = +?");
    this.#milestone = db.prepare("SELECT 1 FROM milestone WHERE key = +? AND seq = +?");
  }

  /** Reads every table but `log` again. */
  run(tables: Tables): void {
    for (const table of headTableNames) {
      tables.scan(table, { visit: (columns) => this.#compareWithLog(table, keyRowOf(columns)) });
    }
    tables.scan("milestone", { visit: (columns) => this.#compareWithLog("milestone", milestoneOf(columns)) });
    tables.scan("leased", { visit: (columns) => this.#compareWithCur(columns) });
  }

  #compareWithLog(table: string, row: Row | undefined): void {
    if (row === undefined) return;
    const { facts } = this.#context;
    facts.selectKeyOf(row);
    if (facts.isKeyBalanced) return;

    for (const [index, seq] of [row.seq, ...row.older].entries()) {
      if (!this.#lookUps.mayReadSeq(seq)) continue;

      const columns = this.#lookUps.run(() => this.#log.get(seq));
      const version = columns ? intactLogRow(columns) : undefined;
      if (version !== undefined) this.#compareVersion(table, row, index, version);
    }
  }

  /** `version` is the row of `log` at this index of the lineage of `row`, where 0 is its own version. */
  #compareVersion(table: string, row: Row, index: number, version: Row): void {
    const { findings } = this.#context;
    const { seq } = version;
    const name = `${table} ${keyName(row.storedKey())}`;

    const isLatest = index === 0 && table !== "milestone";
    const isSameVersion = version.key === row.key && version.chain === row.chain - index;
    const hasSameFields = !isLatest || sharedFields.every((field) => version[field] === row[field]);
    const hasSameLink = index === row.older.length || version.link === row.older[index];
    if (!isSameVersion || !hasSameFields) findings.contradict(`${name}: differs from log row ${seq}`);
    else if (!hasSameLink) findings.contradict(`${name}: differs from the link in log row ${seq}`);

    if (!isMilestone(version.chain)) return;
    const milestone = this.#lookUps.run(() => this.#milestone.get(version.storedKey(), seq) ?? null);
    if (milestone === null) findings.mismatch(`log row ${seq}: its milestone is missing`, ["milestone"]);
  }

  #compareWithCur(columns: Columns): void {
    const row = leasedRowOf(columns);
    if (row === undefined) return;
    const { facts, findings } = this.#context;
    facts.selectKey(row.key);
    if (facts.isKeyBalanced || !this.#lookUps.mayReadKey("cur", row.key)) return;

    const found = this.#lookUps.run(() => this.#cur.get(row.key) ?? null);
    if (found === undefined) return;

    const lease = found ? intactKeyRow(found, "cur")?.lease : undefined;
    const isSame = lease !== undefined && sameBytes(leaseBytes(lease), row.lease);
    if (!isSame)
      findings.mismatch(`leased ${keyName(row.key)}: the lease differs from the key's lease`, ["cur"]);
  }
}
