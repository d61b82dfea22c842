/**
 * Unreadable rows unbalance the sums, and so could hide a stale page. This part of `checkStore` therefore
 * looks up the keys of those sums as a read does. A lookup that fails is harmless, because a read fails too.
 */
import { sameBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { leaseBytes } from "../format/key-metadata.ts";
import { KeyTable } from "../format/key-tables.ts";
import { decodeRecord, type Row } from "../format/record.ts";
import type { KeyTableName, LeasedRow } from "../format/schema.ts";
import { keyName, verifyLeased } from "../format/verify-row.ts";
import { keyRowOf, leasedRowOf } from "./check-keys.ts";
import type { CheckContext } from "./check-log.ts";
import { describeVersion } from "./findings.ts";
import type { Columns } from "./pages/columns.ts";
import type { Tables } from "./pages/tables.ts";

/** The lookups through SQLite. Those that are known to lead to a bad sector are omitted. */
export interface LookUps {
  /** Returns undefined if `read` fails, as `unlessUnreadable` does. */
  run<T>(read: () => T): T | undefined;
  /** Selects the rows of `log` to look up. */
  mayReadSeq(seq: number): boolean;
  mayReadKey(table: KeyTableName, storedKey: Uint8Array): boolean;
}

export class ReadCheck {
  readonly #file: string;
  readonly #context: CheckContext;
  readonly #lookUps: LookUps;
  readonly #cur: KeyTable;
  readonly #tombstone: KeyTable;
  /** The row before a position in `leased`, and the two from it on. */
  readonly #leasedAround: SqliteStatement<LeasedRow>;

  constructor(db: SqliteDatabase, file: string, context: CheckContext, lookUps: LookUps) {
    this.#file = file;
    this.#context = context;
    this.#lookUps = lookUps;
    this.#cur = new KeyTable(db, file, "cur");
    this.#tombstone = new KeyTable(db, file, "tombstone");
    this.#leasedAround = db.prepare(`SELECT * FROM (
        SELECT * FROM leased WHERE (lease, key) < (+?, +?) ORDER BY lease DESC, key DESC LIMIT 1)
      UNION ALL SELECT * FROM (SELECT * FROM leased WHERE (lease, key) >= (+?, +?) ORDER BY lease, key LIMIT 2)`);
  }

  /** Reads `log`, `cur` and `leased` again. */
  run(tables: Tables): void {
    tables.scan("log", { visit: (columns) => this.#checkVersion(columns) });
    tables.scan("cur", { visit: (columns) => this.#checkIsLeased(keyRowOf(columns)) });
    tables.scan("leased", { visit: (columns) => this.#checkHasLease(columns) });
  }

  /** A key's latest version cannot be older than any of its versions. */
  #checkVersion(columns: Columns): void {
    const row = decodeRecord(columns.blob(1) ?? null);
    if (row === undefined) return;

    const { facts } = this.#context;
    facts.selectKeyOf(row);
    if (facts.isKeyBalanced) return;

    const latest = this.#latestOf(row.storedKey());
    if (latest === undefined) return;

    const isOutdated = latest === "absent" || latest.seq < row.seq;
    if (isOutdated) this.#contradict(`log row ${row.seq}: a read does not find it, ${describeVersion(row)}`);
  }

  /** A key that `leased` lacks would outlive its lease. */
  #checkIsLeased(row: Row | undefined): void {
    if (row === undefined || row.leaseEnd === row.leaseAt) return;
    const key = row.storedKey();
    if (this.#isBalanced(key)) return;

    const lease = leaseBytes(row.lease);
    const isListed = this.#lookUps.run(() => {
      const rows = this.#leasedAround.all(lease, key, lease, key);
      for (const found of rows) verifyLeased(found, this.#file);
      return rows.some((found) => sameBytes(found.lease, lease) && sameBytes(found.key, key));
    });
    if (isListed === false) this.#contradict(`cur ${keyName(key)}: its lease does not list it`);
  }

  /** A key that `leased` lists wrongly would be deleted with that lease. */
  #checkHasLease(columns: Columns): void {
    const row = leasedRowOf(columns);
    if (row === undefined || this.#isBalanced(row.key)) return;

    const latest = this.#latestOf(row.key);
    if (latest === undefined) return;

    const hasLease = latest !== "absent" && sameBytes(leaseBytes(latest.lease), row.lease);
    if (!hasLease) this.#contradict(`leased ${keyName(row.key)}: the key does not have that lease`);
  }

  #isBalanced(storedKey: Uint8Array): boolean {
    const { facts } = this.#context;
    facts.selectKey(storedKey);
    return facts.isKeyBalanced;
  }

  /** The lookup of `PointReader`. Undefined if it fails. */
  #latestOf(key: Uint8Array): Row | "absent" | undefined {
    const lookUps = this.#lookUps;
    if (!lookUps.mayReadKey("cur", key)) return undefined;

    return lookUps.run(() => {
      const live = this.#cur.get(key);
      if (live) return live;
      if (!lookUps.mayReadKey("tombstone", key)) return undefined;
      return this.#tombstone.verifyAround(key) ?? this.#cur.verifyAround(key) ?? "absent";
    });
  }

  #contradict(problem: string): void {
    this.#context.findings.contradict(problem);
  }
}
