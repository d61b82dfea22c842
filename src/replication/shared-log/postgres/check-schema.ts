/** Determines what a schema holds and whether the user may use it, without changing anything. */

import { permanent, transient } from "./failures.ts";
import type { Query } from "./primary-connection.ts";
import { describeSchema, format, primaryKeys, schemaStatements } from "./statements.ts";

interface Description {
  /** `role` and `database` are quoted for SQL. */
  readonly role: string;
  readonly database: string;
  readonly has_schema: boolean;
  readonly may_create_schema: boolean;
  readonly may_use: boolean;
  readonly may_create: boolean;
  readonly tables: readonly string[];
  /** The tables on which a privilege is missing. */
  readonly denied: readonly string[];
  /**
   * As `primaryKeys`. It omits unlogged tables, which a crash empties, and keys that are not enforced at
   * once.
   */
  readonly keys: Readonly<Record<string, string>> | null;
  readonly has_log: boolean;
}

export type SchemaState = "missing" | "empty" | "log";

/**
 * Returns the state of a schema that the store can use. Other tables are tolerated only next to an existing
 * log.
 * @param nameError Adds the store's name to an error.
 * @param isInUse Skips the privileges on tables: a member can serve without those that only snapshots need.
 * @throws LogStoreError: transient if a restore may still be loading the schema, and permanent for any other
 * schema.
 */
export async function checkSchema(
  query: Query,
  schema: string,
  nameError: (cause: unknown) => Error,
  isInUse: boolean,
): Promise<SchemaState> {
  const found = (await query<Description>(describeSchema, [schema])).rows[0]!;
  const unusable = (problem: string) => nameError(permanent(problem));

  const accessProblem = findAccessProblem(found, schema, isInUse);
  if (accessProblem !== undefined) throw unusable(accessProblem);
  if (!found.has_schema) return "missing";
  if (!found.has_log) return "empty";

  const { rows } = await query<{ format: number }>(schemaStatements(schema).readFormat);
  const stored = rows[0]?.format;
  if (stored !== undefined && stored !== format) {
    throw unusable(
      `the log has format ${stored}, but this version supports only format ${format}; use the version of etclite that wrote it`,
    );
  }

  // pg_restore creates the keys last, so they also show that all rows have been loaded.
  for (const [table, key] of Object.entries(primaryKeys)) {
    if (found.keys?.[table] === key) continue;
    const problem = `the table ${table} is missing, is unlogged or lacks PRIMARY KEY (${key})`;
    throw nameError(transient(`${problem}; let the restore finish, or correct the table`));
  }
  if (rows.length !== 1 || stored !== format) {
    throw unusable(
      "the schema does not hold a complete log; restore the database, or choose an empty schema",
    );
  }
  return "log";
}

/** Why the user can neither create a log in the schema nor use the one that it holds. */
function findAccessProblem(found: Description, schema: string, isInUse: boolean): string | undefined {
  const needs = (grant: string) =>
    `a privilege is missing; run GRANT ${grant} TO ${found.role} in the database ${found.database}`;

  if (!found.has_schema) {
    if (found.may_create_schema) return undefined;
    return (
      `the schema does not exist; run CREATE SCHEMA "${schema}" AUTHORIZATION ${found.role}, ` +
      `or GRANT CREATE ON DATABASE ${found.database} TO ${found.role}`
    );
  }

  if (!found.has_log) {
    if (found.tables.length > 0) {
      const examples = found.tables.slice(0, 5).join(", ");
      return `the schema has other tables (${examples}); choose an empty schema with ?schema=NAME`;
    }
    if (found.may_use && found.may_create) return undefined;
    return needs(`USAGE, CREATE ON SCHEMA "${schema}"`);
  }

  if (!found.may_use) return needs(`USAGE ON SCHEMA "${schema}"`);

  // A row lock needs UPDATE.
  const isTableDenied = found.denied.some((table) => Object.hasOwn(primaryKeys, table));
  if (isTableDenied && !isInUse)
    return needs(`SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA "${schema}"`);
  return undefined;
}
