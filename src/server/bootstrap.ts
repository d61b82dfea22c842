/**
 * Makes a member from what is on its disk, or from the flags if there is nothing yet: opens store and log, checks that they
 * belong together, and hands Raft what it starts from.
 */

import { AuthState } from "../auth/auth-state.ts";
import type { Backend } from "../backend/backend.ts";
import { decodeLogMetadata, encodeLogMetadata } from "../codec/log-metadata.ts";
import { Lessor } from "../lease/lessor.ts";
import { BootstrapError } from "../lib/bootstrap-error.ts";
import type { Clock } from "../lib/clock.ts";
import { type ClusterId, type MemberId, noMember, type RaftIndex } from "../lib/ids.ts";
import type { Logger } from "../lib/logger.ts";
import { LostDataError } from "../lib/lost-data-error.ts";
import { type ConfState, emptyConfState, type HardState } from "../lib/raft-entry.ts";
import { finish } from "../lib/steps.ts";
import { Cluster } from "../membership/cluster.ts";
import { computeClusterId, formatId, type Member } from "../membership/member.ts";
import { MvccStore } from "../mvcc/store.ts";
import type { RaftConfig } from "../raft/config.ts";
import { freshStart, type RaftStart } from "../raft/log/start.ts";
import { RawNode } from "../raft/raw-node.ts";
import { Alarms } from "../requests/alarm/alarms.ts";
import { missingEntries } from "../wal/missing-entries.ts";
import type { Wal, WalBatch, WalContents } from "../wal/wal.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import { lastWrittenRevision, unknownStart } from "./audit/timelines.ts";
import { type AuthenticationOptions, noTokens } from "./auth/authentication.ts";
import { DiskRoom } from "./disk/disk-room.ts";
import { EtcdServer, type EtcdServerSettings } from "./etcd-server.ts";
import { type LoadedParts, loadState } from "./load-state.ts";
import { type LocalState, localStateOf } from "./members/auto/validate-local-state.ts";
import { forceNewCluster } from "./members/force-new-cluster.ts";
import type { Identity } from "./members/identity.ts";
import { bootstrapEntries, firstTerm, initialMembers, sha1 } from "./members/initial-members.ts";
import {
  type ClusterFinder,
  type JoinOptions,
  joinCluster,
  otherUrls,
  wasBootstrapped,
} from "./members/join-cluster.ts";
import type { ServerMetrics } from "./metrics/server-metrics.ts";
import type { Peers } from "./peers.ts";
import { Slices } from "./reads/slices.ts";
import { requestTimeoutMs } from "./server-parts.ts";
import type { StoreSlots } from "./snapshot/store-slots.ts";

export { BootstrapError } from "../lib/bootstrap-error.ts";

export interface OpenedLog {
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
  readonly room?: DiskRoom | undefined;
  /** Whether this member has a log already. */
  readonly hasLog: boolean;
  /** Opens the log, or makes one with `metadata` if there is none. */
  readonly openLog: (metadata: Uint8Array, from: RaftIndex) => Promise<OpenedLog>;
  /** `--initial-cluster-state`. */
  readonly initialClusterState: "new" | "existing";
  /** Who this member is, if that was settled before; else it is found out from the settings below. */
  readonly identity?: Identity | undefined;
  /** Called before Raft starts on existing data. Rejects if it must not. */
  readonly validate?: ((local: LocalState) => Promise<void>) | undefined;
  /** `--initial-cluster`, checked: each member's name and peer URLs. Asked for only when the log has nothing. */
  readonly initialCluster: () => Promise<ReadonlyMap<string, readonly string[]>>;
  readonly initialClusterToken: string;
  readonly forceNewCluster: boolean;
  /** How long the members of a new cluster are asked whether this one has been in it before. */
  readonly bootstrapTimeoutMs: number;
  readonly finder: ClusterFinder;
  /** Makes the connections with other members, once it is known who this one is. */
  readonly connect: (ids: { readonly localId: MemberId; readonly clusterId: ClusterId }) => Peers;
  readonly maxLearners: number;
  readonly minLeaseTtlSeconds: number;
  /** Default: nobody can log in. */
  readonly authentication?: AuthenticationOptions;
  readonly audit?: AuditLog | undefined;
  readonly raft: Pick<RaftConfig, "preVote" | "maxLogBytes" | "keepEntries" | "randomBelow">;
  /** 64 random bits. */
  readonly random64: () => bigint;
  readonly onFatal: (error: Error) => void;
  readonly onRemoved: () => void;
  /** Makes the core; a test may make another one. */
  readonly makeNode?: (config: RaftConfig, start: RaftStart) => RawNode;
}

/** Bytes that a leader may have appended and not committed; beyond it proposals wait. */
const maxUncommittedBytes = 256 * 1024 * 1024;
/** Unacknowledged appends to one follower. Less than a peer stream's queue holds, so that the leader waits and drops none. */
const maxInflightBytes = 32 * 1024 * 1024;

export async function bootstrap(options: BootstrapOptions): Promise<EtcdServer> {
  const { appliedIndex } = options.stores.current.position;
  if (!options.hasLog && appliedIndex > 0) {
    throw new LostDataError(
      `${options.stores.where} holds entries up to ${appliedIndex}, but its log is missing: name the log's folder with --wal-dir if ` +
        "it has one of its own, or restore the folder from a backup",
    );
  }
  const fresh = options.hasLog ? undefined : (options.identity ?? (await firstIdentity(options)));
  const metadata = fresh ? metadataOf(fresh) : new Uint8Array(0);
  const opened = await options.openLog(metadata, appliedIndex);
  try {
    return await bootstrapWith(opened, fresh, options);
  } catch (error) {
    await opened.wal.close().catch(() => {});
    throw error;
  }
}

/** `fresh` is who a member is that had no log until now. */
async function bootstrapWith(
  { wal, contents }: OpenedLog,
  fresh: Identity | undefined,
  options: BootstrapOptions,
): Promise<EtcdServer> {
  const { settings, clock, logger, metrics, stores, onFatal, onRemoved, random64 } = options;
  await settleStores(stores, contents, logger);
  const backend = stores.current;
  const { nodeId: localId, clusterId } = decodeLogMetadata(contents.metadata);
  const cluster = new Cluster(clusterId, localId, options.maxLearners);
  const alarms = new Alarms();
  const auth = new AuthState();
  const lessor = new Lessor({ minTtlSeconds: options.minLeaseTtlSeconds });
  const store = new MvccStore({ ...settings, backend, leases: lessor });
  const confState = await load(store, { cluster, alarms, lessor, auth }, options);
  if (!fresh) await options.validate?.(localStateOf(cluster, contents, backend.position.appliedIndex));
  if (settings.auto && !options.forceNewCluster) refuseRemoved(cluster);

  // A crash may have come between making the log and writing all of its first batch. What is in the log of that batch
  // counts for nothing then, unless it is the mark of a leader's snapshot, which is whole by itself.
  const isFirst = contents.hardState === undefined && backend.position.appliedIndex === 0;
  const identity = fresh ?? (isFirst ? await secondIdentity(options, localId, cluster.id) : undefined);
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
  const makeNode = options.makeNode ?? ((config, from) => new RawNode(config, from));
  const node = makeNode(raftConfigOf(localId, wal, options), start);
  return new EtcdServer({
    settings,
    clock,
    logger,
    metrics,
    node,
    wal,
    stores,
    room: options.room ?? new DiskRoom(clock, logger, []),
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

/** Revisions may repeat from here on if this is the first start on the data directory, or on an earlier copy of it. */
async function markAuditTimeline(
  audit: AuditLog,
  stores: StoreSlots,
  identity: Identity | undefined,
  { cluster, contents }: { cluster: Cluster; contents: OpenedLog["contents"] },
): Promise<void> {
  const { appliedIndex, revision } = stores.current.position;
  const unapplied = Math.max(0, contents.lastIndex - appliedIndex);
  // A restore leaves no entries to apply and members that have not published their client URLs. No running cluster has both.
  const isRestored = unapplied === 0 && cluster.members().every(({ clientUrls }) => clientUrls.length === 0);
  if (identity?.initialMembers.length === 0) audit.timelineStarts(unknownStart);
  else if (identity || isRestored) audit.timelineStarts(lastWrittenRevision(stores.current), revision);
  else await audit.timelineResumes(revision + unapplied);
}

/** A member that has nothing yet. */
async function firstIdentity(options: BootstrapOptions): Promise<Identity> {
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
  const founders = initialMembers(urlsByName, initialClusterToken);
  const local = founders.find(({ name }) => name === settings.name);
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
    founders.map(({ id }) => id),
  );
  return { localId: local.id, clusterId, initialMembers: founders, remotes: [] };
}

/** A member that knows who it is, and whose log is still empty. One that joined has to be sent everything by a leader. */
async function secondIdentity(
  options: BootstrapOptions,
  localId: MemberId,
  clusterId: ClusterId,
): Promise<Identity> {
  const urlsByName = await options.initialCluster();
  const founders = initialMembers(urlsByName, options.initialClusterToken);
  const ids = founders.map(({ id }) => id);
  if (ids.includes(localId) && computeClusterId(sha1, ids) === clusterId) {
    return { localId, clusterId, initialMembers: founders, remotes: [] };
  }
  return {
    localId,
    clusterId,
    initialMembers: [],
    remotes: await knownRemotes(options, clusterId, urlsByName),
  };
}

/** Where the others are, for a member that is one of them already. The leader finds it in any case, and says where it is. */
async function knownRemotes(
  { finder, settings, logger, bootstrapTimeoutMs }: BootstrapOptions,
  clusterId: ClusterId,
  urlsByName: ReadonlyMap<string, readonly string[]>,
): Promise<readonly Member[]> {
  try {
    const found = await finder.cluster(otherUrls(urlsByName, settings.name), bootstrapTimeoutMs);
    if (found.id === clusterId) return found.members;
    logger.warn("the members of --initial-cluster are of another cluster", {
      "cluster-id": formatId(clusterId),
      "other-cluster-id": formatId(found.id),
    });
  } catch (error) {
    logger.warn("found no other member yet", { error: (error as Error).message });
  }
  return [];
}

/** What stands at the head of a log: who wrote it, and in which cluster. */
function metadataOf({ localId, clusterId }: Identity): Uint8Array {
  return encodeLogMetadata({ nodeId: localId, clusterId });
}

/**
 * A leader's snapshot is installed from the moment its mark is in the log. When a crash came after that and before the
 * store was exchanged, the next store is the one that the log goes on from.
 */
async function settleStores(stores: StoreSlots, { snapshot }: WalContents, logger: Logger): Promise<void> {
  const marked = snapshot?.index ?? 0;
  if (marked <= stores.current.position.appliedIndex) {
    await stores.dropNext();
    return;
  }
  if ((stores.next?.position.appliedIndex ?? -1) < marked) {
    throw new LostDataError(
      `${stores.where} holds entries only up to ${stores.current.position.appliedIndex}, but the log says that it was synced with all ` +
        `up to ${marked}: the store is damaged. Restore the folder from a backup, or remove it and let the member join again`,
    );
  }
  logger.info("taking over the store of a snapshot that was being installed", { "snapshot-index": marked });
  const old = stores.useNext();
  await old.close();
  await stores.removeOld();
}

/** Reads what is kept beside the keys. */
async function load(
  store: MvccStore,
  into: LoadedParts,
  { clock, logger }: BootstrapOptions,
): Promise<ConfState> {
  const steps = loadState(store, into, logger);
  const confState = await new Promise<ConfState | undefined>((resolve, reject) =>
    new Slices(clock).run(steps, resolve, reject, () => false),
  );
  return confState ?? emptyConfState;
}

function save(wal: Wal, batch: WalBatch): Promise<void> {
  return new Promise((resolve, reject) => wal.save(batch, (error) => (error ? reject(error) : resolve())));
}

/** A new cluster's log begins with its members, agreed on by everybody having the same flags. */
async function firstStart(wal: Wal, founders: readonly Member[]): Promise<RaftStart> {
  if (founders.length === 0) return freshStart;
  const entries = bootstrapEntries(founders);
  const hardState: HardState = { term: firstTerm, vote: noMember, commit: entries.length as RaftIndex };
  await save(wal, { entries, hardState, mustSync: true });
  return { ...freshStart, hardState, entries };
}

interface Found {
  readonly wal: Wal;
  readonly contents: WalContents;
  readonly backend: Backend;
  readonly lessor: Lessor;
  readonly confState: ConfState;
  readonly localId: MemberId;
}

async function restart(options: BootstrapOptions, found: Found): Promise<RaftStart> {
  const { wal, contents, backend, confState, localId } = found;
  const { appliedIndex, appliedTerm } = backend.position;
  const missing = missingEntries(contents, backend.position);
  if (missing !== undefined) throw new LostDataError(missing);
  // With a store that was exchanged just now, the log was read from further back.
  const kept = contents.entries.filter(({ index }) => index > appliedIndex);
  const first = kept[0]?.index;
  if (first !== undefined && first !== appliedIndex + 1) {
    throw new LostDataError(
      `the log begins at entry ${first}, but ${options.stores.where} ends at ${appliedIndex}`,
    );
  }
  const snapshot = appliedIndex === 0 ? undefined : { index: appliedIndex, term: appliedTerm, confState };
  const start = { snapshot, applied: appliedIndex, confState };
  if (!options.forceNewCluster) return { ...start, hardState: contents.hardState, entries: kept };
  const { hardState } = contents;
  const agedLeases = finish(found.lessor.aged());
  const forced = forceNewCluster({ ...start, localId, hardState, entries: kept, agedLeases });
  options.logger.info("forcing restart member", {
    "local-member-id": formatId(localId),
    "wal-commit-index": hardState?.commit ?? 0,
    "commit-index": forced.hardState.commit,
  });
  await save(wal, { entries: forced.added, hardState: forced.hardState, mustSync: true });
  return { ...start, hardState: forced.hardState, entries: forced.entries };
}

/** A removed member would end by itself, though it may come back as another one when the others are there. */
function refuseRemoved(cluster: Cluster): void {
  const { localId } = cluster;
  if (cluster.isRemoved(localId)) {
    throw new LostDataError(`the cluster has removed member ${formatId(localId)}`);
  }
}
