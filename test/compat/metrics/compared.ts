/**
 * Which series must change by the same amount in etclite and etcd: all, except those listed here.
 * docs/reference/metrics.md has the differences that can affect an alert.
 */
import type { Call } from "./calls.ts";

const neverCompared = [
  // The runtime, and etclite's extensions.
  /^(go|process|os|promhttp|etclite)_/,
  // Durations. Their `_count` series are compared.
  /_(seconds|milliseconds)_(bucket|sum)\b/,
  // These depend on the storage engine or on timing.
  /^etcd_(debugging_)?disk_(wal|backend_commit)_/,
  /^etcd_mvcc_db_(total_size|open_read_transactions)/,
  /^etcd_network_peer_(sent_failures_total|round_trip_time_seconds)/,
  /^etcd_server_(heartbeat_send_failures|slow_apply|slow_read_indexes)_total/,
  // Steps of etcd's implementation that etclite does not have.
  /^etcd_debugging_(server_watch_send_loop|mvcc_(db|index)_compaction_pause)_/,
];

/** Deliberate differences: a pattern for the name of the call, and one for the series. */
const differences: readonly (readonly [call: RegExp, series: RegExp])[] = [
  // etclite counts only the key.
  [/^KV\.Put \(ignore_value\)/, /^etcd_debugging_mvcc_total_put_size_in_bytes/],
  // A write that fails counts no operations.
  [/^KV\.Put \(ignore_value, missing key\)/, /^etcd_mvcc_range_total/],
  // Locks and elections use other internal requests, and renew the caller's lease when they start.
  [/^(Lock\.Lock|Election\.Campaign)/, /^etcd_(debugging_lease_renewed|mvcc_range)_total/],
  [
    /^Election\.(Campaign|Leader|Observe)/,
    /^etcd_mvcc_(range|txn)_total|^etcd_server_(range|request)_duration/,
  ],
  // etcd sometimes leaves its internal stream open, if the call is cancelled before that has a watcher.
  [/^Election\.Observe/, /^etcd_debugging_mvcc_watch_stream_total/],
  [/^Maintenance\.Snapshot/, /^etcd_network_client_grpc_sent_bytes_total/],
  // These are not proposed.
  [
    /^Auth\.AuthStatus|^KV\.Put \(without a token\)/,
    /^etcd_server_(apply_duration|request_duration|proposals_)/,
  ],
];

export const nameOf = ({ method, variant }: Call): string =>
  `${method.parent.name}.${method.name}${variant ? ` (${variant})` : ""}`;

export function isCompared(series: string, call: Call): boolean {
  if (neverCompared.some((pattern) => pattern.test(series))) return false;
  return !differences.some(([name, pattern]) => name.test(nameOf(call)) && pattern.test(series));
}
