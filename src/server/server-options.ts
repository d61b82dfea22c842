/** The server's settings and dependencies, and the values derived from the settings. */
import type { AuthState } from "../auth/auth-state.ts";
import type { Lessor } from "../lease/lessor.ts";
import type { Clock } from "../lib/clock.ts";
import type { Logger } from "../lib/logger.ts";
import type { Cluster } from "../membership/cluster.ts";
import type { Member, Sha1 } from "../membership/member.ts";
import type { ServerMetrics } from "../metrics/server-metrics.ts";
import type { MvccStore } from "../mvcc/store.ts";
import type { RawNode } from "../raft/raw-node.ts";
import type { AutoFlags, BootstrapDecision } from "../replication/raft/auto/protocol.ts";
import type { Alarms } from "../requests/alarm/alarms.ts";
import type { StoreSlots } from "../state/snapshot/store-slots.ts";
import type { CompactionPaceSettings } from "../state/store/compaction-runner.ts";
import type { DiskSpaceMonitor } from "../state/store/disk-space-monitor.ts";
import type { StoreWriterLimits } from "../state/store/store-writer.ts";
import type { LogHold, Wal } from "../wal/wal.ts";
import type { AuditLog } from "./audit/audit-log.ts";
import type { AuthenticationOptions } from "./auth/authentication.ts";
import type { CorruptionSettings } from "./corruption/corruption-checks.ts";
import type { Peers } from "./peers.ts";

export interface EtcdServerSettings {
  readonly name: string;
  readonly advertiseClientUrls: readonly string[];
  readonly tickMs: number;
  readonly electionTicks: number;
  readonly snapshotCount: number;
  readonly maxWals: number;
  readonly maxRequestBytes: number;
  readonly maxTxnOps: number;
  /** 0 selects etcd's default; a negative value disables the quota. */
  readonly quotaBackendBytes: number;
  readonly storeLimits: StoreWriterLimits;
  /** `--watch-progress-notify-interval`. */
  readonly watchProgressIntervalMs: number;
  /** WAL growth that triggers a snapshot before `snapshotCount` is reached. */
  readonly logBytesMax: number;
  /** Size limit of the store's cache of hot values. */
  readonly cacheBytes: number;
  /** Size limit of the store's row cache for large ranges. */
  readonly rowCacheBytes: number;
  /** `--strict-reconfig-check`. */
  readonly strictReconfigCheck: boolean;
  /** `--initial-election-tick-advance`: shortens the first election timeout once a peer is connected. */
  readonly initialElectionTickAdvance: boolean;
  /** Undefined disables hash comparison between members. */
  readonly corruption?: CorruptionSettings | undefined;
  /** If undefined, compaction does not sleep between batches. */
  readonly compactionPace?: CompactionPaceSettings | undefined;
  /**
   * `--downgrade-check-time`: interval at which the leader checks whether a downgrade has finished; 0
   * disables the check. Default: 5 seconds.
   */
  readonly downgradeCheckMs?: number | undefined;
  /**
   * The PriorityRequest feature gate: lease revocations are accepted even when other proposals are rejected
   * for overload.
   */
  readonly prioritizesRevokes?: boolean | undefined;
  /** `--warning-apply-duration`: slower applies are logged. */
  readonly warningApplyDurationMs: number;
  /** For `--initial-cluster-state auto`. */
  readonly auto?: AutoSettings | undefined;
  /** Returns the part of the WAL that must be retained for backups. Called whenever the WAL is trimmed. */
  readonly logHold?: (() => LogHold) | undefined;
}

/** The settings of a member that runs with `--initial-cluster-state auto`. */
export interface AutoSettings extends AutoFlags {
  /**
   * `--replace-damaged-data`: on corruption, the server exits with an error that identifies it, so that the
   * data can be replaced.
   */
  readonly replacesCorruptData: boolean;
  /**
   * The bootstrap decision, for initial members that have not seen it yet. Undefined if this member did not
   * take part in it.
   */
  readonly decision: BootstrapDecision | undefined;
}

export interface EtcdServerDependencies {
  readonly settings: EtcdServerSettings;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  readonly node: RawNode;
  readonly wal: Wal;
  readonly stores: StoreSlots;
  readonly diskSpace: DiskSpaceMonitor;
  /** The MVCC store on top of `stores.current`. */
  readonly store: MvccStore;
  readonly lessor: Lessor;
  readonly alarms: Alarms;
  readonly auth: AuthState;
  readonly authentication: AuthenticationOptions;
  /** `--audit-log`. */
  readonly audit?: AuditLog | undefined;
  readonly cluster: Cluster;
  readonly peers: Peers;
  /** The members that this member learned of when it joined. */
  readonly remotes: readonly Member[];
  readonly sha1: Sha1;
  /** Returns 64 random bits. */
  readonly random64: () => bigint;
  /** Called at most once, on an unrecoverable error. */
  readonly onFatal: (error: Error) => void;
  /** Called at most once, when this member has been removed from the cluster and must stop. */
  readonly onRemoved: () => void;
}

/** Progress of the backup that this member writes. */
export interface BackupProgress {
  /** The latest restorable point in time, in Unix milliseconds; 0 if there is none yet. */
  readonly latestMs: number;
  /** Number of applied entries that are not backed up yet. */
  readonly waitingEntries: number;
}

/** etcd's default quota: 2 GiB. */
const defaultQuotaBytes = 2 * 1024 ** 3;

/** Returns the backend quota in bytes; negative if it is disabled. */
export const quotaBytes = ({ quotaBackendBytes }: EtcdServerSettings): number =>
  quotaBackendBytes === 0 ? defaultQuotaBytes : quotaBackendBytes;

type Ticks = Pick<EtcdServerSettings, "tickMs" | "electionTicks">;

export const electionTimeoutMs = ({ tickMs, electionTicks }: Ticks): number => tickMs * electionTicks;

/**
 * Returns the request timeout in milliseconds.
 * @see etcd's `ServerConfig.ReqTimeout`
 */
export const requestTimeoutMs = ({ tickMs, electionTicks }: Ticks): number =>
  5_000 + 2 * tickMs * electionTicks;
