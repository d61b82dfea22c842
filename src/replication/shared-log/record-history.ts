/** The latest records that a member has seen, from which it can repair a log that has lost them. */
import type { LogPosition } from "../../codec/raftpb/entry.ts";
import { type ByteLimit, currentBytes } from "../../lib/byte-limit.ts";
import type { RaftIndex, Term } from "../../lib/ids.ts";
import type { LogRecord } from "./log-store.ts";

/** Approximate memory that a record takes besides its data. */
const overheadBytes = 256;

export class RecordHistory {
  readonly #bytesMax: ByteLimit;
  /** Consecutive records, each by the index that precedes it. */
  readonly #records = new Map<RaftIndex, { readonly record: LogRecord; readonly previousTerm: Term }>();
  #oldest = 0 as RaftIndex;
  #bytes = 0;

  constructor(bytesMax: ByteLimit) {
    this.#bytesMax = bytesMax;
  }

  /** Adds the record that follows `previous`, and evicts the oldest records beyond the size limit. */
  add(record: LogRecord, previous: LogPosition): void {
    if (this.#records.size === 0) this.#oldest = previous.index;
    this.#records.set(previous.index, { record, previousTerm: previous.term });
    this.#bytes += record.data.length + overheadBytes;
    while (this.#bytes > currentBytes(this.#bytesMax)) {
      const { data, lastIndex } = this.#records.get(this.#oldest)!.record;
      this.#records.delete(this.#oldest);
      this.#bytes -= data.length + overheadBytes;
      this.#oldest = lastIndex;
    }
  }

  /**
   * Returns the record that starts after `index`. With `term`, only if the entry at `index` has that term.
   */
  after(index: RaftIndex, term?: Term): LogRecord | undefined {
    const found = this.#records.get(index);
    return term === undefined || found?.previousTerm === term ? found?.record : undefined;
  }

  /** Whether the history includes all records after `index`. */
  reaches(index: RaftIndex): boolean {
    return this.#records.size > 0 && this.#oldest <= index;
  }
}
