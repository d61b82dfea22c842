/**
 * Applies committed entries to an offline store exactly as a member would. A restore uses this to roll a
 * snapshot forward to the recovery point. There are no clients or peers, and leases do not expire.
 */
import { AuthState } from "../../auth/auth-state.ts";
import type { Backend, BackendPosition } from "../../backend/backend.ts";
import { Lessor, minLeaseTtlSeconds } from "../../lease/lessor.ts";
import type { Clock } from "../../lib/clock.ts";
import { type ClusterId, noMember, type Revision } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { type ConfState, type Entry, emptyConfState } from "../../lib/raft-entry.ts";
import { finish } from "../../lib/steps.ts";
import { Cluster } from "../../membership/cluster.ts";
import { MvccStore } from "../../mvcc/store.ts";
import { applyChange } from "../../raft/confchange/changer.ts";
import { Alarms } from "../../requests/alarm/alarms.ts";
import { Authentication, noTokens } from "../../server/auth/authentication.ts";
import { Applier } from "../../state/apply/applier.ts";
import type { ApplyContext, EntryRejections } from "../../state/apply/apply-context.ts";
import { loadState } from "../../state/load-state.ts";
import { StoreWriter } from "../../state/store/store-writer.ts";

export interface ReplayOptions {
  /** Contains the state up to some applied index. */
  readonly backend: Backend;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly rejections?: EntryRejections;
}

const mebibyte = 1024 * 1024;
const limits = { generationBytes: 4 * mebibyte, generationDelayMs: 1000, overlayBytesMax: 16 * mebibyte };
const caches = { cacheBytes: 4 * mebibyte, rowCacheBytes: 0 };
/** Number of entries between two checks for buffered changes to write. */
const entriesPerWriteCheck = 64;
/** The default election timing, from which the minimum lease TTL is derived. */
const defaultTiming = { heartbeatMs: 100, electionTicks: 10 };

export class Replay {
  readonly #backend: Backend;
  readonly #store: MvccStore;
  readonly #applier: Applier;
  readonly #writer: StoreWriter;
  readonly #compactionSignal = { aborted: false };
  #compaction: Promise<unknown> | undefined;
  #sinceWriteCheck = 0;
  /** Set when `applyWithin` has excluded an entry. That entry's effects exist only in memory. */
  #hasExcludedEntry = false;
  /** Resolves when the writer has capacity again; rejects if writing has failed. */
  #capacity: PromiseWithResolvers<void> | undefined;
  #failure: Error | undefined;

  constructor({ backend, clock, logger, rejections }: ReplayOptions) {
    const lessor = new Lessor({ minTtlSeconds: minLeaseTtlSeconds(defaultTiming) });
    const cluster = new Cluster(0n as ClusterId, noMember, Number.POSITIVE_INFINITY);
    const state = { cluster, lessor, alarms: new Alarms(), auth: new AuthState() };
    this.#backend = backend;
    this.#store = new MvccStore({ ...caches, backend, leases: lessor });
    const confState = finish(loadState(this.#store, state, logger)) ?? emptyConfState;
    this.#applier = new Applier({ ...this.#context({ ...state, confState }, clock, logger), rejections });
    this.#writer = new StoreWriter({
      store: this.#store,
      backend,
      clock,
      limits,
      entriesMax: Number.POSITIVE_INFINITY,
      recordTimes: noop,
      onFatal: (error) => this.#failed(error),
      onFull: noop,
      onCapacity: () => this.#capacity?.resolve(),
      onWritten: () => this.#compact(),
      onCommitTime: noop,
    });
  }

  #context(
    state: {
      readonly cluster: Cluster;
      readonly lessor: Lessor;
      readonly alarms: Alarms;
      readonly auth: AuthState;
      confState: ConfState;
    },
    clock: Clock,
    logger: Logger,
  ): ApplyContext {
    const { cluster, lessor, alarms, auth } = state;
    return {
      store: this.#store,
      cluster,
      lessor,
      alarms,
      logger,
      auth: new Authentication(
        { auth, authentication: noTokens, logger, clock },
        { appliedIndex: () => this.#store.position.appliedIndex, linearizable: noop, onReady: noop },
      ),
      proposals: { find: () => undefined, finish: noop },
      leaseClockMs: () => 0,
      hasSpaceFor: () => true,
      onNoSpace: noop,
      applyConfChange: (change) => {
        state.confState = applyChange(state.confState, change);
        return state.confState;
      },
      onMembershipChange: noop,
      onLeaderEntry: noop,
      onCompaction: noop,
      onLeaseRevoked: noop,
      onApplied: noop,
    };
  }

  /** The position after all accepted entries. */
  get position(): BackendPosition {
    return this.#hasExcludedEntry ? this.#backend.position : this.#store.position;
  }

  /**
   * Applies the next entry.
   * @throws Error if the entry is out of sequence or cannot be applied.
   */
  apply(entry: Entry): void {
    this.#applyNext(entry);
    if (++this.#sinceWriteCheck < entriesPerWriteCheck) return;
    this.#sinceWriteCheck = 0;
    this.#writer.applied();
  }

  /**
   * Applies the entry unless it produces a revision above `revision`, and returns whether it was applied.
   * After a false result the replay accepts no more entries.
   *
   * A transaction or deletion may change nothing, which is known only after applying it. All earlier entries
   * are therefore flushed first, and this one stays in memory until its revision has been checked.
   */
  async applyWithin(revision: Revision, entry: Entry): Promise<boolean> {
    await this.#writer.flush();
    this.#applyNext(entry);
    if (this.#store.revision <= revision) return true;
    this.#hasExcludedEntry = true;
    await this.#writer.halt();
    return false;
  }

  #applyNext(entry: Entry): void {
    const { appliedIndex } = this.#store.position;
    if (entry.index !== appliedIndex + 1) {
      throw new Error(`entry ${entry.index} cannot be applied to a store that ends at ${appliedIndex}`);
    }
    const rest = this.#applier.apply(entry);
    if (rest !== undefined) finish(rest);
  }

  /**
   * Returns a promise to await before the next entry, or undefined if the writer has capacity. Rejects if the
   * store cannot be written.
   */
  waitForCapacity(): Promise<void> | undefined {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#writer.hasCapacity) return undefined;
    this.#capacity = Promise.withResolvers<void>();
    return this.#capacity.promise;
  }

  /** Flushes everything to the backend and stops writing. */
  async finish(): Promise<void> {
    await this.#writer.flush();
    await this.#writer.stop();
    this.#compactionSignal.aborted = true;
    await this.#compaction;
  }

  /**
   * Runs physical compaction. Without it, the store would keep every version that the cluster has compacted
   * since the snapshot.
   */
  #compact(): void {
    const { compactRevision, compactedRevision } = this.#backend.position;
    if (this.#compaction !== undefined || this.#compactionSignal.aborted) return;
    if (compactRevision <= 0 || compactedRevision >= compactRevision) return;
    this.#compaction = this.#backend
      .compact(compactRevision, this.#compactionSignal)
      .catch((error: Error) => this.#failed(error))
      .finally(() => {
        this.#compaction = undefined;
      });
  }

  #failed(error: Error): void {
    this.#failure ??= error;
    this.#capacity?.reject(this.#failure);
  }
}

function noop(): void {
  // A replay has no listeners.
}
