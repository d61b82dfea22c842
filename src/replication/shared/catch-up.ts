/** Brings the store of a starting member close to the end of the log, from the snapshots and the records that are intact. */

import type { RaftIndex } from "../../lib/ids.ts";
import { Replay } from "../raft/replay.ts";
import { CorruptLogError, type LogRead, type LogStore, readAfter, type StoredSnapshot } from "./log-store.ts";
import { idsAfter } from "./members.ts";
import { decodeRecord } from "./record.ts";
import { type DownloadOptions, downloadSnapshot, progressReporter } from "./snapshots.ts";

/** Large enough to hide a round trip, and small enough for PostgreSQL's default `work_mem`. */
const batchBytes = 2 * 1024 * 1024;

export interface CatchUpOptions extends DownloadOptions {
  readonly store: LogStore;
  /** This much of the end of the log is not applied. Default: 64 KiB. */
  readonly tailBytes?: number;
}

/**
 * Applies most of the log to the store. A member needs the end of the log to choose its ID, and would otherwise download all
 * of it twice. Stops without an error at anything unusual, which the running member then meets and has a remedy for.
 * `check` throws if a read comes from another log.
 * @throws LogStoreError, or the signal's abort reason. The progress is kept.
 */
export async function applyBacklog(options: CatchUpOptions, check: (read: LogRead) => void): Promise<void> {
  const { store, stores, clock, logger, tailBytes = 64 * 1024 } = options;
  const report = progressReporter(options);
  let { appliedIndex: index, appliedTerm: term } = stores.current.position;
  let replay: Replay | undefined;
  try {
    let reading = readAfter(store, index, 2 * tailBytes);
    for (let isLast = false; !isLast; ) {
      const read = await reading;
      check(read);
      const { records, end } = read;
      if (records.length === 0 || end.index <= index || (index > 0 && records[0]!.term !== term)) return;
      isLast = records.at(-1)!.lastIndex === end.index;
      if (!isLast) reading = readAfter(store, records.at(-1)!.lastIndex, batchBytes);
      reading.catch(() => {});
      let bytesLeft = isLast
        ? records.reduce((sum, { data }) => sum + data.length, 0)
        : Number.POSITIVE_INFINITY;
      for (const record of records.filter(({ lastIndex }) => lastIndex > index)) {
        if (bytesLeft <= tailBytes) return;
        bytesLeft -= record.data.length;
        const entries = decodeRecord(record).filter((entry) => entry.index > index);
        try {
          replay ??= new Replay({ backend: stores.current, clock, logger, votersAfter: idsAfter });
          for (const entry of entries) await replay.apply(entry);
        } catch {
          await replay?.abandon();
          replay = undefined;
          return;
        }
        ({ lastIndex: index, term } = record);
      }
      report("applying the shared log", { index, "commit-index": end.index });
    }
  } finally {
    await replay?.finish().catch(() => {});
  }
}

/** Imports snapshots, and has the leader replace those that are corrupt. */
export class SnapshotLoader {
  readonly #options: CatchUpOptions;
  /** The uploads that this process has found corrupt. Another process's verdict may be wrong, so it only changes the order. */
  readonly #rejected = new Set<string>();

  constructor(options: CatchUpOptions) {
    this.#options = options;
  }

  /** Fills the next store from the first intact snapshot that includes `index`. Resolves to false if there is none. */
  async load(snapshots: readonly StoredSnapshot[], index: number): Promise<boolean> {
    for (const snapshot of snapshots) {
      if (snapshot.position.index < index || this.#rejected.has(snapshot.id)) continue;
      try {
        await downloadSnapshot(snapshot, this.#options);
        return true;
      } catch (error) {
        if (!(error instanceof CorruptLogError)) throw error;
        await this.#options.stores.dropNext();
        await this.report(snapshot.position.index, error);
        this.#rejected.add(snapshot.id);
      }
    }
    return false;
  }

  async report(index: RaftIndex, { message: error }: CorruptLogError): Promise<void> {
    const { store, logger } = this.#options;
    logger.warn("found corruption in the shared log; requesting a new snapshot from the leader", { error });
    await store.reportCorruption(index);
  }
}
