/**
 * A `LogStore` in memory. Like the PostgreSQL store, it runs each call as a series of statements, so that the
 * simulation can inject a fault between any two of them.
 */
import type { LogPosition } from "../../src/codec/raftpb/entry.ts";
import type { ClusterId, RaftIndex, Term } from "../../src/lib/ids.ts";
import {
  CorruptLogError,
  type LogRead,
  type LogRecord,
  type LogStore,
  LogStoreError,
  type LogSummary,
  type LogTail,
  type Move,
  type NewSnapshot,
  type StoredSnapshot,
} from "../../src/replication/shared-log/log-store.ts";

/** One attempt to upload a snapshot. It is compared by identity. */
interface Upload {
  readonly position: LogPosition;
}

interface SnapshotRow {
  readonly upload: Upload;
  readonly parts: number;
  readonly bytes: number;
  readonly publishedMs: number;
  readonly isSuspect?: boolean;
}

/**
 * The contents of a database. A change replaces the whole value, so an earlier one can serve as a lagging
 * replica.
 */
export interface Tables {
  readonly clusterId: ClusterId | undefined;
  readonly move?: Move | undefined;
  /** Sorted by index, like `snapshots`. */
  readonly records: readonly LogRecord[];
  readonly snapshots: readonly SnapshotRow[];
  readonly parts: readonly { readonly upload: Upload; readonly n: number; readonly data: Uint8Array }[];
}

export class MemoryDatabase {
  tables: Tables = { clusterId: undefined, records: [], snapshots: [], parts: [] };
  /** The records that running appends have locked. */
  readonly locked: LogRecord[] = [];
  /** The first index of each record that is inserted but not committed. */
  readonly uncommitted = new Set<RaftIndex>();
  leaderReads = 0;
  readonly nowMs: () => number;

  constructor(nowMs: () => number = () => 0) {
    this.nowMs = nowMs;
  }

  update(changes: Partial<Tables>): void {
    this.tables = { ...this.tables, ...changes };
  }

  /** Returns a store whose statements run without delay or failure. */
  connect(): LogStore {
    return new MemoryLogStore(async ({ start }) => {
      const steps = start(this);
      for (;;) {
        const step = steps.next();
        if (step.done) return step.value;
      }
    });
  }
}

/**
 * The points at which an append can stall. It is "blocked" while another one has inserted its index without
 * committing.
 */
export type AppendStep = "locked" | "blocked" | "inserted";

export interface Statement<T> {
  readonly name:
    | "inspect"
    | "create"
    | "append"
    | "read"
    | "settle"
    | "put part"
    | "get part"
    | "publish"
    | "trim";
  /** Ending the iterator early rolls the statement back. */
  readonly start: (database: MemoryDatabase) => Iterator<AppendStep, T>;
}

/** Runs a statement. Rejects with LogStoreError. */
export type Session = <T>(statement: Statement<T>) => Promise<T>;

/** The rules that a test can remove from the store. */
export type StoreRule = "tail lock" | "publish guard" | "trim guard";

const readRecordsMax = 1000;
/** The Unix time at which the clock of a database starts. */
export const epochMs = 1_800_000_000_000;

export class MemoryLogStore implements LogStore {
  readonly displayName = "the test database";
  readonly receivedBytes = 0;
  readonly #session: Session;
  readonly #omitted: string | undefined;
  #queue: Promise<unknown> = Promise.resolve();
  #abort: ((error: Error) => void) | undefined;
  #isClosed = false;

  /** `omitted` names a `StoreRule` that the store breaks. */
  constructor(session: Session, omitted?: string) {
    this.#session = session;
    this.#omitted = omitted;
  }

  inspect(): Promise<LogSummary | undefined> {
    return this.#query("inspect", ({ tables: { clusterId, records, snapshots }, nowMs }) => {
      if (clusterId === undefined) return undefined;
      const newest = snapshots.findLast(({ parts }) => parts > 0);
      const after = records.filter(({ firstIndex }) => firstIndex > (newest?.upload.position.index ?? 0));
      const stored = snapshots
        .filter(({ parts }) => parts > 0)
        .map((row) => this.#storedSnapshot(row, nowMs()));
      stored.reverse().sort((a, b) => Number(a.isSuspect) - Number(b.isSuspect));
      return { clusterId, snapshots: stored, bytesAfterSnapshot: sizeOf(after) };
    });
  }

  async create(clusterId: ClusterId, first: LogRecord, snapshot?: NewSnapshot): Promise<boolean> {
    const upload = snapshot && { position: snapshot.position };
    const parts: Tables["parts"][number][] = [];
    for await (const data of snapshot?.parts ?? [])
      parts.push({ upload: upload!, n: parts.length, data: data.slice() });
    return this.#query("create", (database) => {
      if (database.tables.clusterId !== undefined) return false;
      database.update({ clusterId, records: [copyOf(first)], parts });
      return upload === undefined || this.#publish(database, upload, parts.length);
    });
  }

  append(record: LogRecord, previousTerm: Term): Promise<boolean> {
    const copy = copyOf(record);
    return this.#run({ name: "append", start: (database) => this.#append(database, copy, previousTerm) });
  }

  *#append(database: MemoryDatabase, record: LogRecord, previousTerm: Term): Generator<AppendStep, boolean> {
    const { locked, uncommitted } = database;
    const tail = database.tables.records.at(-1)!;
    if (tail.lastIndex !== record.firstIndex - 1 || tail.term !== previousTerm) return false;
    const locks = this.#has("tail lock") ? locked : [];
    locks.push(tail);
    try {
      yield "locked";
      while (uncommitted.has(record.firstIndex)) yield "blocked";
      if (database.tables.records.some(({ firstIndex }) => firstIndex === record.firstIndex)) return false;
      uncommitted.add(record.firstIndex);
      try {
        yield "inserted";
      } finally {
        uncommitted.delete(record.firstIndex);
      }
      const { records } = database.tables;
      database.update({ records: records.toSpliced(holderOf(records, record.firstIndex) + 1, 0, record) });
      return true;
    } finally {
      locks.splice(locks.indexOf(tail), 1);
    }
  }

  read(index: RaftIndex, bytesMax: number, omitsKnown = false, isLeader = false): Promise<LogRead> {
    return this.#query("read", (database) => {
      const { tables } = database;
      const pulse = `${isLeader ? database.leaderReads++ : database.leaderReads}`;
      const tail = tables.records.at(-1)!;
      const first = holderOf(tables.records, index);
      const records: LogRecord[] = [];
      let bytes = 0;
      for (const record of first < 0 ? [] : tables.records.slice(first, first + readRecordsMax)) {
        const data = omitsKnown && record.lastIndex <= index ? new Uint8Array(0) : record.data.slice();
        records.push({ ...record, data });
        bytes += data.length;
        if (bytes >= bytesMax) break;
      }
      return {
        clusterId: tables.clusterId!,
        records,
        pulse,
        move: tables.move,
        end: { index: tail.lastIndex, term: tail.term },
      };
    });
  }

  settle(decide: (tail: LogTail) => LogRecord | undefined): Promise<void> {
    function* start(database: MemoryDatabase): Generator<AppendStep, void> {
      while (database.locked.length + database.uncommitted.size > 0) yield "blocked";
      const { records, move } = database.tables;
      const { lastIndex: index, term } = records.at(-1)!;
      const record = decide({ end: { index, term }, move, nowMs: epochMs + database.nowMs() });
      database.update({ move: undefined, records: record ? [...records, copyOf(record)] : records });
    }
    return this.#run({ name: "settle", start });
  }

  async putSnapshot({ position, parts }: NewSnapshot): Promise<boolean> {
    const upload = { position };
    let count = 0;
    for await (const data of parts) {
      const part = { upload, n: count++, data: data.slice() };
      await this.#query("put part", (database) =>
        database.update({ parts: [...database.tables.parts, part] }),
      );
    }
    return this.#query("publish", (database) => this.#publish(database, upload, count));
  }

  #publish(database: MemoryDatabase, upload: Upload, count: number): boolean {
    const { records, snapshots } = database.tables;
    const { index, term } = upload.position;
    const parts = database.tables.parts.filter((part) => part.upload === upload);
    const holder = records[holderOf(records, index)];
    const isValid = parts.length === count && holder?.term === term && holder.lastIndex >= index;
    if (!isValid && this.#has("publish guard")) return false;
    if (snapshots.some((row) => indexOf(row) === index && !row.isSuspect)) return false;
    const row = { upload, parts: count, bytes: sizeOf(parts), publishedMs: database.nowMs() };
    putRow(database, row);
    return true;
  }

  async trim(): Promise<void> {
    const boundOf = ({ tables: { snapshots } }: MemoryDatabase) =>
      secondNewest(snapshots.filter(({ isSuspect }) => !isSuspect));
    const earlierBound = this.#has("trim guard") ? undefined : await this.#query("inspect", boundOf);
    await this.#query("trim", (database) => {
      const bound = earlierBound ?? boundOf(database);
      const { records, snapshots, parts } = database.tables;
      const kept = Math.min(bound, ...database.locked.map(({ firstIndex }) => firstIndex));
      const old = Math.max(bound, secondNewest(snapshots));
      const rows = snapshots.filter((row) => indexOf(row) >= (row.isSuspect ? old : bound));
      database.update({
        records: records.slice(Math.max(0, holderOf(records, kept))),
        snapshots: rows,
        parts: parts.filter(
          (part) => indexOf(part) >= old || rows.some(({ upload }) => upload === part.upload),
        ),
      });
    });
  }

  reportCorruption(index: RaftIndex): Promise<void> {
    return this.#query("publish", (database) => {
      const { records, snapshots } = database.tables;
      const marker = { upload: { position: { index, term: 0 as Term } }, parts: 0, bytes: 0, publishedMs: 0 };
      const row = snapshots.find((one) => indexOf(one) === index) ?? marker;
      if (index <= records.at(-1)!.lastIndex) putRow(database, { ...row, isSuspect: true });
    });
  }

  needsSnapshot(): Promise<boolean> {
    return this.#query("get part", ({ tables }) => tables.snapshots.at(-1)?.isSuspect === true);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#abort?.(transient("the store is closed"));
  }

  #storedSnapshot(
    { upload, parts, bytes, publishedMs, isSuspect = false }: SnapshotRow,
    nowMs: number,
  ): StoredSnapshot {
    const { position } = upload;
    const read = (skipped = 0) => this.#getParts(upload, skipped, parts);
    const id = `${position.index}/${publishedMs}`;
    return { id, isSuspect, position, bytes, ageMs: nowMs - publishedMs, parts: read };
  }

  async *#getParts(upload: Upload, first: number, count: number): AsyncIterable<Uint8Array> {
    for (let n = first; n < count; n++) {
      const found = await this.#query("get part", ({ tables }) =>
        tables.parts.find((part) => part.upload === upload && part.n === n),
      );
      if (found === undefined) throw new CorruptLogError(`part ${n} is missing`, upload.position.index);
      yield found.data.slice();
    }
  }

  #has(rule: StoreRule): boolean {
    return this.#omitted !== rule;
  }

  /** Runs a statement that takes effect at one instant. */
  #query<T>(name: Statement<T>["name"], run: (database: MemoryDatabase) => T): Promise<T> {
    return this.#run({ name, start: (database) => ({ next: () => ({ done: true, value: run(database) }) }) });
  }

  #run<T>(statement: Statement<T>): Promise<T> {
    const result = this.#queue.then(
      () =>
        new Promise<T>((resolve, reject) => {
          if (this.#isClosed) throw transient("the store is closed");
          this.#abort = reject;
          this.#session(statement).then(resolve, reject);
        }),
    );
    this.#queue = result.catch(() => {});
    return result;
  }
}

export const transient = (problem: string): LogStoreError =>
  new LogStoreError(`the test database: ${problem}`, { isPermanent: false });

/** The position of the last record that starts at or before `index`; -1 if there is none. */
const holderOf = (records: readonly LogRecord[], index: number): number =>
  records.findLastIndex(({ firstIndex }) => firstIndex <= index);

const indexOf = ({ upload }: { readonly upload: Upload }): number => upload.position.index;

const secondNewest = (rows: readonly SnapshotRow[]): number => (rows.length < 2 ? 0 : indexOf(rows.at(-2)!));

function putRow(database: MemoryDatabase, row: SnapshotRow): void {
  const others = database.tables.snapshots.filter((other) => indexOf(other) !== indexOf(row));
  database.update({ snapshots: [...others, row].sort((a, b) => indexOf(a) - indexOf(b)) });
}

const sizeOf = (rows: readonly { readonly data: Uint8Array }[]): number =>
  rows.reduce((sum, { data }) => sum + data.length, 0);

const copyOf = (record: LogRecord): LogRecord => ({ ...record, data: record.data.slice() });
