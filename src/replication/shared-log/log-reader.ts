/**
 * Reads the committed entries of a shared log for a backup: from this member's history or, failing that, from
 * the store.
 */
import { type EntryRun, scanEntries } from "../../codec/entry-record.ts";
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { LogReader } from "../log.ts";
import { type LogRecord, type LogStore, readAfter } from "./log-store.ts";
import { verifyChecksum } from "./record.ts";
import type { RecordHistory } from "./record-history.ts";

const readBytesMax = 1024 * 1024;

export class SharedLogReader implements LogReader {
  index: RaftIndex;
  readonly #history: RecordHistory;
  readonly #store: LogStore;
  /** Records with entries after `index`. */
  #records: LogRecord[] = [];

  private constructor(history: RecordHistory, store: LogStore, after: RaftIndex) {
    this.#history = history;
    this.#store = store;
    this.index = after;
  }

  /** Rejects if the entries after `after` have been trimmed. */
  static async open(history: RecordHistory, store: LogStore, after: RaftIndex): Promise<SharedLogReader> {
    if (history.after(after) === undefined) await readStored(store, after, 0);
    return new SharedLogReader(history, store, after);
  }

  async read(
    to: LogPosition,
    onRun: (run: EntryRun) => void,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<void> {
    for (let bytes = 0; this.index < to.index && bytes < bytesMax;) {
      if (this.#records.length === 0) this.#records = await this.#fetch(to);
      const record = this.#records[0]!;
      const run = runOf(record, this.index, Math.min(record.lastIndex, to.index) as RaftIndex);
      onRun(run);
      bytes += run.records.length;
      this.index = run.lastIndex;
      if (this.index === record.lastIndex) this.#records.shift();
    }
  }

  releaseMemory(): void {
    this.#records = [];
  }

  /**
   * Returns the next records, at least one. A store that has lost `to` may hold other entries than this
   * member applied.
   */
  async #fetch(to: LogPosition): Promise<LogRecord[]> {
    const recent = this.#history.after(this.index);
    if (recent) return [recent];
    const stored = await readStored(this.#store, this.index, readBytesMax);
    const records = stored.filter(
      ({ firstIndex, lastIndex }) => lastIndex > this.index && firstIndex <= to.index,
    );
    const holdsEnd = ({ lastIndex, term }: LogRecord) => lastIndex >= to.index && term === to.term;
    const isOwn =
      records.length > 0 &&
      (records.some(holdsEnd) || holdsEnd((await readStored(this.#store, to.index, 0))[0]!));
    if (!isOwn) throw new Error(`the shared log no longer has entry ${to.index} of term ${to.term}`);
    return records;
  }
}

/** A snapshot has replaced the requested entries. */
export class LogTrimmedError extends Error {
  constructor(after: RaftIndex) {
    super(`the shared log has been trimmed past entry ${after}`);
    this.name = "LogTrimmedError";
  }
}

async function readStored(
  store: LogStore,
  after: RaftIndex,
  bytesMax: number,
): Promise<readonly LogRecord[]> {
  const { records } = await readAfter(store, after, bytesMax);
  if (records.length === 0) throw new LogTrimmedError(after);
  return records;
}

/** Returns the record's entries after `after`, up to `lastIndex`. */
function runOf(record: LogRecord, after: RaftIndex, lastIndex: RaftIndex): EntryRun {
  const records = verifyChecksum(record.data, "record", record.firstIndex);
  let [from, to] = [0, records.length];
  scanEntries(records, {
    entry(_type, _term, index, _payload, _from, _to, start) {
      if (index === after + 1) from = start;
      else if (index === lastIndex + 1) to = start;
    },
  });
  return { records: records.subarray(from, to), firstIndex: (after + 1) as RaftIndex, lastIndex };
}
