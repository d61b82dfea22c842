/** Reads kine's table in revision order, in batches of limited size. DESIGN.md describes the table. */

import { toBinaryKey } from "../../../lib/binary-key.ts";
import { noBytes } from "../../../lib/bytes.ts";
import { maxLeaseTtlSeconds } from "../../../state/lease/lessor.ts";

/** A read-only transaction on kine's database. All queries see the same rows. */
export interface KineDatabase {
  /** The path or address, without a password. */
  readonly location: string;
  /**
   * SQL expressions for the bytes of the `name` and `value` columns, and for the length of `value` in bytes.
   */
  readonly columns: { readonly key: string; readonly value: string; readonly valueBytes: string };
  /**
   * Integers may be returned as numbers or as decimal strings.
   * @throws Error with a message for the operator.
   */
  query(sql: string): Promise<readonly Readonly<Record<string, unknown>>[]>;
}

/** Runs `use` in a new transaction. Rejects if the database cannot be read or has no kine table. */
export type KineSource = <T>(use: (database: KineDatabase) => Promise<T>) => Promise<T>;

export interface KineRow {
  readonly id: number;
  readonly key: Uint8Array;
  /** `key` as a binary string. */
  readonly name: string;
  readonly isDeleted: boolean;
  /** The ID of the row that created the key; `id` if this row did. */
  readonly createRevision: number;
  /** 0 if the key does not expire. */
  readonly ttlSeconds: number;
  readonly valueBytes: number;
  /** Empty in the rows of `rowSizes`, except for `apiServerCompactName`. */
  readonly value: Uint8Array;
}

export interface KineSummary {
  readonly revision: number;
  /** 0 if kine has never compacted. */
  readonly compactRevision: number;
  readonly rows: number;
  /** The distinct TTLs of the keys that exist at `revision`, in ascending order. */
  readonly ttlsSeconds: readonly number[];
}

/** kine's own row, which records the compact revision. The API server uses a key of the same name. */
export const compactName = "compact_rev_key";
/** The name under which kine stores the API server's key. */
export const apiServerCompactName = "compact_rev_key_apiserver";
/** A key that kine creates when it starts. */
const healthName = "/registry/health";

const batchRows = 1000;
/** A batch exceeds this only by its last value. */
const batchBytes = 4 * 1024 * 1024;

/** Returns the highest row ID, or 0 if the table is empty. */
export async function latestId(database: KineDatabase): Promise<number> {
  const [row] = await database.query("SELECT max(id) AS id FROM kine");
  return Number(row?.["id"] ?? 0);
}

/** @throws Error if the table is empty. */
export async function readSummary(database: KineDatabase): Promise<KineSummary> {
  const revision = await latestId(database);
  if (revision === 0) throw new Error(`${database.location}: the kine table is empty`);
  const [totals] = await database.query(
    `SELECT (SELECT count(*) FROM kine) AS total,
       (SELECT max(prev_revision) FROM kine WHERE name = '${compactName}') AS compacted`,
  );
  const leases = await database.query(
    `SELECT DISTINCT lease FROM kine AS latest WHERE lease > 0 AND deleted = 0
       AND NOT EXISTS (SELECT 1 FROM kine WHERE name = latest.name AND id > latest.id) ORDER BY lease`,
  );
  const compactRevision = Number(totals?.["compacted"] ?? 0);
  return {
    // Earlier versions of kine remove a tombstone at the compact revision, even if it is the latest row.
    revision: Math.max(revision, compactRevision),
    compactRevision,
    rows: Number(totals?.["total"]),
    ttlsSeconds: leases.map(({ lease }) => Number(lease)),
  };
}

/**
 * Yields all rows with the lengths of their values, which neither database has to load for that.
 * @throws Error if a row is invalid.
 */
export async function* rowSizes(database: KineDatabase): AsyncGenerator<KineRow[]> {
  const { key, value, valueBytes } = database.columns;
  for (let after = 0; ;) {
    const found = await database.query(
      `SELECT id, ${key} AS key, created, deleted, create_revision, lease, ${valueBytes} AS value_bytes,
         CASE WHEN name = '${apiServerCompactName}' THEN ${value} END AS value
       FROM kine WHERE id > ${after} ORDER BY id LIMIT ${batchRows}`,
    );
    if (found.length === 0) return;
    const rows = found.map((columns) => parseRow(columns, database.location));
    after = rows.at(-1)!.id;
    yield rows;
  }
}

/**
 * Yields all rows with their values.
 * @throws Error if a row is invalid.
 */
export async function* rowsWithValues(database: KineDatabase): AsyncGenerator<KineRow[]> {
  for await (const rows of rowSizes(database)) {
    for (let start = 0, end = 0; start < rows.length; start = end) {
      for (let bytes = 0; end < rows.length && bytes < batchBytes; end++) bytes += rows[end]!.valueBytes;
      const batch = rows.slice(start, end);
      const values = await database.query(
        `SELECT ${database.columns.value} AS value FROM kine
         WHERE id BETWEEN ${batch[0]!.id} AND ${batch.at(-1)!.id} ORDER BY id`,
      );
      yield batch.map((row, i) => ({ ...row, value: bytesOf(values[i]!["value"]) }));
    }
  }
}

/** kine stores an empty value as NULL. */
function bytesOf(column: unknown): Uint8Array {
  return column instanceof Uint8Array ? column : noBytes;
}

function parseRow(columns: Readonly<Record<string, unknown>>, location: string): KineRow {
  const invalid = (problem: string) =>
    new Error(`${location}: row ${columns["id"]} of the kine table has ${problem}`);
  const integer = (column: string, max = Number.MAX_SAFE_INTEGER): number => {
    const found = Number(columns[column] ?? 0);
    if (Number.isInteger(found) && found >= 0 && found <= max) return found;
    throw invalid(`${column} ${columns[column]}, expected an integer from 0 to ${max}`);
  };
  const id = integer("id");
  const key = bytesOf(columns["key"]);
  if (key.length === 0) throw invalid("no name");
  const name = toBinaryKey(key);
  if (id === 1 && name !== compactName && name !== healthName) {
    throw invalid(`a key, but etcd has no keys at revision 1; expected ${compactName} or ${healthName}`);
  }
  return {
    id,
    key,
    name,
    isDeleted: integer("deleted", 1) === 1,
    createRevision: integer("created", 1) === 1 ? id : integer("create_revision", id) || id,
    ttlSeconds: integer("lease", maxLeaseTtlSeconds),
    valueBytes: integer("value_bytes"),
    value: bytesOf(columns["value"]),
  };
}
