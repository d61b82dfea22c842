/** The shared log in a PostgreSQL schema. See DESIGN.md. */

import { randomUUID } from "node:crypto";
import type { LogPosition } from "../../../codec/raftpb/entry.ts";
import type { ClusterId, RaftIndex, Term } from "../../../lib/ids.ts";
import type {
  LogRead,
  LogRecord,
  LogStore,
  LogSummary,
  LogTail,
  Move,
  NewSnapshot,
  StoredSnapshot,
} from "../log-store.ts";
import { corrupt } from "../record.ts";
import { checkSchema, type SchemaState } from "./check-schema.ts";
import { permanent, transient } from "./failures.ts";
import { moveOf, type OriginRow } from "./origin.ts";
import { type ConnectionOptions, type Outcome, PrimaryConnection, type Query } from "./primary-connection.ts";
import {
  logStatements,
  originStatements,
  schemaStatements,
  snapshotStatements,
  trimStatements,
  vacuum,
} from "./statements.ts";

interface ReadHead {
  readonly id: string | null;
  readonly stamp: string;
  readonly pulse: string;
  readonly end_index: number;
  readonly end_term: number;
  /** Null if the index has been trimmed. */
  readonly first_index: RaftIndex | null;
}

interface SummaryRow {
  readonly id: string | null;
  readonly bytes_after: string;
  /** Null, like the snapshot's other columns, if there is no snapshot. */
  readonly upload: string | null;
  readonly last_index: string;
  readonly term: string;
  readonly parts: number;
  readonly bytes: string;
  readonly age_ms: string;
  readonly is_suspect: boolean;
}

/** The snapshot's index and a UUID. Two uploads of the same index never share parts. */
type Upload = readonly [index: RaftIndex, id: string];

const lockAttemptsMax = 3;

export class PostgresLogStore implements LogStore {
  readonly displayName: string;
  readonly #connection: PrimaryConnection;
  readonly #schema: string;
  readonly #log: ReturnType<typeof logStatements>;
  readonly #snapshots: ReturnType<typeof snapshotStatements>;
  readonly #origin: ReturnType<typeof originStatements>;
  #checked: { readonly key: string; readonly move: Move | undefined } | undefined;
  /** The last upload that is certain never to be published. */
  #abandoned: Upload | undefined;

  constructor(options: ConnectionOptions) {
    this.#connection = new PrimaryConnection(options);
    this.displayName = this.#connection.displayName;
    this.#schema = options.url.schema;
    this.#log = logStatements(this.#schema);
    this.#origin = originStatements(this.#schema);
    this.#snapshots = snapshotStatements(this.#schema);
  }

  get receivedBytes(): number {
    return this.#connection.receivedBytes;
  }

  async inspect(): Promise<LogSummary | undefined> {
    const query = this.#connection.bulkQuery;
    if ((await this.#checkSchema(query)) !== "log") return undefined;
    const rows = await this.#lockingRead<SummaryRow>(query, this.#log.summarize);
    const [row] = rows;
    return {
      clusterId: this.#clusterId(row),
      snapshots: rows.flatMap((one) => (one.upload === null ? [] : this.#storedSnapshot(one, one.upload))),
      bytesAfterSnapshot: Number(row.bytes_after),
    };
  }

  create(clusterId: ClusterId, first: LogRecord, snapshot?: NewSnapshot): Promise<boolean> {
    const statements = schemaStatements(this.#schema);
    return this.#connection.transaction(statements.begin, async (query) => {
      const state = await this.#checkSchema(query);
      if (state === "log") return false;
      // Even with IF NOT EXISTS, this statement would need a privilege on the database.
      if (state === "missing") await query(statements.createSchema);
      await query(statements.createTables);
      await query(statements.insertFirst, [...columnsOf(first), clusterId]);
      await query(this.#origin.record);
      if (snapshot === undefined) return true;
      const upload: Upload = [snapshot.position.index, randomUUID()];
      const parts = await this.#putParts(query, upload, snapshot);
      if (await this.#publish(query, upload, snapshot, parts)) return true;
      throw this.#connection.error(permanent("the first record does not hold the snapshot's index and term"));
    });
  }

  async append(record: LogRecord, previousTerm: Term): Promise<boolean> {
    return this.#inserted(
      await this.#connection.query(this.#log.append, [...columnsOf(record), previousTerm]),
    );
  }

  async read(index: RaftIndex, bytesMax: number, omitsKnown = false, isLeader = false): Promise<LogRead> {
    const text = this.#log.read(
      index,
      Math.ceil(Math.min(bytesMax, Number.MAX_SAFE_INTEGER)),
      omitsKnown,
      isLeader,
    );
    const { head, sizes, data, move } = await this.#checkedRead(text);
    const end = positionOf(head.end_index, head.end_term);
    const records = recordsOf(head.first_index!, sizes!, data!);
    if (records[0] !== undefined && records[0].lastIndex < Math.min(index, end.index)) {
      throw corrupt("record", index, `entry ${index} is missing`);
    }
    return { clusterId: this.#clusterId(head), records, end, pulse: head.pulse, move };
  }

  settle(decide: (tail: LogTail) => LogRecord | undefined): Promise<void> {
    return this.#connection.transaction(schemaStatements(this.#schema).begin, async (query) => {
      const row = await this.#describeOrigin(query);
      // The lock waits for a vacuum of the log, and stops all members meanwhile. Only an append needs it.
      if (decide(tailOf(row)) !== undefined) {
        await query(this.#origin.lockLog);
        const tail = tailOf(await this.#describeOrigin(query));
        const record = decide(tail);
        if (record !== undefined) await query(this.#log.append, [...columnsOf(record), tail.end.term]);
      }
      await query(this.#origin.record);
    });
  }

  async putSnapshot(snapshot: NewSnapshot): Promise<boolean> {
    const query = this.#connection.bulkQuery;
    // Only a published snapshot lets `trim` advance, so a series of failed uploads would otherwise fill the
    // database.
    if (this.#abandoned !== undefined)
      await this.#deleteAll(this.#snapshots.discardParts, [...this.#abandoned]);
    this.#abandoned = undefined;
    const upload: Upload = [snapshot.position.index, randomUUID()];
    const parts = await this.#putParts(query, upload, snapshot).catch((cause) => {
      this.#abandoned = upload;
      throw cause;
    });
    const isPublished = await this.#publish(query, upload, snapshot, parts);
    if (!isPublished) this.#abandoned = upload;
    return isPublished;
  }

  async trim(): Promise<void> {
    for (const statement of trimStatements(this.#schema)) await this.#deleteAll(statement, []);
    // If this fails, for example because the role does not own the tables, autovacuum reclaims the space
    // later.
    await this.#connection.bulkQuery(vacuum(this.#schema)).catch(() => {});
  }

  async reportCorruption(index: RaftIndex): Promise<void> {
    await this.#connection.bulkQuery(this.#snapshots.reportCorruption, [index, randomUUID()]);
  }

  async needsSnapshot(): Promise<boolean> {
    const { rows } = await this.#connection.bulkQuery<{ is_needed: boolean }>(this.#snapshots.needsSnapshot);
    return rows[0]?.is_needed ?? false;
  }

  close(): Promise<void> {
    return this.#connection.close();
  }

  #checkSchema(query: Query, isInUse = false): Promise<SchemaState> {
    return checkSchema(query, this.#schema, (cause) => this.#connection.error(cause), isInUse);
  }

  /**
   * Checks the schema and the origin on each new connection or stamp, and then reads again: a restore may
   * have been under way.
   */
  async #checkedRead(text: string) {
    const { query } = this.#connection;
    for (let attempt = 0; attempt <= lockAttemptsMax; attempt++) {
      const [[json, sizes, data]] = await this.#lockingRead<Uint8Array[]>(query, text);
      const head: ReadHead = JSON.parse(new TextDecoder().decode(json));
      const key = `${this.#connection.sessions}/${head.stamp}`;
      if (key === this.#checked?.key) return { head, sizes, data, move: this.#checked.move };
      this.#checked = { key, move: moveOf(await this.#describeOrigin(query)) };
    }
    throw this.#connection.error(transient("consecutive statements reach different servers or connections"));
  }

  async #describeOrigin(query: Query): Promise<OriginRow> {
    await this.#checkSchema(query, true);
    const [row] = (await query<OriginRow>(this.#origin.describe)).rows;
    if (row === undefined) throw this.#connection.error(permanent("the log is empty; restore the database"));
    return row;
  }

  /**
   * Runs a statement that returns rows only if it has locked the last record. It finds none to lock if that
   * record was followed by others and trimmed after the statement had started.
   */
  async #lockingRead<Row>(query: Query, text: string): Promise<readonly [Row, ...Row[]]> {
    for (let attempt = 0; attempt < lockAttemptsMax; attempt++) {
      const { rows } = await query<Row>(text);
      if (rows.length > 0) return rows as [Row, ...Row[]];
    }
    throw this.#connection.error(permanent("the table log is empty; restore the database"));
  }

  #clusterId({ id }: { readonly id: string | null }): ClusterId {
    if (id !== null) return BigInt(id) as ClusterId;
    throw this.#connection.error(permanent("the table cluster is empty; restore the database"));
  }

  /**
   * The result of a conditional INSERT. A repeated one may have been refused because of its own first
   * attempt.
   */
  #inserted({ count, wasRepeated }: Outcome<unknown>): boolean {
    if (count === 0 && wasRepeated)
      throw this.#connection.error(transient("the connection was lost during a write"));
    return count > 0;
  }

  /** Returns the number of parts. */
  async #putParts(query: Query, upload: Upload, { parts }: NewSnapshot): Promise<number> {
    let count = 0;
    for await (const part of parts) await query(this.#snapshots.putPart, [...upload, count++, part]);
    return count;
  }

  async #publish(query: Query, upload: Upload, { position }: NewSnapshot, parts: number): Promise<boolean> {
    return this.#inserted(await query(this.#snapshots.publish, [...upload, position.term, parts]));
  }

  /** Repeats a statement that deletes one chunk until nothing is left. */
  async #deleteAll(text: string, values: unknown[]): Promise<void> {
    while ((await this.#connection.bulkQuery(text, values)).count > 0);
  }

  #storedSnapshot(row: SummaryRow, id: string): StoredSnapshot {
    const position = positionOf(row.last_index, row.term);
    const parts = (skipped = 0) => this.#getParts([position.index, id], skipped, row.parts);
    return {
      id,
      isSuspect: row.is_suspect,
      position,
      bytes: Number(row.bytes),
      ageMs: Number(row.age_ms),
      parts,
    };
  }

  /** The next parts arrive while the caller imports the current ones. */
  async *#getParts([index, id]: Upload, first: number, count: number): AsyncIterable<Uint8Array> {
    const get = (n: number) =>
      this.#connection.bulkQuery<Uint8Array[]>(this.#snapshots.getParts(index, id, n));
    for (let n = first, next = get(n); n < count;) {
      const { rows } = await next;
      if (n + rows.length < count) next = get(n + rows.length);
      next.catch(() => {});
      for (const [number, data] of rows.length > 0 ? rows : [[]]) {
        if (number === undefined || viewOf(number).getInt32(0) !== n)
          throw corrupt("snapshot", index, `part ${n} is missing`);
        n++;
        yield data!;
      }
    }
  }
}

const columnsOf = ({ firstIndex, lastIndex, term, data }: LogRecord) => [firstIndex, lastIndex, term, data];

const positionOf = (index: string | number, term: string | number): LogPosition => ({
  index: Number(index) as RaftIndex,
  term: Number(term) as Term,
});

const tailOf = (row: OriginRow): LogTail => ({
  end: positionOf(row.end_index, row.end_term),
  move: moveOf(row),
  nowMs: Number(row.now_ms),
});

const viewOf = ({ buffer, byteOffset, length }: Uint8Array): DataView =>
  new DataView(buffer, byteOffset, length);

/** `sizes` has 20 bytes per record. The records are views into `data`. */
function recordsOf(firstIndex: RaftIndex, sizes: Uint8Array, data: Uint8Array): LogRecord[] {
  const view = viewOf(sizes);
  const records: LogRecord[] = [];
  for (let at = 0, start = 0; at < sizes.length; at += 20) {
    const lastIndex = Number(view.getBigInt64(at)) as RaftIndex;
    const end = start + view.getInt32(at + 16);
    records.push({
      firstIndex,
      lastIndex,
      term: Number(view.getBigInt64(at + 8)) as Term,
      data: data.subarray(start, end),
    });
    firstIndex = (lastIndex + 1) as RaftIndex;
    start = end;
  }
  return records;
}
