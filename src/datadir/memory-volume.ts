/**
 * The stores and the WAL of an in-memory member, kept across its restarts within one process. A member
 * without a volume retains no WAL entries.
 */

import type { Entry } from "../codec/raftpb/entry.ts";
import type { RaftIndex } from "../lib/ids.ts";
import { systemClock } from "../runtime/system-clock.ts";
import { type BackendPair, MemoryBackendPair } from "../state/snapshot/backend-pair.ts";
import { MemoryBackend } from "../storage/backend/memory/memory-backend.ts";
import { emptyLogState, type LogState } from "../storage/wal/log-state.ts";
import { MemoryWal } from "../storage/wal/memory-wal.ts";
import type { OpenedWal } from "../storage/wal/open.ts";
import type { Wal, WalBatch } from "../storage/wal/wal.ts";

export class MemoryVolume {
  readonly #stores = new RetainedBackendPair(() => new MemoryBackend());
  #wal: RetainedWal | undefined;

  get hasWal(): boolean {
    return this.#wal !== undefined;
  }

  /** The previous user of the volume must have closed the stores. */
  openStores(): BackendPair {
    for (const store of [this.#stores.current, this.#stores.next])
      (store as MemoryBackend | undefined)?.reopen();
    return this.#stores;
  }

  /** Has the contract of `openWal` in storage/wal/open.ts. */
  openWal(metadata: Uint8Array, from: RaftIndex): OpenedWal {
    const created = this.#wal === undefined;
    this.#wal ??= new RetainedWal(metadata);
    const wal = this.#wal;
    return {
      wal,
      contents: { ...wal.state, metadata: wal.metadata, entries: wal.entriesAfter(from), created },
    };
  }
}

class RetainedBackendPair extends MemoryBackendPair {
  /** Keeps the next store, because the WAL may already have the record of its snapshot. */
  override async close(): Promise<void> {
    await this.next?.close();
  }
}

class RetainedWal implements Wal {
  readonly metadata: Uint8Array;
  state: LogState = emptyLogState(0 as RaftIndex);
  sizeBytes = 0;
  readonly #callbacks = new MemoryWal(systemClock);
  /** Consecutive entries that end at `state.lastIndex`. */
  #entries: Entry[] = [];

  constructor(metadata: Uint8Array) {
    this.metadata = metadata;
  }

  entriesAfter(from: RaftIndex): Entry[] {
    return this.#entries.filter(({ index }) => index > from);
  }

  save(batch: WalBatch, done: (error?: Error) => void): void {
    const { entries, snapshot, hardState = this.state.hardState } = batch;
    let { lastIndex, lastTerm } = this.state;
    if (snapshot !== undefined) {
      const existing = this.#entries.find(({ index }) => index === snapshot.index);
      const conflicts = existing !== undefined && existing.term !== snapshot.term;
      if (snapshot.index > lastIndex || conflicts) {
        this.#retain([]);
        ({ index: lastIndex, term: lastTerm } = snapshot);
      }
    }
    const [first] = entries;
    if (first !== undefined && first.index <= lastIndex)
      this.#retain(this.#entries.filter(({ index }) => index < first.index));
    for (const entry of entries) {
      this.#entries.push(entry);
      this.sizeBytes += entry.data.length;
      ({ index: lastIndex, term: lastTerm } = entry);
    }
    this.state = { lastIndex, lastTerm, hardState, snapshot: snapshot ?? this.state.snapshot };
    this.#callbacks.save(batch, done);
  }

  release(index: RaftIndex): void {
    this.#retain(this.entriesAfter(index));
  }

  #retain(entries: Entry[]): void {
    this.#entries = entries;
    this.sizeBytes = entries.reduce((sum, { data }) => sum + data.length, 0);
  }

  close(): Promise<void> {
    return new Promise((resolve) => this.#callbacks.save({ entries: [], mustSync: false }, () => resolve()));
  }
}
