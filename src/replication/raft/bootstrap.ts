/**
 * Creates a member from its data directory, or from the flags on first start. Opens the store and the WAL,
 * checks that they are consistent, and builds Raft's initial state.
 */

import { AuthState } from "../../auth/auth-state.ts";
import type { Backend } from "../../backend/backend.ts";
import { decodeLogMetadata, encodeLogMetadata } from "../../codec/log-metadata.ts";
import { Lessor } from "../../lease/lessor.ts";
import { BootstrapError } from "../../lib/bootstrap-error.ts";
import type { Clock } from "../../lib/clock.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex } from "../../lib/ids.ts";
import type { Logger } from "../../lib/logger.ts";
import { LostDataError } from "../../lib/lost-data-error.ts";
import { type ConfState, emptyConfState, type HardState } from "../../lib/raft-entry.ts";
import { finish } from "../../lib/steps.ts";
import { Cluster } from "../../membership/cluster.ts";
import { computeClusterId, formatId, type Member } from "../../membership/member.ts";
import type { ServerMetrics } from "../../metrics/server-metrics.ts";
import { MvccStore } from "../../mvcc/store.ts";
import type { RaftConfig } from "../../raft/config.ts";
import { freshStart, type RaftStart } from "../../raft/log/start.ts";
import { RawNode } from "../../raft/raw-node.ts";
import { Alarms } from "../../requests/alarm/alarms.ts";
import type { AuditLog } from "../../server/audit/audit-log.ts";
import { lastWrittenRevision, unknownStart } from "../../server/audit/timelines.ts";
import { type AuthenticationOptions, noTokens } from "../../server/auth/authentication.ts";
import { EtcdServer, type EtcdServerSettings } from "../../server/etcd-server.ts";
import type { Peers } from "../../server/peers.ts";
import { requestTimeoutMs } from "../../server/server-options.ts";
import { CooperativeScheduler } from "../../state/cooperative-scheduler.ts";
import { type InMemoryState, loadState } from "../../state/load-state.ts";
import type { StoreSlots } from "../../state/snapshot/store-slots.ts";
import { DiskSpaceMonitor } from "../../state/store/disk-space-monitor.ts";
import { missingEntries } from "../../wal/missing-entries.ts";
import type { Wal, WalBatch, WalContents } from "../../wal/wal.ts";
import { bootstrapEntries, firstTerm, initialMembers, sha1 } from "../initial-members.ts";
import { type LocalState, localStateOf } from "./auto/validate-local-state.ts";
import { forceNewCluster } from "./force-new-cluster.ts";
import type { Identity } from "./identity.ts";
import {
  type ClusterFinder,
  type JoinOptions,
  joinCluster,
  otherUrls,
  wasBootstrapped,
} from "./join-cluster.ts";

export { BootstrapError } from "../../lib/bootstrap-error.ts";

export interface OpenedWal {
  readonly wal: Wal;
  readonly contents: WalContents;
}

export interface BootstrapOptions {
  readonly settings: EtcdServerSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly stores: StoreSlots;
  /** Default: the disk is never full. */
  readonly diskSpace?: DiskSpaceMonitor | undefined;
  /** Whether a WAL already exists. */
  readonly hasWal: boolean;
  /** Opens the WAL, or creates one with `metadata` if none exists. */
  readonly openWal: (metadata: Uint8Array, from: RaftIndex) => Promise<OpenedWal>;
  /** `--initial-cluster-state`. */
  readonly initialClusterState: "new" | "existing";
  /** This member's identity, if already resolved. Otherwise it is derived from the settings below. */
  readonly identity?: Identity | undefined;
  /** Called before Raft starts on existing data. Rejects if it must not. */
  readonly validate?: ((local: LocalState) => Promise<void>) | undefined;
  /** Returns the validated `--initial-cluster`: peer URLs by member name. Called only if the WAL is empty. */
  readonly initialCluster: () => Promise<ReadonlyMap<string, readonly string[]>>;
  readonly initialClusterToken: string;
  readonly forceNewCluster: boolean;
  /**
   * Timeout for checking with the peers of a new cluster whether this member has already been bootstrapped.
   */
  readonly bootstrapTimeoutMs: number;
  readonly finder: ClusterFinder;
  /** Creates the peer connections once the member and cluster IDs are known. */
  readonly connect: (ids: { readonly localId: MemberId; readonly clusterId: ClusterId }) => Peers;
  readonly maxLearners: number;
  readonly minLeaseTtlSeconds: number;
  /** Default: no auth tokens can be issued. */
  readonly authentication?: AuthenticationOptions;
  readonly audit?: AuditLog | undefined;
  readonly raft: Pick<RaftConfig, "preVote" | "maxLogBytes" | "keepEntries" | "randomBelow">;
  /** Returns 64 random bits. */
  readonly random64: () => bigint;
  readonly onFatal: (error: Error) => void;
  readonly onRemoved: () => void;
  /** Overrides the construction of the Raft node, for tests. */
  readonly createNode?: (config: RaftConfig, start: RaftStart) => RawNode;
}

/** Maximum size of a leader's uncommitted entries. Further proposals wait. */
const maxUncommittedBytes = 256 * 1024 * 1024;
/** Unacknowledged appends to one follower. Less than a peer stream's queue holds, so that the leader waits and drops none. */
const maxInflightBytes = 32 * 1024 * 1024;

export async function bootstrap(options: BootstrapOptions): Promise<EtcdServer> {
  const { appliedIndex } = options.stores.current.position;
  if (!options.hasWal && appliedIndex > 0) {
    throw new LostDataError(
      `${options.stores.displayName} contains entries up to index ${appliedIndex}, but its WAL is missing: set --wal-dir if ` +
        "the WAL is in a separate directory, or restore the data directory from a backup",
    );
  }
  const fresh = options.hasWal ? undefined : (options.identity ?? (await identityFromFlags(options)));
  const metadata = fresh ? metadataOf(fresh) : new Uint8Array(0);
  const opened = await options.openWal(metadata, appliedIndex);
  try {
    return await bootstrapWith(opened, fresh, options);
  } catch (error) {
    await opened.wal.close().catch(() => {});
    throw error;
  }
}

/** `fresh` is the identity of a member whose WAL was just created. */
async function bootstrapWith(
  { wal, contents }: OpenedWal,
  fresh: Identity | undefined,
  options: BootstrapOptions,
): Promise<EtcdServer> {
  const { settings, clock, logger, metrics, stores, onFatal, onRemoved, random64 } = options;
  await recoverStores(stores, contents, logger);
  const backend = stores.current;
  const { nodeId: localId, clusterId } = decodeLogMetadata(contents.metadata);
  const cluster = new Cluster(clusterId, localId, options.maxLearners);
  const alarms = new Alarms();
  const auth = new AuthState();
  const lessor = new Lessor({ minTtlSeconds: options.minLeaseTtlSeconds });
  const store = new MvccStore({ ...settings, backend, leases: lessor });
  const confState = await load(store, { cluster, alarms, lessor, auth }, options);
  if (!fresh) await options.validate?.(localStateOf(cluster, contents, backend.position.appliedIndex));
  if (settings.auto && !options.forceNewCluster) checkNotRemoved(cluster);

  // The process may have crashed after creating the WAL but before its first batch was complete. A partial
  // first batch is ignored, unless it is the snapshot record of a leader's snapshot, which is valid on its
  // own.
  const isFirst = contents.hardState === undefined && backend.position.appliedIndex === 0;
  const identity =
    fresh ?? (isFirst ? await resumeInterruptedBootstrap(options, localId, cluster.id) : undefined);
  if (options.audit) await markAuditTimeline(options.audit, stores, identity, { cluster, contents });
  const start = identity
    ? await firstStart(wal, identity.initialMembers)
    : await restart(options, { wal, contents, backend, lessor, confState, localId });
  logger.info(isFirst ? "starting local member" : "restarting local member", {
    "local-member-id": formatId(localId),
    "cluster-id": formatId(cluster.id),
    "commit-index": start.hardState?.commit ?? 0,
    "applied-index": backend.position.appliedIndex,
    revision: store.revision,
  });
  const createNode = options.createNode ?? ((config, from) => new RawNode(config, from));
  const node = createNode(raftConfigOf(localId, wal, options), start);
  return new EtcdServer({
    settings,
    clock,
    logger,
    metrics,
    node,
    wal,
    stores,
    diskSpace: options.diskSpace ?? new DiskSpaceMonitor(clock, logger, []),
    store,
    lessor,
    alarms,
    auth,
    authentication: options.authentication ?? noTokens,
    audit: options.audit,
    cluster,
    peers: options.connect({ localId, clusterId: cluster.id }),
    remotes: identity?.remotes ?? [],
    sha1,
    random64,
    onFatal,
    onRemoved,
  });
}

function raftConfigOf(id: MemberId, wal: Wal, { settings, logger, raft }: BootstrapOptions): RaftConfig {
  return {
    id,
    electionTicks: settings.electionTicks,
    heartbeatTicks: 1,
    maxUncommittedBytes,
    maxInflightBytes,
    readsDurableLog: wal.openCursor !== undefined,
    logger: logger.named("raft"),
    ...raft,
  };
}

/**
 * Starts a new audit timeline if revisions may repeat: on the first start with this data directory, or with
 * an earlier copy of it.
 */
async function markAuditTimeline(
  audit: AuditLog,
  stores: StoreSlots,
  identity: Identity | undefined,
  { cluster, contents }: { cluster: Cluster; contents: OpenedWal["contents"] },
): Promise<void> {
  const { appliedIndex, revision } = stores.current.position;
  const unapplied = Math.max(0, contents.lastIndex - appliedIndex);
  // A restore leaves no entries to apply and members that have not published their client URLs. No running cluster has both.
  const isRestored = unapplied === 0 && cluster.members().every(({ clientUrls }) => clientUrls.length === 0);
  if (identity?.initialMembers.length === 0) audit.timelineStarts(unknownStart);
  else if (identity || isRestored) audit.timelineStarts(lastWrittenRevision(stores.current), revision);
  else await audit.timelineResumes(revision + unapplied);
}

/** Determines the identity of a member that has no data yet. */
async function identityFromFlags(options: BootstrapOptions): Promise<Identity> {
  const { settings, initialClusterState, initialClusterToken } = options;
  const urlsByName = await options.initialCluster();
  const join: JoinOptions = {
    ...options,
    name: settings.name,
    urlsByName,
    timeoutMs: requestTimeoutMs(settings),
  };
  if (initialClusterState === "existing") {
    const { id, localId, members } = await joinCluster(join);
    return { localId, clusterId: id, initialMembers: [], remotes: members };
  }
  const bootstrapMembers = initialMembers(urlsByName, initialClusterToken);
  const local = bootstrapMembers.find(({ name }) => name === settings.name);
  if (!local) {
    throw new BootstrapError(
      `couldn't find local name "${settings.name}" in the initial cluster configuration`,
    );
  }
  if (await wasBootstrapped(join, local.id, options.bootstrapTimeoutMs)) {
    throw new BootstrapError(`member ${formatId(local.id)} has already been bootstrapped`);
  }
  const clusterId = computeClusterId(
    sha1,
    bootstrapMembers.map(({ id }) => id),
  );
  return { localId: local.id, clusterId, initialMembers: bootstrapMembers, remotes: [] };
}

/**
 * Recovers the identity of a member whose WAL has metadata but no entries. A member that was joining receives
 * all its data from the leader.
 */
async function resumeInterruptedBootstrap(
  options: BootstrapOptions,
  localId: MemberId,
  clusterId: ClusterId,
): Promise<Identity> {
  const urlsByName = await options.initialCluster();
  const bootstrapMembers = initialMembers(urlsByName, options.initialClusterToken);
  const ids = bootstrapMembers.map(({ id }) => id);
  if (ids.includes(localId) && computeClusterId(sha1, ids) === clusterId) {
    return { localId, clusterId, initialMembers: bootstrapMembers, remotes: [] };
  }
  return {
    localId,
    clusterId,
    initialMembers: [],
    remotes: await fetchRemotes(options, clusterId, urlsByName),
  };
}

/**
 * Fetches the peers of a member that has already joined. Failure is harmless: the leader connects to this
 * member and supplies its own URLs.
 */
async function fetchRemotes(
  { finder, settings, logger, bootstrapTimeoutMs }: BootstrapOptions,
  clusterId: ClusterId,
  urlsByName: ReadonlyMap<string, readonly string[]>,
): Promise<readonly Member[]> {
  try {
    const found = await finder.cluster(otherUrls(urlsByName, settings.name), bootstrapTimeoutMs);
    if (found.id === clusterId) return found.members;
    logger.warn("members in --initial-cluster belong to a different cluster", {
      "cluster-id": formatId(clusterId),
      "other-cluster-id": formatId(found.id),
    });
  } catch (error) {
    logger.warn("no peer is reachable yet", { error: (error as Error).message });
  }
  return [];
}

/** Encodes the WAL metadata: the member ID and the cluster ID. */
function metadataOf({ localId, clusterId }: Identity): Uint8Array {
  return encodeLogMetadata({ nodeId: localId, clusterId });
}

/**
 * Finishes or discards an interrupted snapshot installation. A snapshot counts as installed once its snapshot
 * record is in the WAL. After a crash between that write and the store switch, the WAL continues from the
 * next store.
 */
async function recoverStores(stores: StoreSlots, { snapshot }: WalContents, logger: Logger): Promise<void> {
  const snapshotIndex = snapshot?.index ?? 0;
  if (snapshotIndex <= stores.current.position.appliedIndex) {
    await stores.dropNext();
    return;
  }
  if ((stores.next?.position.appliedIndex ?? -1) < snapshotIndex) {
    throw new LostDataError(
      `${stores.displayName} contains entries only up to index ${stores.current.position.appliedIndex}, but the WAL records that it was synced ` +
        `up to ${snapshotIndex}: the store is corrupt. Restore the data directory from a backup, or remove it and rejoin the member`,
    );
  }
  logger.info("completing interrupted snapshot installation", { "snapshot-index": snapshotIndex });
  const old = stores.useNext();
  await old.close();
  await stores.removeOld();
}

/** Loads membership, alarms, auth state and leases from the store. */
async function load(
  store: MvccStore,
  into: InMemoryState,
  { clock, logger }: BootstrapOptions,
): Promise<ConfState> {
  const steps = loadState(store, into, logger);
  const confState = await new Promise<ConfState | undefined>((resolve, reject) =>
    new CooperativeScheduler(clock).run(steps, resolve, reject, () => false),
  );
  return confState ?? emptyConfState;
}

function save(wal: Wal, batch: WalBatch): Promise<void> {
  return new Promise((resolve, reject) => wal.save(batch, (error) => (error ? reject(error) : resolve())));
}

/**
 * Writes the initial members as the first entries of a new cluster's log. All members derive the same entries
 * from the same flags.
 */
async function firstStart(wal: Wal, bootstrapMembers: readonly Member[]): Promise<RaftStart> {
  if (bootstrapMembers.length === 0) return freshStart;
  const entries = bootstrapEntries(bootstrapMembers);
  const hardState: HardState = { term: firstTerm, vote: noMember, commit: entries.length as RaftIndex };
  await save(wal, { entries, hardState, mustSync: true });
  return { ...freshStart, hardState, entries };
}

interface RecoveredState {
  readonly wal: Wal;
  readonly contents: WalContents;
  readonly backend: Backend;
  readonly lessor: Lessor;
  readonly confState: ConfState;
  readonly localId: MemberId;
}

async function restart(options: BootstrapOptions, recovered: RecoveredState): Promise<RaftStart> {
  const { wal, contents, backend, confState, localId } = recovered;
  const { appliedIndex, appliedTerm } = backend.position;
  const missing = missingEntries(contents, backend.position);
  if (missing !== undefined) throw new LostDataError(missing);
  // If the store was just switched, the WAL was read from the old store's lower applied index.
  const unapplied = contents.entries.filter(({ index }) => index > appliedIndex);
  const first = unapplied[0]?.index;
  if (first !== undefined && first !== appliedIndex + 1) {
    throw new LostDataError(
      `the WAL starts at entry ${first}, but ${options.stores.displayName} ends at ${appliedIndex}`,
    );
  }
  const snapshot = appliedIndex === 0 ? undefined : { index: appliedIndex, term: appliedTerm, confState };
  const start = { snapshot, applied: appliedIndex, confState };
  if (!options.forceNewCluster) return { ...start, hardState: contents.hardState, entries: unapplied };
  const { hardState } = contents;
  const agedLeases = finish(recovered.lessor.listCheckpointed());
  const forced = forceNewCluster({ ...start, localId, hardState, entries: unapplied, agedLeases });
  options.logger.info("forcing restart member", {
    "local-member-id": formatId(localId),
    "wal-commit-index": hardState?.commit ?? 0,
    "commit-index": forced.hardState.commit,
  });
  await save(wal, { entries: forced.added, hardState: forced.hardState, mustSync: true });
  return { ...start, hardState: forced.hardState, entries: forced.entries };
}

/**
 * Reports removal as lost data, so that the member can rejoin under a new ID once its peers are reachable
 * instead of exiting.
 */
function checkNotRemoved(cluster: Cluster): void {
  const { localId } = cluster;
  if (cluster.isRemoved(localId)) {
    throw new LostDataError(`the cluster has removed member ${formatId(localId)}`);
  }
}
