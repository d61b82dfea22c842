/**
 * Owns the member's storage and the operations on it as a unit: sending it to a lagging peer, and replacing
 * it with a leader's snapshot.
 */

import type { Backend } from "../backend/backend.ts";
import { errors } from "../errors/table.ts";
import type { SnapshotMetadata } from "../lib/raft-entry.ts";
import type { Message } from "../lib/raft-message.ts";
import { MvccStore } from "../mvcc/store.ts";
import type { RaftLoop } from "../replication/raft/raft-loop.ts";
import { type IncomingSnapshot, SnapshotReceiver } from "../replication/raft/receive-snapshot.ts";
import { SnapshotSender } from "../replication/raft/send-snapshot.ts";
import type { ProposalDone, ProposedRequest } from "../requests/request-kind.ts";
import type { CorruptionPolicy } from "../server/corruption/corruption-policy.ts";
import { SpaceQuota } from "../server/propose/space-quota.ts";
import { type EtcdServerDependencies, quotaBytes } from "../server/server-options.ts";
import type { CooperativeScheduler } from "./cooperative-scheduler.ts";
import { loadState } from "./load-state.ts";
import type { DatabaseSnapshot, SnapshotReader } from "./snapshot/database-snapshot.ts";
import { Storage } from "./store/storage.ts";

export interface MemberStorageOptions {
  readonly deps: EtcdServerDependencies;
  readonly scheduler: CooperativeScheduler;
  readonly corruption: Pick<CorruptionPolicy, "attach" | "writeFailed">;
  readonly raftLoop: () => RaftLoop;
  readonly propose: (request: ProposedRequest, done: ProposalDone<unknown>) => void;
  /** Whether the server has stopped accepting requests. */
  readonly isStopped: () => boolean;
  readonly onFatal: (error: Error) => void;
}

/** Minimum free space in the store that justifies a defragmentation on a full disk. */
const reclaimBytesMin = 1024 * 1024;

interface StopOptions {
  readonly flush: boolean;
  readonly beforeClose: () => void;
}

export class MemberStorage {
  readonly #options: MemberStorageOptions;
  readonly quota: SpaceQuota;
  readonly #sender: SnapshotSender;
  readonly #receiver: SnapshotReceiver;
  #current: Storage;
  #isStopping = false;
  /** Stores that were replaced and are being closed. */
  readonly #retiring = new Set<Promise<void>>();

  constructor(options: MemberStorageOptions) {
    this.#options = options;
    const { stores, store } = options.deps;
    this.#current = this.#createStorage(stores.current, store);
    this.#sender = this.#createSender();
    this.#receiver = this.#createReceiver();
    this.quota = this.#createQuota();
    options.deps.diskSpace.reclaim = () => this.#reclaim();
  }

  /** Frees old WAL segments and the store's free pages. Resolves to false if nothing was freed. */
  async #reclaim(): Promise<boolean> {
    const { backend, trimmer } = this.#current;
    const isShorter = await trimmer.trimNow();
    const { totalBytes, inUseBytes } = backend.sizes();
    if (totalBytes - inUseBytes < reclaimBytesMin || this.#isStopping) return isShorter;
    const { logger } = this.#options.deps;
    logger.info("defragmenting to reclaim disk space", { bytes: totalBytes - inUseBytes });
    try {
      await backend.defragment();
      return true;
    } catch (error) {
      logger.warn("failed to defragment to reclaim disk space", { error: (error as Error).message });
      return isShorter;
    }
  }

  #createQuota(): SpaceQuota {
    const { deps, propose } = this.#options;
    const { settings, cluster, logger } = deps;
    return new SpaceQuota({
      quotaBytes: quotaBytes(settings),
      isDiskFull: () => deps.diskSpace.isFull,
      usedBytes: () => this.#current.backend.sizes().inUseBytes + this.#current.store.overlayBytes,
      localId: cluster.localId,
      logger: logger.at("server/propose/space-quota.ts"),
      propose,
    });
  }

  #createStorage(backend: Backend, store: MvccStore): Storage {
    const { deps, scheduler, raftLoop, onFatal, corruption } = this.#options;
    corruption.attach(backend, store);
    const { settings, clock, logger, metrics, node, wal, peers } = deps;
    return new Storage({
      backend,
      store,
      wal,
      node,
      clock,
      logger,
      metrics,
      limits: settings.storeLimits,
      snapshotCount: settings.snapshotCount,
      logBytesMax: settings.logBytesMax,
      maxWals: settings.maxWals,
      logHold: settings.logHold,
      createTemporaryFile: deps.stores.createTemporaryFile?.bind(deps.stores),
      compactionPace: settings.compactionPace,
      isBehind: () => raftLoop().staleness.isBehind(),
      runSteps: (steps, done, failed, isCancelled) => scheduler.run(steps, done, failed, isCancelled),
      onCorruptWrite: (error) => corruption.writeFailed(error),
      onFull: () => peers.pauseAppends(),
      onCapacity: () => peers.resumeAppends(),
      whenFull: (error) => deps.diskSpace.whenFull(error),
      beforeWrite: (bytes) => deps.diskSpace.waitForWalHeadroom(bytes),
      onFatal: (error) => {
        if (!(this.#isStopping && deps.diskSpace.isFull)) onFatal(error);
      },
    });
  }

  #createSender(): SnapshotSender {
    const { deps, raftLoop } = this.#options;
    const { clock, logger, peers } = deps;
    return new SnapshotSender({
      open: (reader) => this.openSnapshot(reader),
      peers,
      logger: logger.at("replication/raft/send-snapshot.ts"),
      clock,
      report: (to, ok) => raftLoop().withNode((node) => node.reportSnapshot(to, ok)),
    });
  }

  #createReceiver(): SnapshotReceiver {
    const { deps, raftLoop } = this.#options;
    const { clock, logger, node, stores } = deps;
    return new SnapshotReceiver({
      stores,
      node,
      logger: logger.at("replication/raft/receive-snapshot.ts"),
      clock,
      holdTrimmer: () => this.#current.trimmer.hold(),
      step: (message) => {
        raftLoop().receive(message);
        raftLoop().process();
      },
    });
  }

  get current(): Storage {
    return this.#current;
  }

  /** Opens a snapshot of the store in etcd's database file format. */
  openSnapshot(reader: SnapshotReader): Promise<DatabaseSnapshot> {
    if (this.#options.isStopped()) return Promise.reject(errors.stopped());
    return this.#current.snapshots.open(reader);
  }

  /** Sends a snapshot of the store to a peer, for Raft's MsgSnap. */
  send(message: Message): void {
    this.#sender.send(message);
  }

  /**
   * Receives a leader's snapshot. Resolves when the file is no longer needed; rejects if it could not be
   * used.
   */
  async receive(snapshot: IncomingSnapshot): Promise<void> {
    // The next store reuses the slot of the previously replaced store.
    await Promise.all(this.#retiring);
    if (this.#options.isStopped()) throw errors.stopped();
    return this.#receiver.receive(snapshot);
  }

  /** Call when Raft has accepted a received snapshot. */
  accept(metadata: SnapshotMetadata): void {
    this.#receiver.accept(metadata);
  }

  /**
   * Switches to the store built from a leader's snapshot and closes the old one in the background. Apply must
   * be halted. `onSwitched` is called synchronously with the switch, or not at all if the server stops first.
   */
  async replace(onSwitched: (store: MvccStore) => void): Promise<void> {
    const { deps, scheduler, isStopped } = this.#options;
    const { stores, lessor, cluster, alarms, auth, settings, logger } = deps;
    const old = this.#current;
    await old.halt();
    deps.peers.resumeAppends();
    if (isStopped()) return;
    stores.useNext();
    const { current: backend } = stores;
    const store = new MvccStore({ ...settings, backend, leases: lessor });
    const steps = loadState(store, { cluster, alarms, lessor, auth }, logger);
    await new Promise((resolve, reject) => scheduler.run(steps, resolve, reject, () => false));
    if (isStopped()) return backend.close();
    this.#current = this.#createStorage(backend, store);
    onSwitched(store);
    this.#retire(old);
  }

  /** Marks the snapshot as installed. Call once the watchers use the new store too. */
  installed(): void {
    this.#receiver.installed();
  }

  #retire(old: Storage): void {
    const { stores, logger } = this.#options.deps;
    const retired = old
      .retire()
      .then(() => stores.removeOld())
      .catch((error: Error) => logger.warn("failed to remove the replaced store", { error: error.message }))
      .finally(() => this.#retiring.delete(retired));
    this.#retiring.add(retired);
  }

  /**
   * Closes the WAL and the stores. With `flush`, all applied entries are written to the backend first.
   * `beforeClose` is called after that and must stop further applies.
   */
  async stop({ flush, beforeClose }: StopOptions): Promise<void> {
    const { wal, stores, diskSpace } = this.#options.deps;
    this.#isStopping = true;
    // Writes that wait for disk space can be aborted: they are either in the WAL or were never acknowledged.
    diskSpace.stop();
    await this.#current.stop({ flush });
    beforeClose();
    await wal.close();
    await Promise.all(this.#retiring);
    await stores.close();
    await this.#current.backend.close();
  }
}
