/** The metrics of a member with `--shared-log`. See docs/reference/metrics.md. */
import { exponentialBounds, type Metrics } from "../../lib/metrics.ts";

export type SharedLogMetrics = ReturnType<typeof createSharedLogMetrics>;

/** What the leader knows about the newest snapshot. */
export interface SnapshotState {
  /** When it was published, in Unix time; undefined if the log has none. */
  readonly publishedMs: number | undefined;
  /** Approximate size of the log after it. */
  readonly bytesAfter: number;
}

/** Counters and histograms continue if `metrics` already has them. `store` must not contain a password. */
export function createSharedLogMetrics(metrics: Metrics, store: string) {
  const counter = (name: string, help: string, labels = {}) =>
    metrics.counter(`etclite_shared_log_${name}_total`, help, labels);
  const callMetrics = (call: string) => ({
    seconds: metrics.histogram(
      "etclite_shared_log_call_duration_seconds",
      "Duration of the completed calls to the shared log.",
      exponentialBounds(0.00025, 2, 15),
      { call },
    ),
    failures: counter("call_failures", "Calls to the shared log that failed or timed out.", { call }),
  });
  const rebuilds = (reason: string) =>
    counter("rebuilds", "Times that this member discarded its data and rebuilt it from the shared log.", {
      reason,
    });
  const leader: { snapshot: SnapshotState | undefined } = { snapshot: undefined };
  const leaderGauge = (name: string, help: string, read: (snapshot: SnapshotState) => number) =>
    metrics.collected("gauge", name, help, () => (leader.snapshot ? [[{}, read(leader.snapshot)]] : []));
  leaderGauge(
    "etclite_shared_log_snapshot_timestamp_seconds",
    "Unix time of the latest snapshot in the shared log; 0 if there is none.",
    ({ publishedMs = 0 }) => publishedMs / 1000,
  );
  leaderGauge(
    "etclite_shared_log_bytes_since_snapshot",
    "Approximate size of the shared log after its latest snapshot.",
    ({ bytesAfter }) => bytesAfter,
  );
  return {
    available: metrics.gauge("etclite_shared_log_available", "1 while calls to the shared log succeed.", {
      store,
    }),
    calls: {
      read: callMetrics("read"),
      append: callMetrics("append"),
      claim: callMetrics("claim"),
      repair: callMetrics("repair"),
    },
    repairedEntries: counter(
      "repaired_entries",
      "Entries that the shared log lost and this member appended again.",
    ),
    rebuilds: { lostWrites: rebuilds("lost_writes"), corruption: rebuilds("corruption") },
    snapshotFailures: counter(
      "snapshot_failures",
      "Failed attempts to upload a snapshot and trim the shared log.",
    ),
    /** Set only on the leader. */
    leader,
  };
}
