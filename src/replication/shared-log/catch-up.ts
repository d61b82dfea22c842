/**
 * Brings the store of a starting member close to the end of the log, from the snapshots and the records that
 * are intact.
 */

import type { Entry } from "../../codec/raftpb/entry.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import { Replay } from "../raft/start/replay.ts";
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
  /** Wraps the download of a snapshot of `bytes`, to report a lack of disk space. */
  readonly withSpace?: ((bytes: number, download: () => Promise<void>) => Promise<void>) | undefined;
}

/**
 * Applies most of the log to the store. A member needs the end of the log to choose its ID, and would
 * otherwise download all of it twice. Stops without an error at anything unusual, which the running member
 * then meets and has a remedy for. `check` throws if a read comes from another log.
 * @throws LogStoreError, or the signal's abort reason. The progress is kept.
 */
export async function applyBacklog(options: CatchUpOptions, check: (read: LogRead) => void): Promise<void> {
  const { store, stores, clock, logger, tailBytes = 64 * 1024 } = options;
  const report = progressReporter(options);
  let { appliedIndex: index, appliedTerm: term } = stores.current.position;
  let replay: Replay | undefined;

  // Resolves with false if an entry cannot be applied. The replay is then abandoned.
  const tryApply = async (entries: readonly Entry[]): Promise<boolean> => {
    try {
      replay ??= new Replay({ backend: stores.current, clock, logger, votersAfter: idsAfter });
      for (const entry of entries) await replay.apply(entry);
      return true;
    } catch {
      await replay?.abandon();
      replay = undefined;
      return false;
    }
  };

  try {
    let reading = readAfter(store, index, 2 * tailBytes);
    for (let isLast = false; !isLast;) {
      const read = await reading;
      check(read);
      if (!continues(read, index, term)) return;

      // The next batch is downloaded while this one is applied.
      const { records, end } = read;
      isLast = records.at(-1)!.lastIndex === end.index;
      if (!isLast) reading = readAfter(store, records.at(-1)!.lastIndex, batchBytes);
      reading.catch(() => {});

      const unapplied = records.filter(({ lastIndex }) => lastIndex > index);
      const due = isLast ? withoutTail(unapplied, bytesOf(records) - tailBytes) : unapplied;
      for (const record of due) {
        const isApplied = await tryApply(decodeRecord(record).filter((entry) => entry.index > index));
        if (!isApplied) return;
        ({ lastIndex: index, term } = record);
      }
      if (due.length < unapplied.length) return;

      report("applying the shared log", { index, "commit-index": end.index });
    }
  } finally {
    await replay?.finish().catch(() => {});
  }
}

/** Whether `read` has entries after `index`, and starts with the record that holds that entry in `term`. */
function continues({ records, end }: LogRead, index: number, term: number): boolean {
  if (records.length === 0 || end.index <= index) return false;
  return index === 0 || records[0]!.term === term;
}

const bytesOf = (records: LogRead["records"]): number =>
  records.reduce((sum, { data }) => sum + data.length, 0);

/** Returns the records that start within the first `bytes`. */
function withoutTail(records: LogRead["records"], bytes: number): LogRead["records"] {
  let offset = 0;
  for (const [at, { data }] of records.entries()) {
    if (offset >= bytes) return records.slice(0, at);
    offset += data.length;
  }
  return records;
}

/** Imports snapshots, and has the leader replace those that are corrupt. */
export class SnapshotLoader {
  readonly #options: CatchUpOptions;
  /**
   * The uploads that this process has found corrupt. Another process's verdict may be wrong, so it only
   * changes the order.
   */
  readonly #rejected = new Set<string>();

  constructor(options: CatchUpOptions) {
    this.#options = options;
  }

  /**
   * Fills the next store from the first intact snapshot that includes `index`. Resolves to false if there is
   * none.
   */
  async load(snapshots: readonly StoredSnapshot[], index: number): Promise<boolean> {
    const { stores, withSpace = (_bytes, download) => download() } = this.#options;

    for (const snapshot of snapshots) {
      if (snapshot.position.index < index || this.#rejected.has(snapshot.id)) continue;
      try {
        await withSpace(snapshot.bytes, () => downloadSnapshot(snapshot, this.#options));
        return true;
      } catch (error) {
        if (!(error instanceof CorruptLogError)) {
          // The member may wait for hours, and must not keep its disk full meanwhile.
          await stores.dropNext().catch(() => {});
          throw error;
        }
        await stores.dropNext();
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
