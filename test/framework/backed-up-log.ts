/** The part of a `ReplicatedLog` that backups use, on a real WAL with small segments and a simulated disk. */

import type { Entry } from "../../src/codec/raftpb/entry.ts";
import type { RaftIndex } from "../../src/lib/ids.ts";
import type { LogReader, TailOptions } from "../../src/replication/log.ts";
import { LogFollower } from "../../src/storage/wal/log-follower.ts";
import { hardState, SmallLog, smallSegments } from "../../src/storage/wal/testing/small-log.ts";

export class BackedUpLog {
  readonly retainedBytesMax = 100_000;
  retainedAfter = 0 as RaftIndex;
  readonly #log = new SmallLog();

  get sizeBytes(): number {
    return this.#log.wal.sizeBytes;
  }

  async open(): Promise<void> {
    await this.#log.open(0, smallSegments);
  }

  commit(entries: readonly Entry[]): Promise<void> {
    const { term, index } = entries.at(-1)!;
    return this.#log.save({ entries, hardState: hardState(term, 1n, index) });
  }

  /**
   * Removes the entries up to `index`, but keeps those after `retainedAfter` as long as they fit in
   * `bytesMax`.
   */
  trim(index: number, bytesMax: number = this.retainedBytesMax): void {
    this.#log.wal.release(index as RaftIndex, 1, { after: this.retainedAfter, bytesMax });
  }

  /** Uses a small tail buffer, so that a lagging reader soon has to read from the WAL files. */
  readCommitted(after: RaftIndex, tail?: TailOptions): Promise<LogReader> {
    return LogFollower.open(this.#log.wal, after, tail && { ...tail, bytesMax: 16_384, chunkBytes: 4096 });
  }

  retain(after: RaftIndex): void {
    this.retainedAfter = after;
  }
}
