/**
 * The replicated state machine: applies committed entries to keys, leases, members, alarms and auth state,
 * writes the result to the backend, and exports and imports snapshots. It knows nothing about how entries are
 * committed. The server, the offline restore and the simulation all use this class. See DESIGN.md.
 */

import type { ConfChange, ConfChangeV2 } from "../codec/conf-change.ts";
import type { EtcdError } from "../codec/errors/etcd-error.ts";
import { errors } from "../codec/errors/table.ts";
import type { ConfState, Entry } from "../codec/raftpb/entry.ts";
import type { ByteLimit } from "../lib/byte-limit.ts";
import type { Clock } from "../lib/clock.ts";
import { formatGoDuration } from "../lib/go-duration.ts";
import type { LeaseId, RaftIndex, Term } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { Applier, isPermitted } from "./apply/applier.ts";
import type { ApplyContext, EntryRejections } from "./apply/apply-context.ts";
import { ApplyLoop } from "./apply/apply-loop.ts";
import { ApplyTimer } from "./apply/apply-timer.ts";
import { reportLargeEntry } from "./apply/large-entry.ts";
import { type Proposal, Proposals } from "./apply/proposal.ts";
import type { AuthState } from "./auth/auth-state.ts";
import { CooperativeScheduler } from "./cooperative-scheduler.ts";
import type { Lessor } from "./lease/lessor.ts";
import { createStore, type LoadedState, loadConfirmed, loadState } from "./load-state.ts";
import type { Cluster } from "./membership/cluster.ts";
import type { ServerMetrics } from "./metrics/server-metrics.ts";
import type { MvccStore } from "./mvcc/store.ts";
import { WatchHub } from "./mvcc/watch/watch-hub.ts";
import type { DiskSpaceMonitor } from "./persistence/disk-space-monitor.ts";
import {
  PersistentStore,
  type PersistentStoreOptions,
  type PersistentStoreSettings,
} from "./persistent-store.ts";
import type { Alarms } from "./requests/alarm/alarms.ts";
import type { ApplyState } from "./requests/apply-state.ts";
import type { ProposedRequest } from "./requests/request-kind.ts";
import type { BackendPair } from "./snapshot/backend-pair.ts";
import type { DatabaseSnapshot, SnapshotReader } from "./snapshot/database-snapshot.ts";
import { fillNextStore, type SnapshotFile } from "./snapshot/next-store.ts";
import { WatchDriver } from "./watch-driver.ts";

export interface StateMachineSettings extends PersistentStoreSettings {
  /** Size limit of the store's cache of hot values. */
  readonly cacheBytes: ByteLimit;
  /** Size limit of the store's row cache for large ranges. */
  readonly rowCacheBytes: ByteLimit;
  /** See `CacheLimits`. */
  readonly prevKvBytesMax?: ByteLimit;
  /** `--warning-apply-duration`: slower applies are logged. */
  readonly warningApplyDurationMs: number;
  /** See `StoreSettings`. */
  readonly hasExpiryTimes?: boolean | undefined;
}

export interface StateMachineOptions {
  /** The state that was loaded from `stores.current`. */
  readonly state: LoadedState;
  readonly stores: BackendPair;
  readonly diskSpace: DiskSpaceMonitor;
  readonly settings: StateMachineSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** Returns 64 random bits, from which proposal IDs start. */
  readonly random64: () => bigint;
}

/**
 * The owner of a state machine: a server or an offline tool. Nothing here influences the replicated state, so
 * an owner without clients implements only `failed`.
 */
export interface StateObserver {
  /** Tokens and open streams. */
  readonly auth?: ApplyState["auth"];
  /** If undefined, corruption is always fatal. */
  readonly rejections?: EntryRejections | undefined;
  /** Returns the unused part of the quota. Slow readers may delay a compaction only while enough is left. */
  quotaLeftBytes?(): number;
  /** Called before a store is first used: during construction, and when a snapshot is installed. */
  storeOpened?(backend: Backend, store: MvccStore): void;
  /** Called when a snapshot has replaced the entire state. */
  stateReplaced?(): void;
  /** See `PersistentStoreOptions.onCorruptWrite`. Default: `failed`. */
  corruptWrite?: PersistentStoreOptions["onCorruptWrite"];
  /** Called when a local proposal completes, before its caller is notified. */
  proposalCompleted?(proposal: Proposal, error: EtcdError | undefined, result: unknown): void;
  readonly onReplay?: ApplyContext["onReplay"];
  readonly onGuestWrite?: ApplyContext["onGuestWrite"];
  readonly withMemory?: ApplyContext["withMemory"];
  readonly onSeal?: PersistentStoreOptions["onSeal"];
  /** @see ApplyState.leaseClockMs */
  leaseClockMs?(): number;
  leaseRevoked?(id: LeaseId): void;
  /** @see ApplyState.hasSpaceFor */
  hasSpaceFor?(bytes: number): boolean;
  /** @see DiskAdmissionOptions.diskFullError */
  diskFullError?(proposal: Proposal): EtcdError;
  /** @see DiskAdmissionOptions.delaysRejection */
  delaysRejection?(): boolean;
  /** Raises the NOSPACE alarm, then calls `then`. */
  raiseNoSpace?(then: () => void): void;
  /** An entry could not be applied or written. The state machine makes no further progress. */
  failed(error: Error): void;
}

/** The callbacks through which the state machine reports to the source of its entries. */
export interface EntrySource {
  /** Applies a validated membership change to the log, and returns the configuration to store with it. */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState;
  /** All entries up to `index` are applied. */
  entriesApplied?(index: RaftIndex): void;
  /** All entries up to `index` are in the backend. They are durable after its next sync. */
  entriesWritten?(index: RaftIndex): void;
  /** The empty entry with which a leader starts `term` was applied. */
  leaderEntryApplied?(term: Term): void;
  /** A member was added, updated or removed, or the cluster version changed. */
  membershipChanged?(): void;
  /** While `isOn`, the backend cannot keep up, and the source should stop delivering entries. */
  setBackpressure?(isOn: boolean): void;
  /** Whether proposals must wait until the source has trimmed its log. */
  isLogFull?(): boolean;
  /** Whether the entries being applied may have been committed more than a second ago. */
  isBehind?(): boolean;
  /** Called when disk space is short. Resolves to whether the source has freed any space. */
  reclaimDiskSpace?(): Promise<boolean>;
}

/** Minimum free space in the store that justifies a defragmentation on a full disk. */
const reclaimBytesMin = 1024 * 1024;

export class StateMachine {
  readonly cluster: Cluster;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  /** The local proposals that wait for their entries to be applied. */
  readonly proposals: Proposals;
  readonly scheduler: CooperativeScheduler;
  readonly watchHub: WatchHub;
  readonly #options: StateMachineOptions;
  readonly #observer: StateObserver;
  readonly #context: ApplyContext;
  readonly #applyLoop: ApplyLoop;
  readonly #watches: WatchDriver;
  /** Whether a defragmentation waits for a compaction that readers delay. */
  #isDefragmentOwed = false;
  readonly #startedEmpty: boolean;
  #source: EntrySource | undefined;
  #storage: PersistentStore;
  #isStopped = false;
  /** Whether the last `admit` held back a proposal for the disk's space or the overlay's. */
  #isProposalWaiting = false;
  /** Set while the backend's pacing is suspended. */
  #resumePacing: (() => void) | undefined;
  /** Stores that were replaced and are being closed. */
  readonly #retiring = new Set<Promise<void>>();

  constructor(options: StateMachineOptions, observer: StateObserver) {
    const { state, stores, clock, logger, metrics, settings } = options;
    this.#options = options;
    this.#observer = observer;
    this.#startedEmpty = stores.current.position.appliedIndex === 0;
    this.cluster = state.cluster;
    this.lessor = state.lessor;
    this.alarms = state.alarms;
    this.scheduler = new CooperativeScheduler(clock);
    this.watchHub = new WatchHub(state.store, () => clock.monotonicMs());
    this.proposals = new Proposals(
      state.cluster.localId,
      options.random64(),
      observer.proposalCompleted?.bind(observer),
    );
    this.#storage = this.#openStorage(stores.current, state.store);
    const timer = new ApplyTimer({ metrics, logger, warnAfterMs: settings.warningApplyDurationMs });
    const onFatal = (error: Error) => observer.failed(error);
    this.#context = this.#createContext(timer);
    this.#applyLoop = new ApplyLoop(stores.current.position.appliedIndex, {
      clock,
      applier: new Applier(this.#context),
      timer,
      entriesPerClockCheck: timer.entriesPerClockCheck,
      beforeApply: () => this.#storage.writer.beforeApply(),
      onApplied: (index) => this.#applied(index),
      onFatal,
    });
    const onBacklog = () => this.scheduler.throttle();
    this.#watches = new WatchDriver({ hub: this.watchHub, clock, onBacklog, onFatal });
    options.diskSpace.subscribe({
      spareBytes: () => this.#storage.backend.sizes().spareBytes,
      measureSpare: () => this.#measureSpareSpace(),
      deletionBytes: () => this.#storage.backend.sizes().deletionBytes,
      // The database holds each key twice, which the overlay's overhead covers for keys of up to 140 bytes.
      databaseBytes: () => this.#storage.backend.sizes().totalBytes + this.#storage.store.overlayBytes,
      reclaim: () => this.#reclaimDiskSpace(),
    });
  }

  #createContext(timer: ApplyTimer): ApplyContext {
    const { state, logger, metrics, settings, clock } = this.#options;
    const observer = this.#observer;
    return {
      store: state.store,
      lessor: state.lessor,
      cluster: state.cluster,
      alarms: state.alarms,
      auth: observer.auth ?? withoutClients(state.auth),
      proposals: this.proposals,
      rejections: observer.rejections,
      onReplay: observer.onReplay,
      onGuestWrite: observer.onGuestWrite,
      withMemory: observer.withMemory,
      reportLargeEntry: (index, ops) => reportLargeEntry(logger, clock, index, ops),
      logger,
      leaseClockMs: () => observer.leaseClockMs?.() ?? 0,
      hasSpaceFor: (bytes) => observer.hasSpaceFor?.(bytes) ?? true,
      onNoSpace: (then) => observer.raiseNoSpace?.(then),
      onLeaseRevoked: (id) => observer.leaseRevoked?.(id),
      applyConfChange: (change) => this.#source!.applyConfChange(change),
      onMembershipChange: () => this.#source!.membershipChanged?.(),
      onLeaderEntry: (term) => this.#source!.leaderEntryApplied?.(term),
      beforeCompaction: () => this.#watches.deliverDelayed(),
      onCompaction: (revision, previous) => {
        if (!settings.isOffline) this.#storage.hashes.scheduled(revision, previous);
      },
      onRevisionJump: () => this.watchHub.restore(this.#storage.store),
      onApplied: (proposed, error, result) => {
        if (!error) proposed.kind.count(metrics, proposed.request, result);
        timer.add(proposed, error);
      },
    };
  }

  #openStorage(backend: Backend, store: MvccStore): PersistentStore {
    const observer = this.#observer;
    observer.storeOpened?.(backend, store);
    return new PersistentStore({
      ...this.#options,
      backend,
      store,
      scheduler: this.scheduler,
      proposals: this.proposals,
      diskFullError: (proposal) => observer.diskFullError?.(proposal) ?? errors.noSpace(),
      delaysRejection: () => observer.delaysRejection?.() ?? false,
      quotaLeftBytes: () => observer.quotaLeftBytes?.() ?? Number.POSITIVE_INFINITY,
      isBehind: () => this.#source?.isBehind?.() ?? false,
      isSoleVoter: () => this.cluster.voters().length === 1,
      onBackpressure: (isOn) => {
        this.#source?.setBackpressure?.(isOn);
        this.updatePacing();
      },
      onSeal: observer.onSeal,
      onWritten: (index) => {
        this.#source?.entriesWritten?.(index);
        this.#options.diskSpace.pollIfOutgrown();
        // The proposal may have expired. If not, it is offered again.
        this.#isProposalWaiting = false;
        this.updatePacing();
      },
      onCorruptWrite: observer.corruptWrite?.bind(observer) ?? ((error) => observer.failed(error)),
      onFatal: (error) => {
        // Shutdown aborts the writes that wait for disk space. Their entries are still in the log.
        if (!(this.#isStopped && this.#options.diskSpace.isFull)) observer.failed(error);
      },
    });
  }

  /** Connects the source of the entries. Must be called once, before `apply`. */
  attach(source: EntrySource): void {
    this.#source = source;
  }

  /** The current store and its background work. Installing a snapshot replaces it, so do not cache it. */
  get storage(): PersistentStore {
    return this.#storage;
  }

  get rejections(): EntryRejections | undefined {
    return this.#observer.rejections;
  }

  /** Index of the last fully applied entry. */
  get appliedIndex(): RaftIndex {
    return this.#applyLoop.applied;
  }

  /**
   * Backpressure: returns how many leading entries may be proposed now, in addition to `pendingBytes` of
   * entries that are not applied yet. The rest must wait for the log, the disk, the backend or watch
   * delivery, and be offered again shortly.
   */
  admit(entries: readonly Entry[], pendingBytes = 0): number {
    if (this.#source?.isLogFull?.()) return 0;

    const { admission, writer } = this.#storage;
    const deliverable = Math.min(this.#watches.admit(entries.length), entries.length);
    const fitting = Math.min(admission.admit(entries, pendingBytes), deliverable);
    const count = writer.admit(fitting < entries.length ? entries.slice(0, fitting) : entries);

    // A full disk rejects proposals instead.
    this.#isProposalWaiting = count < deliverable && !this.#options.diskSpace.isFull;
    this.updatePacing();
    return count;
  }

  /**
   * The backend paces its writes for the sake of new entries, so nothing is paced while entries wait for the
   * backend. A full overlay or log also holds back the entries of peers, which never pass `admit`.
   * Call when `EntrySource.isLogFull` may have changed.
   */
  updatePacing(): void {
    const { backend, writer } = this.#storage;
    const isAwaited = this.#isProposalWaiting || !writer.hasCapacity || this.#source?.isLogFull?.();
    if (isAwaited) {
      this.#resumePacing ??= backend.suspendPacing?.();
      return;
    }

    this.#resumePacing?.();
    this.#resumePacing = undefined;
  }

  /**
   * Applies committed entries, which must directly follow the previous ones. Entries that exceed the time
   * budget of this event-loop iteration are applied in later ones.
   */
  apply(entries: readonly Entry[]): void {
    this.#applyLoop.push(entries);
  }

  /** Calls `run`, possibly synchronously, once `index` is applied. */
  whenApplied(index: RaftIndex, run: () => void): void {
    this.#applyLoop.whenApplied(index, run);
  }

  /** Whether the caller of a request passes the immediate permission checks in the current state. */
  isPermitted(request: ProposedRequest): boolean {
    return isPermitted(this.#context, request);
  }

  #applied(index: RaftIndex): void {
    this.#source!.entriesApplied?.(index);
    this.#watches.applied();
    this.#storage.writer.applied();
    this.#options.diskSpace.pollIfOutgrown();
  }

  /**
   * Opens a snapshot of the state in etcd's database file format.
   * @throws EtcdError `stopped`.
   */
  snapshot(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    return this.#isStopped ? Promise.reject(errors.stopped()) : this.#storage.snapshots.open(reader);
  }

  /**
   * First step of installing a snapshot: builds a durable store from `file` beside the current one.
   * Everything that can fail happens here. Whether or not it succeeds, follow it with `commitRestore` or
   * `abortRestore`.
   * @throws EtcdError `stopped`; any error from reading the file or writing the store.
   */
  async prepareRestore(file: SnapshotFile): Promise<void> {
    // The next store reuses the slot of the previously replaced store.
    await Promise.all(this.#retiring);
    if (this.#isStopped) throw errors.stopped();
    await fillNextStore(this.#options, file);
  }

  /** Removes the prepared store. If that fails, the removal is retried before the next store is created. */
  abortRestore(): Promise<void> {
    return this.#options.stores.dropNext();
  }

  /**
   * Stops applying entries until `commitRestore`. Call as soon as the prepared snapshot is certain to be
   * used.
   */
  pause(): void {
    this.#applyLoop.pause();
  }

  /**
   * Discards the unapplied entries, switches to the prepared store and closes the old one in the background.
   * `onSwitched` is called synchronously with the switch, or not at all if the state machine stops first.
   */
  async commitRestore(onSwitched: () => void): Promise<void> {
    const { stores, state, settings, logger, metrics } = this.#options;
    const old = this.#storage;
    const fields = { "incoming-leader-snapshot-index": stores.next?.position.appliedIndex };
    metrics.snapshotBeingApplied.set(1);
    logger.info("applying snapshot", fields);
    this.#applyLoop.halt();
    await old.halt();
    this.#source!.setBackpressure?.(false);
    if (this.#isStopped) return;
    stores.useNext();
    const { current: backend } = stores;
    const store = createStore(backend, state.lessor, settings);
    try {
      await loadConfirmed(backend, this.#options.clock, () => loadState(store, state, logger));
    } catch (error) {
      // Shutdown does not wait for the load, and closes the new store together with the data directory.
      if (!this.#isStopped) throw error;
    }
    if (this.#isStopped) return backend.close();
    this.#storage = this.#openStorage(backend, store);
    this.#resumePacing = undefined;
    this.#context.store = store;
    this.watchHub.restore(store);
    this.#observer.stateReplaced?.();
    onSwitched();
    this.#source!.membershipChanged?.();
    this.#applyLoop.resume(backend.position.appliedIndex);
    this.#storage.compaction.poke();
    metrics.snapshotBeingApplied.set(0);
    logger.info("applied snapshot", fields);
    this.#retire(old);
  }

  #retire(old: PersistentStore): void {
    const { stores, logger } = this.#options;
    const retired = old
      .retire()
      .then(() => stores.removeOld())
      .catch((error: Error) => logger.warn("failed to remove the replaced store", { error: error.message }))
      .finally(() => this.#retiring.delete(retired));
    this.#retiring.add(retired);
  }

  /**
   * Defragments the backend. If it `isRequested` by an operator, it also erases compacted data, and first
   * completes the compactions that have been applied, which preempts slow reads as a physical compaction
   * does.
   */
  async defragment(isRequested = true): Promise<void> {
    const { clock, logger, metrics } = this.#options;
    const { backend, writer } = this.#storage;
    const startMs = clock.monotonicMs();
    logger.info("starting defragment");
    metrics.defragsInFlight.inc();
    try {
      await writer.flush();
      if (isRequested) await this.#awaitCompaction();
      await backend.defragment(isRequested);
    } catch (error) {
      // Ignore the error if a snapshot replaced and closed the store. The new store is not fragmented.
      if (this.#storage.backend === backend) throw error;
    } finally {
      metrics.defragsInFlight.inc(-1);
    }
    const tookMs = clock.monotonicMs() - startMs;
    metrics.defragSeconds.observe(tookMs / 1000);
    logger.info("finished defragment", { took: formatGoDuration(tookMs) });
  }

  /**
   * Waits for the pending compaction, so that a defragmentation releases its space. If slow readers delay it,
   * neither they nor the operator should fail, so this returns early, and the store is defragmented again
   * after the compaction.
   */
  async #awaitCompaction(): Promise<void> {
    const { compaction, store } = this.#storage;
    const delayed = Promise.withResolvers<"delayed">();
    const compacted = compaction.done(store.compactRevision, () => delayed.resolve("delayed"));
    const outcome = await Promise.race([compacted, delayed.promise]);
    if (outcome !== "delayed" || this.#isDefragmentOwed) return;

    const logger = this.#options.logger;
    logger.info("slow readers delay the compaction; the defragmentation will be repeated after it");
    this.#isDefragmentOwed = true;
    compacted
      .finally(() => {
        this.#isDefragmentOwed = false;
      })
      .then(() => this.defragment())
      .catch((error: Error) => logger.warn("failed to repeat the defragmentation", { error: error.message }));
  }

  /**
   * Call once the member has caught up. One that started empty has received the log faster than it compacts,
   * and its database may be several times as large as its peers'. This releases that space, which the next
   * copy may need.
   */
  async shrinkAfterJoining(): Promise<void> {
    const { backend, compaction, store } = this.#storage;
    if (!this.#startedEmpty || store.compactRevision <= 0) return;
    await compaction.done(store.compactRevision, () => {});
    const { totalBytes, inUseBytes } = backend.sizes();
    if (totalBytes - inUseBytes >= Math.max(inUseBytes, reclaimBytesMin)) await this.defragment(false);
  }

  /** A sync also measures the spare space again. The writer reports its failure. */
  #measureSpareSpace(): Promise<void> {
    return this.#storage.backend.sync().catch(() => {});
  }

  /** Frees old log entries and the store's free pages. Resolves to false if nothing was freed. */
  async #reclaimDiskSpace(): Promise<boolean> {
    const { backend } = this.#storage;
    const isLogShorter = (await this.#source?.reclaimDiskSpace?.()) ?? false;
    await this.#measureSpareSpace();
    const { totalBytes, inUseBytes } = backend.sizes();
    if (totalBytes - inUseBytes < reclaimBytesMin || this.#isStopped) return isLogShorter;
    const { logger } = this.#options;
    logger.info("defragmenting to reclaim disk space", { bytes: totalBytes - inUseBytes });
    try {
      await backend.defragment();
      return true;
    } catch (error) {
      logger.warn("failed to defragment to reclaim disk space", { error: (error as Error).message });
      return isLogShorter;
    }
  }

  /** Rejects further snapshots and abandons a restore in progress. Call after a fatal error. */
  abandon(): void {
    this.#isStopped = true;
  }

  /** Stops all work. With `flush`, all applied entries are written to the backend first. */
  async stop({ flush }: { readonly flush: boolean }): Promise<void> {
    this.#isStopped = true;
    // Writes that wait for disk space can be aborted: they are either in the log or were never acknowledged.
    this.#options.diskSpace.stop();
    await this.#storage.stop({ flush });
    this.#applyLoop.halt();
  }

  /** Closes the stores. Call after `stop`. */
  async close(): Promise<void> {
    await Promise.all(this.#retiring);
    await this.#options.stores.close();
    await this.#storage.backend.close();
  }
}

function withoutClients(state: AuthState): ApplyState["auth"] {
  const ignore = () => {};
  return {
    state,
    onEnabled: ignore,
    recheck: ignore,
    tokens: { assign: ignore, invalidateUser: ignore, disable: ignore },
  };
}
