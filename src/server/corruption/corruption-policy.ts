/**
 * Decides what a member does about corruption in its own backend. docs/corruption.md states the policy for operators.
 *
 * Reads need no decision: they fail with the backend's error. Applying an entry does, because every replica, and every replay of
 * the log, must reach the same outcome. Only a single member may reject an entry, and only after it has recorded that durably.
 */
import type { Backend, CorruptionJournal, CorruptionRecord } from "../../backend/backend.ts";
import type { BackendCorruptError } from "../../backend/errors.ts";
import { CorruptionError, EtcdError, GrpcCode } from "../../errors/etcd-error.ts";
import type { Clock } from "../../lib/clock.ts";
import type { RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import type { Pause } from "../../lib/steps.ts";
import type { Cluster } from "../../membership/cluster.ts";
import type { MvccStore } from "../../mvcc/store.ts";
import type { EntryRejections } from "../../state/apply/apply-context.ts";

/** Minimum interval between log messages, so that client retries do not flood the server log. */
const logIntervalMs = 60_000;
/** Bounds the journal and its copy in memory. Beyond it, all writes are rejected before they reach the log. */
const rejectedEntriesMax = 1_000_000;

export interface CorruptionPolicyOptions {
  readonly cluster: Pick<Cluster, "localId" | "members">;
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly logger: Logger;
  /** Whether a member with peers replaces its data with theirs (`--replace-damaged-data`). */
  readonly replacesData: boolean;
  /** Whether the store is the cache of a shared log. It is then always replaced, as if the member had peers. */
  readonly isCache?: boolean | undefined;
  /** The last index of the WAL at startup. A previous process may have acknowledged the entries up to it. */
  readonly replayedIndex: RaftIndex;
  /** Stops the server. The process then replaces its data, or stays up only to report the error. */
  readonly halt: (error: Error) => void;
}

export class CorruptionPolicy implements EntryRejections {
  readonly #options: CorruptionPolicyOptions;
  #journal: CorruptionJournal | undefined;
  #store: Pick<MvccStore, "dropCaches"> | undefined;
  #alarm: string | undefined;
  readonly #rejected = new Set<number>();
  /**
   * Maps each corrupt row that has caused a rejection to the index of the first entry that it caused to be
   * rejected.
   */
  readonly #causes = new Map<string, number>();
  /** The error that stopped the backend from accepting further generations. */
  #writeFailure: BackendCorruptError | undefined;
  #nextLogMs = Number.NEGATIVE_INFINITY;

  constructor(options: CorruptionPolicyOptions) {
    this.#options = options;
  }

  /** The first error since the alarm was last disarmed, or undefined if there is none. Survives restarts. */
  get alarm(): string | undefined {
    return this.#alarm;
  }

  /** Starts to monitor the backend in use, and discards the state of the previous one. */
  attach(backend: Backend, store: Pick<MvccStore, "dropCaches">): void {
    const journal = backend.corruptionJournal;
    this.#journal = journal;
    this.#store = store;
    this.#alarm = undefined;
    this.#writeFailure = undefined;
    this.#rejected.clear();
    this.#causes.clear();
    for (const record of journal?.records ?? []) this.#load(record);
    if (this.#alarm !== undefined) this.#respond(new CorruptionError(this.#alarm));
    backend.onCorruption?.((error) => {
      if (this.#journal === journal) this.detected(error);
    });
  }

  /** Raises the alarm. The alarm is local: unlike a replicated CORRUPT alarm, it blocks no request. */
  detected(error: BackendCorruptError): void {
    if (this.#alarm === undefined) this.#record({ event: "detected", error: error.message });
    this.#respond(error);
  }

  /** Clears the alarm until corruption is detected again. Has no effect while the backend is unwritable. */
  disarm(): void {
    if (this.#alarm !== undefined && this.#writeFailure === undefined) this.#record({ event: "disarmed" });
  }

  hasRejectedBefore(index: RaftIndex): boolean {
    const [first = index] = this.#rejected;
    return first < index;
  }

  isRejected(index: RaftIndex): boolean {
    return this.#rejected.has(index);
  }

  reject(index: RaftIndex, error: BackendCorruptError): Pause {
    this.detected(error);
    // A replayed entry that is not in the journal may have been acknowledged before the row became corrupt. If the row had
    // already caused a rejection, the entry cannot have succeeded: the previous process was killed before it rejected it.
    // This does not hold for errors from SQLite, which name no row and need not recur.
    const wasKnown = error.cause === undefined && (this.#causes.get(error.location) ?? index) < index;
    const mayBeAcknowledged = index <= this.#options.replayedIndex && !wasKnown;
    if (!this.isSingleMember || mayBeAcknowledged) throw error;
    const record = { event: "rejected", index, location: error.location } as const;
    this.#load(record);
    return new Promise((resolve) => {
      (this.#journal?.append(record) ?? Promise.resolve()).then(resolve, () => this.#options.halt(error));
    });
  }

  /**
   * Call when the backend failed to write a generation. A single member continues with its changes in memory
   * and in the WAL; a member with peers halts.
   */
  writeFailed(error: BackendCorruptError): void {
    this.detected(error);
    if (this.isSingleMember) this.#writeFailure = error;
    else this.#options.halt(error);
  }

  /** The error for new writes once a corrupt member has no capacity left for them, otherwise undefined. */
  writeError(hasOverlayCapacity: boolean): EtcdError | undefined {
    const isFull = this.#writeFailure !== undefined && !hasOverlayCapacity;
    if (!isFull && this.#rejected.size < rejectedEntriesMax) return undefined;
    return new EtcdError(
      GrpcCode.dataLoss,
      `etclite: the member is corrupt and accepts no more writes until \`etclite utl repair\` is run: ${this.#alarm}`,
    );
  }

  get isSingleMember(): boolean {
    const { cluster, isCache } = this.#options;
    const members = cluster.members();
    return !isCache && members.length === 1 && members[0]!.id === cluster.localId;
  }

  #respond(error: CorruptionError): void {
    const { clock, logger, replacesData, isCache, halt } = this.#options;
    const nowMs = clock.monotonicMs();
    if (nowMs >= this.#nextLogMs) {
      this.#nextLogMs = nowMs + logIntervalMs;
      const remedy = this.isSingleMember
        ? "stop the member and run `etclite utl repair`"
        : isCache
          ? "none: the member rebuilds its data from the shared log"
          : "replace the member";
      logger.error("detected corruption in the backend", { error: error.message, remedy });
    }
    if (isCache || (replacesData && !this.isSingleMember)) halt(error);
  }

  #record(record: CorruptionRecord): void {
    this.#load(record);
    this.#journal?.append(record).catch((error: Error) => {
      this.#options.logger.warn("failed to record the corruption alarm", { error: error.message });
    });
  }

  #load(record: CorruptionRecord): void {
    if (record.event !== "rejected") {
      this.#alarm = record.event === "detected" ? record.error : undefined;
      return;
    }
    this.#rejected.add(record.index);
    if (!this.#causes.has(record.location)) this.#causes.set(record.location, record.index);
    // A cache must not let a later entry succeed that would fail in a replay.
    this.#store?.dropCaches();
  }
}
