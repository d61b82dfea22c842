/** etcd's server, store, disk and lease metrics, plus a few of etclite's own. */
import { exponentialBounds, type Histogram, type Labels, type Metrics } from "../../lib/metrics.ts";
import { etcdVersion } from "../../lib/versions.ts";
import type { MvccStore } from "../mvcc/store.ts";
import { OpDurations } from "./op-durations.ts";

const fine = exponentialBounds(0.0001, 2, 20);
const disk = exponentialBounds(0.001, 2, 14);
const hash = exponentialBounds(0.01, 2, 15);

/** The metrics that are updated while the server runs. The rest are computed on each scrape. */
export type ServerMetrics = ReturnType<typeof createServerMetrics>;

export function createServerMetrics(metrics: Metrics) {
  return {
    ...createCounts(metrics),
    ...createHistograms(metrics),
    ...createRequestDurations(metrics),
    skippedComparisons: metrics.counter(
      "etclite_hash_comparisons_skipped_total",
      "Times an integrity check could not compare this member's hash with a peer's.",
    ),
    walLosses: metrics.counter(
      "etclite_wal_losses_total",
      "Times this member found that its disk had lost the end of its WAL.",
    ),
    recovering: metrics.gauge(
      "etclite_raft_recovering",
      "1 until this member has recovered from losing the end of its WAL.",
    ),
    /** Counts a failed learner promotion; `reason` is one of etcd's error texts. */
    promotionFailed(reason: string): void {
      const help =
        "The total number of failed learner promotions (likely learner not ready) while this member is leader.";
      metrics.counter("etcd_server_learner_promote_failures", help, { Reason: reason }).inc();
    },
  };
}

function createCounts(metrics: Metrics) {
  const counter = (name: string, help: string) => metrics.counter(name, help);
  const gauge = (name: string, help: string) => metrics.gauge(name, help);
  return {
    compactedKeys: counter(
      "etcd_debugging_mvcc_db_compaction_keys_total",
      "Total number of db keys compacted.",
    ),
    leaderChanges: counter("etcd_server_leader_changes_seen_total", "The number of leader changes seen."),
    proposalsFailed: counter(
      "etcd_server_proposals_failed_total",
      "The total number of failed proposals seen.",
    ),
    slowApplies: counter(
      "etcd_server_slow_apply_total",
      "The total number of slow apply requests (likely overloaded from slow disk).",
    ),
    heartbeatsLate: counter(
      "etcd_server_heartbeat_send_failures_total",
      "The total number of leader heartbeat send failures (likely overloaded from slow disk).",
    ),
    readIndexesSlow: counter(
      "etcd_server_slow_read_indexes_total",
      "The total number of pending read indexes not in sync with leader's or timed out read index requests.",
    ),
    readIndexesFailed: counter(
      "etcd_server_read_indexes_failed_total",
      "The total number of failed read indexes seen.",
    ),
    learnersPromoted: counter(
      "etcd_server_learner_promote_successes",
      "The total number of successful learner promotions while this member is leader.",
    ),
    puts: counter("etcd_mvcc_put_total", "Total number of puts seen by this member."),
    deletes: counter("etcd_mvcc_delete_total", "Total number of deletes seen by this member."),
    txns: counter("etcd_mvcc_txn_total", "Total number of txns seen by this member."),
    ranges: counter("etcd_mvcc_range_total", "Total number of ranges seen by this member."),
    leasesGranted: counter("etcd_debugging_lease_granted_total", "The total number of granted leases."),
    leasesRevoked: counter("etcd_debugging_lease_revoked_total", "The total number of revoked leases."),
    leasesRenewed: counter(
      "etcd_debugging_lease_renewed_total",
      "The number of renewed leases seen by the leader.",
    ),
    leasesExpired: counter(
      "etcd_debugging_server_lease_expired_total",
      "The total number of expired leases.",
    ),
    putBytes: gauge(
      "etcd_debugging_mvcc_total_put_size_in_bytes",
      "The total size of put kv pairs seen by this member.",
    ),
    lastCompactionAtSeconds: gauge(
      "etcd_debugging_mvcc_db_compaction_last",
      "The unix time of the last db compaction. Resets to 0 on start.",
    ),
    defragsInFlight: gauge(
      "etcd_disk_defrag_inflight",
      "Whether or not defrag is active on the member. 1 means active, 0 means not.",
    ),
    snapshotMissingBytes: gauge(
      "etclite_snapshot_missing_disk_bytes",
      "Disk space in bytes that must be freed before this member can install the leader's snapshot, otherwise 0.",
    ),
    snapshotBeingApplied: gauge(
      "etcd_server_snapshot_apply_in_progress_total",
      "1 if the server is applying the incoming snapshot. 0 if none.",
    ),
  };
}

function createHistograms(metrics: Metrics) {
  return {
    walFsyncSeconds: metrics.histogram(
      "etcd_disk_wal_fsync_duration_seconds",
      "The latency distributions of fsync called by WAL.",
      disk,
    ),
    backendCommitSeconds: metrics.histogram(
      "etcd_disk_backend_commit_duration_seconds",
      "The latency distributions of commit called by backend.",
      disk,
    ),
    backendSnapshotSeconds: metrics.histogram(
      "etcd_disk_backend_snapshot_duration_seconds",
      "The latency distribution of backend snapshots.",
      exponentialBounds(0.01, 2, 17),
    ),
    defragSeconds: metrics.histogram(
      "etcd_disk_backend_defrag_duration_seconds",
      "The latency distribution of backend defragmentation.",
      exponentialBounds(0.1, 2, 13),
    ),
    compactionMs: metrics.histogram(
      "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
      "Bucketed histogram of db compaction total duration.",
      exponentialBounds(100, 2, 14),
    ),
    hashSeconds: metrics.histogram(
      "etcd_mvcc_hash_duration_seconds",
      "The latency distribution of storage hash operation.",
      hash,
    ),
    hashRevisionSeconds: metrics.histogram(
      "etcd_mvcc_hash_rev_duration_seconds",
      "The latency distribution of storage hash by revision operation.",
      hash,
    ),
    leaseTtlSeconds: metrics.histogram(
      "etcd_debugging_lease_ttl_total",
      "Bucketed histogram of lease TTLs.",
      exponentialBounds(1, 2, 24),
    ),
    loopDelaySeconds: metrics.histogram(
      "etclite_event_loop_delay_seconds",
      "Event loop delay in seconds, sampled when Raft ticks.",
      exponentialBounds(0.001, 2, 12),
    ),
  };
}

interface Outcomes {
  readonly ok: Histogram;
  readonly failed: Histogram;
}

/** Latency histograms by request kind and by success. */
function createRequestDurations(metrics: Metrics) {
  const outcomes = (create: (success: boolean) => Histogram): Outcomes => ({
    ok: create(true),
    failed: create(false),
  });
  const apply = (op: string, success: boolean) => {
    const help = "The latency distributions of v2 apply called by backend.";
    const labels = { version: "v3", op, success: String(success) };
    return metrics.histogram("etcd_server_apply_duration_seconds", help, fine, labels);
  };
  const request = (type: string, success: boolean) => {
    const help = "Response latency distribution in seconds for each type.";
    const labels = { type, success: String(success) };
    return metrics.histogram("etcd_server_request_duration_seconds", help, disk, labels);
  };
  const range = (success: boolean) => {
    const help = "The latency distributions of txn.Range";
    return metrics.histogram("etcd_server_range_duration_seconds", help, fine, { success: String(success) });
  };
  return {
    /** Time to apply an entry. */
    applySeconds: new OpDurations(apply),
    /** Time from a request's arrival to its completion. */
    requestSeconds: new OpDurations(request),
    readOnlyTxnSeconds: outcomes((success) => request("ReadonlyTxn", success)),
    rangeSeconds: outcomes(range),
  };
}

/** The server state that gauges are read from. `store` may be replaced between scrapes. */
export interface GaugeSource {
  readonly store: MvccStore;
  readonly memberId: string;
  readonly quotaBackendBytes: number;
  backendSizes(): { totalBytes: number; inUseBytes: number };
  hasLeader(): boolean;
  isLeader(): boolean;
  isLearner(): boolean;
  committed(): number;
  applied(): number;
  pendingProposals(): number;
  walBytes(): number;
  /** Reads in progress that span more than one event-loop iteration. */
  openReads(): number;
  /** "3.7", or undefined until the leader has set it. */
  clusterVersion(): string | undefined;
  /** The revision of the users, roles and permissions. */
  authRevision(): number;
  /** The IDs of all members. */
  memberIds(): readonly string[];
  /** The active alarms, with the member ID in hexadecimal and the type as "NOSPACE" or "CORRUPT". */
  alarms(): readonly { readonly memberId: string; readonly type: string }[];
}

const hasLeaderGauge = [
  "etcd_server_has_leader",
  "Whether or not a leader exists. 1 is existence, 0 is not.",
] as const;

/** For a process without a server, in whose place etcd would have exited. etcd's alert rules then fire. */
export function registerMissingLeader(metrics: Metrics): void {
  metrics.observed("gauge", ...hasLeaderGauge, () => 0);
}

/** Gauges that are computed on each scrape. */
const observed: readonly (readonly [
  name: string,
  help: string,
  read: (source: GaugeSource) => number | boolean,
])[] = [
  [...hasLeaderGauge, (from) => from.hasLeader()],
  [
    "etcd_server_is_leader",
    "Whether or not this member is a leader. 1 if is, 0 otherwise.",
    (from) => from.isLeader(),
  ],
  [
    "etcd_server_is_learner",
    "Whether or not this member is a learner. 1 if is, 0 otherwise.",
    (from) => from.isLearner(),
  ],
  [
    "etcd_server_proposals_committed_total",
    "The total number of consensus proposals committed.",
    (from) => from.committed(),
  ],
  [
    "etcd_server_proposals_applied_total",
    "The total number of consensus proposals applied.",
    (from) => from.applied(),
  ],
  [
    "etcd_server_proposals_pending",
    "The current number of pending proposals to commit.",
    (from) => from.pendingProposals(),
  ],
  [
    "etcd_server_quota_backend_bytes",
    "Current backend storage quota size in bytes.",
    (from) => from.quotaBackendBytes,
  ],
  ["etcd_disk_wal_write_bytes_total", "Total number of bytes written in WAL.", (from) => from.walBytes()],
  [
    "etcd_mvcc_db_total_size_in_bytes",
    "Total size of the underlying database physically allocated in bytes.",
    (from) => from.backendSizes().totalBytes,
  ],
  [
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "Total size of the underlying database logically in use in bytes.",
    (from) => from.backendSizes().inUseBytes,
  ],
  [
    "etcd_mvcc_db_open_read_transactions",
    "The number of currently open read transactions",
    (from) => from.openReads(),
  ],
  ["etcd_debugging_mvcc_current_revision", "The current revision of store.", (from) => from.store.revision],
  [
    "etcd_debugging_mvcc_compact_revision",
    "The revision of the last compaction in store.",
    (from) => from.store.compactRevision,
  ],
  ["etcd_debugging_auth_revision", "The current revision of auth store.", (from) => from.authRevision()],
  [
    "etclite_store_overlay_bytes",
    "Bytes of applied changes not yet committed to the backend.",
    (from) => from.store.overlayBytes,
  ],
];

export function registerGauges(metrics: Metrics, source: GaugeSource): void {
  for (const [name, help, read] of observed) {
    metrics.observed("gauge", name, help, () => Number(read(source)));
  }
  const { memberId } = source;
  const versionHelp = "Which version is running. 1 for 'server_version' label with current version.";
  metrics.gauge("etcd_server_version", versionHelp, { server_version: etcdVersion }).set(1);
  const idHelp = "Server or member ID in hexadecimal format. 1 for 'server_id' label with current ID.";
  metrics.gauge("etcd_server_id", idHelp, { server_id: memberId }).set(1);
  metrics.collected("gauge", "etcd_debugging_mvcc_keys_total", "Total number of keys.", () => {
    const { keyCount } = source.store;
    return keyCount === undefined ? [] : [[{}, keyCount]];
  });
  const clusterHelp = "Which version is running. 1 for 'cluster_version' label with current cluster version";
  metrics.collected("gauge", "etcd_cluster_version", clusterHelp, () => {
    const version = source.clusterVersion();
    return version === undefined ? [] : [[{ cluster_version: version }, 1]];
  });
  metrics.collected("gauge", "etcd_network_known_peers", "The current number of known peers.", () =>
    source.memberIds().map((id) => [{ Local: memberId, Remote: id }, 1]),
  );
  registerAlarms(metrics, source);
}

/**
 * Read from the alarm state, so that the gauge is also correct after a restart. A disarmed alarm keeps its
 * series, with 0.
 */
function registerAlarms(metrics: Metrics, source: GaugeSource): void {
  const series = new Map<string, [Labels, number]>();
  const help = "1 while the member `server_id` has an alarm of type `alarm_type`, 0 after it was disarmed.";
  metrics.collected("gauge", "etcd_debugging_server_alarms", help, () => {
    for (const sample of series.values()) sample[1] = 0;
    for (const { memberId, type } of source.alarms())
      series.set(`${memberId} ${type}`, [{ server_id: memberId, alarm_type: type }, 1]);
    return series.values();
  });
}
