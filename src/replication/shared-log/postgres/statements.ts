/**
 * All SQL of the store. DESIGN.md explains the locks. Schema names need no escaping: see
 * `PostgresUrl.schema`.
 */

/** The version of the tables' layout. */
export const format = 2;
/** Each table, and the columns of its primary key in alphabetical order. */
export const primaryKeys = {
  cluster: "id",
  log: "first_index",
  part: "last_index, n, upload",
  snapshot: "last_index",
};

/** Limits the time of a read of small records. */
const readRecordsMax = (bytesMax: number): number => Math.min(Math.max(2_000, bytesMax / 128), 16_000);
const readPartsMax = 4;
const trimRecordsMax = 5_000;
const trimBytesMax = 16 * 1024 * 1024;
const trimPartsMax = 16;
/** A row's header, fixed columns and index entry. */
const rowOverheadBytes = 80;

/**
 * Pgpool-II sends a statement that starts like this to the primary. The rest identifies it to `findStuck`.
 */
export const commentFor = (schema: string): string => `/*NO LOAD BALANCE*/ /*etclite:${schema}*/`;

export const describeServer =
  "SELECT pg_is_in_recovery() AS is_standby, current_setting('transaction_read_only')::boolean AS is_read_only";

/** $1: the comment, $2: milliseconds. A long transaction that keeps sending statements is not stuck. */
export const findStuck = `
  SELECT pid FROM pg_stat_activity
  WHERE starts_with(query, $1) AND datname = current_database() AND pg_has_role(usesysid, 'USAGE')
    AND pid <> pg_backend_pid() AND xact_start IS NOT NULL
    AND query_start < clock_timestamp() - $2::float8 * interval '1 millisecond'`;

/** Unless the argument is a constant, Pgpool-II takes the end of the backend for a failure of the server. */
export const terminate = (pid: number): string => `SELECT pg_terminate_backend(${pid})`;

/** $1: schema. Needs no privileges. Returns one row. */
export const describeSchema = `
  SELECT quote_ident(current_user) AS role, quote_ident(current_database()) AS database, n.oid IS NOT NULL AS has_schema,
    has_database_privilege(current_database(), 'CREATE') AS may_create_schema,
    has_schema_privilege(n.oid, 'USAGE') AS may_use, has_schema_privilege(n.oid, 'CREATE') AS may_create,
    ARRAY(SELECT relname::text FROM pg_class WHERE relnamespace = n.oid AND relkind IN ('r', 'p', 'v', 'm', 'f')
      ORDER BY 1) AS tables,
    ARRAY(SELECT relname::text FROM pg_class c, unnest('{SELECT,INSERT,UPDATE,DELETE}'::text[]) privilege
      WHERE relnamespace = n.oid AND CASE WHEN relkind = 'r' THEN NOT has_table_privilege(c.oid, privilege) END) AS denied,
    (SELECT json_object_agg(relname, (SELECT string_agg(attname, ', ' ORDER BY attname) FROM pg_attribute
        WHERE attrelid = c.oid AND attnum = ANY (indkey)))
      FROM pg_class c JOIN pg_index ON indrelid = c.oid
      WHERE relnamespace = n.oid AND relpersistence = 'p' AND indisprimary AND indisvalid AND indimmediate) AS keys,
    (SELECT count(*) = 2 FROM pg_class c JOIN pg_attribute ON attrelid = c.oid
      WHERE relnamespace = n.oid AND relname = 'cluster' AND attname IN ('id', 'format')) AS has_log
  FROM (SELECT) one LEFT JOIN pg_namespace n ON nspname = $1`;

/**
 * Overrides the defaults of the server and the role until the commit, which must be durable and must deliver
 * warnings.
 */
const durably =
  "set_config('synchronous_commit', 'on', true) a, set_config('client_min_messages', 'warning', true) b";

/**
 * `pg` receives other results as text, in which bytes take twice the space. COPY has no parameters. Pgpool-II
 * would send a lone COPY to a standby, despite the comment.
 */
const binary = (query: string): string => `SELECT; COPY (${query}) TO STDOUT (FORMAT binary)`;

/** Marks a row of `snapshot` as reported. A row without parts stands for a corrupt record. */
const isSuspect = "snapshot.published = 'epoch'";

/** The statements on a schema's log. */
export function logStatements(schema: string) {
  const log = `"${schema}".log`;
  const tail = `tail AS (SELECT last_index, term, ${durably} FROM ${log} ORDER BY first_index DESC LIMIT 1 FOR KEY SHARE)`;
  return {
    /** $1: first index, $2: last index, $3: term, $4: data, $5: previous term. */
    append: `
      WITH ${tail} INSERT INTO ${log} SELECT $1::bigint, $2::bigint, $3::bigint, $4::bytea FROM tail
      WHERE last_index = $1::bigint - 1 AND term = $5::bigint ON CONFLICT (first_index) DO NOTHING`,

    /**
     * Follows the records by primary key, so the cost does not depend on the length of the log. Returns no
     * row if nothing was locked. Otherwise one: a `ReadHead` in JSON, the last index, term and size of each
     * record, and their data. A leader also locks the row of `cluster`, which stores the ID of its
     * transaction in `xmax`. `stamp` changes whenever the origin may have changed, even behind a connection
     * pooler.
     */
    read: (index: number, bytesMax: number, omitsKnown: boolean, isLeader: boolean) =>
      binary(`
      WITH RECURSIVE ${tail}, found AS (
        SELECT *, octet_length(data)::bigint AS bytes, 1 AS n FROM (
          SELECT first_index, last_index, term, CASE WHEN ${omitsKnown} AND last_index <= ${index} THEN '' ELSE data END AS data
          FROM ${log} WHERE first_index <= ${index} ORDER BY first_index DESC LIMIT 1) holder
        UNION ALL
        SELECT next.*, bytes + octet_length(next.data), n + 1 FROM found,
          LATERAL (SELECT first_index, last_index, term, data FROM ${log} WHERE first_index = found.last_index + 1 LIMIT 1) next
        WHERE bytes < ${bytesMax} AND n < ${readRecordsMax(bytesMax)}),
      head AS (SELECT (SELECT id::text FROM "${schema}".cluster ${isLeader ? "FOR KEY SHARE" : ""}) AS id,
        (SELECT concat_ws('/', tableoid, xmin, date_part('epoch', pg_postmaster_start_time())) FROM "${schema}".cluster) AS stamp,
        (SELECT xmax FROM "${schema}".cluster) AS pulse, tail.last_index AS end_index, tail.term AS end_term,
        (SELECT min(first_index) FROM found) AS first_index FROM tail)
      SELECT convert_to(to_json(head)::text, 'UTF8'),
        (SELECT string_agg(int8send(last_index) || int8send(term) || int4send(octet_length(data)), '' ORDER BY n) FROM found),
        (SELECT string_agg(data, '' ORDER BY n) FROM found)
      FROM head`),

    /** Returns no row if nothing was locked. Otherwise one for each snapshot, or one without a snapshot. */
    summarize: `
      WITH ${tail}, growth AS (SELECT coalesce(sum(octet_length(data) + ${rowOverheadBytes}), 0) AS bytes_after FROM ${log}
        WHERE first_index > (SELECT coalesce(max(last_index), -1) FROM "${schema}".snapshot WHERE parts > 0))
      SELECT (SELECT id FROM "${schema}".cluster) AS id, snapshot.last_index, snapshot.term, upload, parts, bytes, bytes_after,
        greatest(0, extract(epoch FROM clock_timestamp() - published) * 1000) AS age_ms, ${isSuspect} AS is_suspect
      FROM tail CROSS JOIN growth LEFT JOIN "${schema}".snapshot ON parts > 0 ORDER BY is_suspect, snapshot.last_index DESC`,
  };
}

/**
 * The statements on a schema's snapshots. In each, $1 is the snapshot's index and $2 identifies the upload.
 */
export function snapshotStatements(schema: string) {
  const part = `"${schema}".part`;
  return {
    /** $3: number, from 0, $4: data. */
    putPart: `INSERT INTO ${part} VALUES ($1, $2, $3, $4) ON CONFLICT (last_index, upload, n) DO NOTHING`,
    /** Returns the number and the data of a few parts. */
    getParts: (index: number, upload: string, first: number) =>
      binary(`
      SELECT n, data FROM ${part} WHERE last_index = ${index} AND upload = '${upload}' AND n >= ${first}
      ORDER BY n LIMIT ${readPartsMax}`),
    reportCorruption: `
      INSERT INTO "${schema}".snapshot SELECT $1::bigint, 0, $2::uuid, 0, 0, 'epoch'
      WHERE $1::bigint <= (SELECT last_index FROM "${schema}".log ORDER BY first_index DESC LIMIT 1)
      ON CONFLICT (last_index) DO UPDATE SET published = 'epoch'`,
    needsSnapshot: `SELECT ${isSuspect} AS is_needed FROM "${schema}".snapshot ORDER BY last_index DESC LIMIT 1`,
    /** Deletes one chunk. */
    discardParts: deleteParts(schema, "last_index = $1 AND upload = $2"),
    /** $3: term, $4: number of parts. */
    publish: `
      WITH holder AS (SELECT last_index, term, ${durably} FROM "${schema}".log
          WHERE first_index <= $1::bigint ORDER BY first_index DESC LIMIT 1 FOR KEY SHARE),
        stored AS (SELECT count(*) AS parts, sum(octet_length(data)) AS bytes FROM ${part}
          WHERE last_index = $1::bigint AND upload = $2::uuid)
      INSERT INTO "${schema}".snapshot SELECT $1::bigint, term, $2::uuid, parts, bytes, clock_timestamp() FROM holder, stored
      WHERE last_index >= $1::bigint AND term = $3::bigint AND parts = $4::bigint
      ON CONFLICT (last_index) DO UPDATE SET (term, upload, parts, bytes, published) =
        (excluded.term, excluded.upload, excluded.parts, excluded.bytes, excluded.published) WHERE ${isSuspect}`,
  };
}

const deleteParts = (schema: string, condition: string): string => `
  DELETE FROM "${schema}".part WHERE (last_index, upload, n) IN
    (SELECT last_index, upload, n FROM "${schema}".part WHERE ${condition} LIMIT ${trimPartsMax})`;

/**
 * The steps of a trim, in order. Each deletes one chunk and computes the bound itself, because a bound from
 * an earlier statement may come from before a failover.
 */
export function trimStatements(schema: string): string[] {
  const log = `"${schema}".log`;
  const secondNewest = (condition: string) =>
    `(SELECT last_index FROM "${schema}".snapshot WHERE ${condition} ORDER BY last_index DESC OFFSET 1 LIMIT 1)`;
  const bound = secondNewest(`NOT ${isSuspect}`);
  const records = `
    WITH oldest AS (SELECT first_index, octet_length(data) AS bytes FROM ${log}
      WHERE first_index < (SELECT max(first_index) FROM ${log} WHERE first_index <= ${bound})
      ORDER BY first_index LIMIT ${trimRecordsMax})
    DELETE FROM ${log} WHERE first_index = ANY (ARRAY(
      SELECT first_index FROM (SELECT first_index, sum(bytes) OVER (ORDER BY first_index) - bytes AS before FROM oldest) sized
      WHERE before < ${trimBytesMax}))`;
  const isOld = `last_index < ${secondNewest("true")}`;
  const snapshots = `DELETE FROM "${schema}".snapshot WHERE last_index < ${bound} OR ${isSuspect} AND ${isOld}`;
  return [
    records,
    snapshots,
    deleteParts(schema, `${isOld} AND upload NOT IN (SELECT upload FROM "${schema}".snapshot)`),
  ];
}

/**
 * Makes the space of trimmed rows reusable. Autovacuum is throttled, and falls behind continuous writes.
 * Truncating the files would take a lock that blocks appends.
 */
export const vacuum = (schema: string): string => `VACUUM (TRUNCATE false) "${schema}".log, "${schema}".part`;

/** The statements on a log's origin, which DESIGN.md describes. */
export function originStatements(schema: string) {
  const cluster = `"${schema}".cluster`;
  // A provider may withhold these functions.
  const identifyServer = `
    DO $$ BEGIN PERFORM set_config('etclite.server',
      (pg_control_system()).system_identifier || '/' || left(pg_walfile_name(pg_current_wal_lsn()), 8), true);
    EXCEPTION WHEN OTHERS THEN END $$`;
  const origin = (transactionId: string) => `
    ARRAY[tableoid || '/' || ${transactionId}, coalesce(current_setting('etclite.server', true), ''),
      (SELECT coalesce(string_agg(setting, ''), '') FROM pg_settings WHERE name ~ '^recovery_target(_lsn|_name|_time|_xid)?$')]`;
  return {
    lockLog: `LOCK "${schema}".log IN EXCLUSIVE MODE`,
    describe: `${identifyServer};
      SELECT origin AS recorded, ${origin("xmin")} AS current,
        end_index, end_term, extract(epoch FROM clock_timestamp()) * 1000 AS now_ms
      FROM ${cluster}, (SELECT last_index AS end_index, term AS end_term FROM "${schema}".log
        ORDER BY first_index DESC LIMIT 1) tail`,
    record: `${identifyServer}; UPDATE ${cluster} SET origin = ${origin("txid_current() % 4294967296")}`,
  };
}

/** The statements that create a schema's log, and that identify it. */
export function schemaStatements(schema: string) {
  const name = `"${schema}"`;
  return {
    /**
     * The lock serializes `create` and `settle`. At this isolation level, the next statement sees what the
     * previous one did.
     */
    begin: `BEGIN ISOLATION LEVEL READ COMMITTED;
      SELECT ${durably}, pg_advisory_xact_lock(hashtext('etclite'), hashtext('${schema}'))`,
    createSchema: `CREATE SCHEMA ${name}`,
    /** EXTERNAL turns compression off, which would cost more time than the append itself. */
    createTables: `
      CREATE TABLE ${name}.cluster (id numeric(20) PRIMARY KEY, format integer NOT NULL, origin text[]);
      CREATE TABLE ${name}.log (first_index bigint PRIMARY KEY, last_index bigint NOT NULL, term bigint NOT NULL,
        data bytea NOT NULL);
      CREATE TABLE ${name}.snapshot (last_index bigint PRIMARY KEY, term bigint NOT NULL, upload uuid NOT NULL,
        parts integer NOT NULL, bytes bigint NOT NULL, published timestamptz NOT NULL);
      CREATE TABLE ${name}.part (last_index bigint, upload uuid, n integer, data bytea NOT NULL,
        PRIMARY KEY (last_index, upload, n));
      ALTER TABLE ${name}.log ALTER data SET STORAGE EXTERNAL;
      ALTER TABLE ${name}.part ALTER data SET STORAGE EXTERNAL`,
    /** $1 to $4: as for `append`, $5: cluster ID. */
    insertFirst: `
      WITH created AS (INSERT INTO ${name}.cluster VALUES ($5, ${format})) INSERT INTO ${name}.log VALUES ($1, $2, $3, $4)`,
    readFormat: `SELECT format FROM ${name}.cluster`,
  };
}
