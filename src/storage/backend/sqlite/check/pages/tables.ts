/** The tables of a store, read from its pages. This replaces SQLite's `integrity_check`. */
import type { SqliteDatabase } from "../../../../../runtime/sqlite/sqlite.ts";
import type { DatabasePages } from "./database-pages.ts";
import { PageUsage } from "./page-usage.ts";
import { type RowVisitor, TableReader, type TableShape, type TreeFindings } from "./table-reader.ts";

/** The number of columns of each table, and of those that form a primary key other than the rowid. */
const layouts = {
  sqlite_schema: { columns: 5, keyColumns: 0 },
  log: { columns: 2, keyColumns: 0 },
  cur: { columns: 2, keyColumns: 1 },
  tombstone: { columns: 2, keyColumns: 1 },
  leased: { columns: 3, keyColumns: 2 },
  milestone: { columns: 3, keyColumns: 2 },
  stem: { columns: 3, keyColumns: 1 },
  tail: { columns: 3, keyColumns: 0 },
  meta: { columns: 4, keyColumns: 2 },
  state: { columns: 9, keyColumns: 0 },
} as const;

export type TableName = keyof typeof layouts;

const ignoreFindings: TreeFindings = {
  corruptPage() {},
  misusedPage() {},
  skippedRows() {},
  keysOutOfOrder() {},
};

/** Errors of `DatabasePages` propagate from every method. */
export class Tables {
  readonly #pages: DatabasePages;
  readonly #findings: TreeFindings;
  readonly #usage: PageUsage;
  readonly #rootPages = new Map<string, number>([["sqlite_schema", 1]]);
  readonly #unverified = new Set(Object.keys(layouts) as TableName[]);

  /** The schema of `db` must have been verified. */
  constructor(db: SqliteDatabase, pages: DatabasePages, findings: TreeFindings) {
    this.#pages = pages;
    this.#findings = findings;
    this.#usage = new PageUsage(pages, findings);

    const select = db.prepare<{ name: string; rootpage: number }>("SELECT name, rootpage FROM sqlite_schema");
    for (const { name, rootpage } of select.all()) this.#rootPages.set(name, rootpage);
  }

  /** Visits the rows of a table, and reports the problems of its pages. Call at most once for each table. */
  verify(name: TableName, visitor: RowVisitor): void {
    this.#unverified.delete(name);
    new TableReader(this.#pages, this.#usage, this.#shapeOf(name), visitor, this.#findings).read();
  }

  /** Visits the same rows as `verify`, but reports nothing. */
  scan(name: TableName, visitor: RowVisitor): void {
    const usage = new PageUsage(this.#pages, ignoreFindings);
    new TableReader(this.#pages, usage, this.#shapeOf(name), visitor, ignoreFindings).read();
  }

  /** Verifies the pages of the remaining tables and the free list, and that no page is left. Call once. */
  finish(): void {
    for (const name of this.#unverified) this.verify(name, { visit() {} });
    this.#usage.finish();
  }

  #shapeOf(name: TableName): TableShape {
    return { name, rootPage: this.#rootPages.get(name)!, ...layouts[name] };
  }
}
