/** The part of `checkStore` that checks `stem` and `tail`, and that the long keys have their rows there. */
import { binarySearch } from "../../../../lib/binary-search.ts";
import { noBytes, sameBytes } from "../../../../lib/bytes.ts";
import type { SqliteDatabase, SqliteStatement } from "../../../../runtime/sqlite/sqlite.ts";
import { keyPartChecksum } from "../format/checksums.ts";
import { unlessUnreadable } from "../format/failures.ts";
import { hasLongKey, KeyCodec, stemsOf } from "../format/long-keys.ts";
import type { Row } from "../format/record.ts";
import type { KeyTableName } from "../format/schema.ts";
import { keyName } from "../format/verify-row.ts";
import { FactSums } from "./fact-sums.ts";
import type { Findings } from "./findings.ts";
import type { Columns } from "./pages/columns.ts";

const partTables = ["stem", "tail"] as const;

/**
 * A stem that no key continues is not a problem: compaction leaves one behind when it removes a corrupt row.
 * Sums therefore cannot compare the stems with the keys, and each stem is looked up.
 */
export class LongKeyCheck {
  readonly #findings: Findings;
  readonly #codec: KeyCodec;
  readonly #findStem: SqliteStatement;
  /** Compares the numbers of the tails with those that the stems refer to. */
  readonly #sums = new FactSums();
  #hasProblem = false;
  /** Adjacent keys often share their stems. This one and all shorter ones exist. */
  #lastFound = noBytes;

  constructor(db: SqliteDatabase, file: string, findings: Findings) {
    this.#findings = findings;
    this.#codec = new KeyCodec(db, file);
    this.#findStem = db.prepare("SELECT 1 FROM stem WHERE key = +?");
    this.#sums.selectKey(noBytes, 0, 0);
  }

  visitStem(columns: Columns): void {
    this.#visit("stem", columns.blob(0), columns.integer(1), columns.integer(2));
  }

  visitTail(columns: Columns): void {
    this.#visit("tail", columns.blob(2), columns.rowid, columns.integer(1));
  }

  /** Call once, after all stems and tails and before the keys. */
  compareParts(): void {
    if (this.#hasProblem || this.#sums.isBalanced) return;

    this.#hasProblem = true;
    this.#findings.mismatch("stem: the rows do not match those of tail", partTables);
  }

  checkKey(table: KeyTableName, row: Row): void {
    if (!hasLongKey(row)) return;

    // Only after a problem are the tails read again, to find the keys that it affects.
    const key = row.storedKey();
    const isComplete = this.#hasProblem ? this.#canDecode(key) : this.#hasStems(key);
    if (isComplete) return;

    this.#findings.mismatch(`${table} ${keyName(key)}: a part of the key is missing or corrupt`, partTables);
  }

  #visit(table: "stem" | "tail", part: Uint8Array | undefined, seq: number, checksum: number): void {
    if (part === undefined || keyPartChecksum(part, seq) !== checksum) {
      this.#hasProblem = true;
      this.#findings.corruptRow(table, `row ${seq}`);
      return;
    }

    this.#sums.start(0);
    this.#sums.mix(seq);
    this.#sums.add(table === "tail" ? 1 : -1);
  }

  #canDecode(key: Uint8Array): boolean {
    return unlessUnreadable(() => this.#codec.decode(key)) !== undefined;
  }

  #hasStems(key: Uint8Array): boolean {
    const stems = [...stemsOf(key)];
    const isNew = (stem: Uint8Array) => !sameBytes(stem, this.#lastFound.subarray(0, stem.length));
    for (const stem of stems.slice(binarySearch(stems.length, (at) => isNew(stems[at]!)))) {
      // SQLite's buffered reads also fail on intact pages near a bad sector, which is no contradiction.
      const found = unlessUnreadable(() => this.#findStem.get(stem) ?? null);
      if (found === undefined) this.#findings.skippedRows("stem");
      if (!found) return false;
      this.#lastFound = stem;
    }
    return true;
  }
}
