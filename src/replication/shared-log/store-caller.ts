/**
 * Performs the calls to the store that a `LogNode` requests, one at a time, and passes their results back to
 * it.
 */

import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Cluster } from "../../state/membership/cluster.ts";
import { formatId } from "../../state/membership/member.ts";
import type { LogNode, StoreCall } from "./log-node.ts";
import { CorruptLogError, type LogRead, type LogStore, LogStoreError, readAfter } from "./log-store.ts";
import { settleMove, showsRestore } from "./restore.ts";
import type { StoreMonitor } from "./store-monitor.ts";

/** Minimum interval between two warnings about failing calls. */
const warnIntervalMs = 5000;

export interface StoreCallerOptions {
  readonly node: LogNode;
  readonly store: LogStore;
  /** The most that one read of the log returns. */
  readonly readBytesMax: number;
  readonly cluster: Pick<Cluster, "id">;
  readonly monitor: StoreMonitor;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random64: () => bigint;
  /**
   * Runs `input` unless the member has stopped, and then handles the node's outputs. An error from `input`
   * stops the member.
   */
  readonly run: (input: () => void) => void;
}

export class StoreCaller {
  readonly #options: StoreCallerOptions;
  #completedCallStartMs = 0;
  #receivedBytes = 0;
  /** A success does not reset this time: on a full disk, reads succeed between the failing appends. */
  #nextWarningMs = Number.NEGATIVE_INFINITY;
  /** Whether the current outage of the store has been logged. */
  #hasWarned = false;

  constructor(options: StoreCallerOptions) {
    this.#options = options;
  }

  /**
   * When the latest successful call started, on the wall clock. Its result covers every entry that was
   * committed by then.
   */
  get completedCallStartMs(): number {
    return this.#completedCallStartMs;
  }

  start(call: StoreCall): void {
    const { node, store } = this.#options;

    if (call.kind === "read") {
      this.#perform(
        call,
        () => this.#read(call.after),
        (read) => node.readCompleted(read),
      );
      return;
    }

    const { kind, record, previousTerm } = call;
    const endsRepair = kind === "repair" && record.lastIndex === node.last.index;
    if (endsRepair) this.#warnAboutRepair(record.lastIndex);

    this.#perform(
      call,
      () => store.append(record, previousTerm),
      (isAppended) => node.appendCompleted(isAppended),
    );
  }

  /** Call before each tick of the node, which would otherwise take a long download for an outage. */
  reportProgress(): void {
    const { node, store } = this.#options;
    if (store.receivedBytes !== this.#receivedBytes) node.callProgressed();
    this.#receivedBytes = store.receivedBytes;
  }

  #perform<Result>(call: StoreCall, send: () => Promise<Result>, report: (result: Result) => void): void {
    const { monitor, clock, run } = this.#options;
    const startMs = clock.wallMs();

    const completed = (result: Result) => {
      this.#succeeded(startMs);
      report(result);
    };
    monitor.measure(call, send()).then(
      (result) => run(() => completed(result)),
      (error: Error) => run(() => this.#failed(error)),
    );
  }

  async #read(after: RaftIndex): Promise<LogRead> {
    const { node, store, readBytesMax, cluster } = this.#options;
    const read = await readAfter(store, after, readBytesMax, node.isLeader);

    // Another cluster's log counts as an outage: it may have been created by accident, and this member may
    // hold the only data.
    checkCluster(store, read.clusterId, cluster.id);
    if (read.move === undefined) return read;

    // The database has failed over or was restored. A restore must be marked in the log before the node sees
    // it (restore.ts). After a failover, the node itself compares the log with what this member has applied.
    await settleMove(this.#options, (tail) => showsRestore(tail, after));
    return this.#read(after);
  }

  #succeeded(startMs: number): void {
    this.#completedCallStartMs = startMs;
    if (this.#hasWarned) this.#options.logger.info("the shared log is available again");
    this.#hasWarned = false;
  }

  /**
   * Even a permanent error is retried: an operator may fix a password or a privilege while the member serves
   * stale reads.
   */
  #failed(error: Error): void {
    const isOutage = error instanceof LogStoreError && !(error instanceof CorruptLogError);
    if (!isOutage) throw error;

    const { node, clock, logger } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#nextWarningMs) {
      this.#nextWarningMs = nowMs + warnIntervalMs;
      this.#hasWarned = true;
      logger.warn("the shared log is unavailable; retrying", { error: error.message });
    }
    node.callFailed();
  }

  #warnAboutRepair(lastIndex: RaftIndex): void {
    this.#options.logger.warn("appending again the entries that the shared log has lost", {
      "last-index": lastIndex,
      advice:
        "to restore the database instead, stop all members, restore it, and run `etclite utl mark-restored`",
    });
  }
}

/**
 * @throws LogStoreError, permanent, unless the log that was found in `store` belongs to the same cluster as
 * this member's data.
 */
export function checkCluster(store: LogStore, found: bigint | undefined, expected: bigint): void {
  if (found === expected) return;
  const contents = found === undefined ? "no log" : `the log of cluster ${formatId(found)}`;
  throw new LogStoreError(
    `${store.displayName} has ${contents}, but this member's data belongs to cluster ${formatId(expected)}: check --shared-log, ` +
      "or restore the database. To join the cluster at that URL, start with an empty data directory. To keep this member's data, " +
      "start it with --force-new-cluster and without --shared-log",
    { isPermanent: true },
  );
}
