/** Backup metrics. Registered only on servers with `--backup-to`. */
import type { Metrics } from "../../lib/metrics.ts";

/** Progress of the backup that this member writes. */
export interface BackupProgress {
  /** The latest restorable point in time, in Unix milliseconds; 0 if there is none yet. */
  readonly latestMs: number;
  /** Number of applied entries that are not backed up yet. */
  readonly waitingEntries: number;
}

export type BackupMetrics = ReturnType<typeof createBackupMetrics>;

export function createBackupMetrics(metrics: Metrics) {
  return {
    failures: metrics.counter(
      "etclite_backup_failures_total",
      "Total number of failed uploads and of checks that found the latest recovery point unrestorable.",
    ),
    otherWriters: metrics.counter(
      "etclite_backup_other_writers_total",
      "Total number of times that another cluster was found writing to the backup target.",
    ),
    snapshots: metrics.counter("etclite_backup_snapshots_total", "Total number of snapshots backed up."),
    entries: metrics.counter("etclite_backup_entries_total", "Total number of Raft entries backed up."),
  };
}

/** `progress` returns undefined on a member that is not the leader. */
export function registerProgress(metrics: Metrics, progress: () => BackupProgress | undefined): void {
  const gauge = (name: string, help: string, read: (progress: BackupProgress) => number) =>
    metrics.collected("gauge", name, help, () => {
      const now = progress();
      return now === undefined ? [] : [[{}, read(now)]];
    });
  gauge(
    "etclite_backup_newest_timestamp_seconds",
    "Unix time of the latest recovery point, as verified against the target; 0 if none is known. Exported by the leader.",
    ({ latestMs }) => latestMs / 1000,
  );
  gauge(
    "etclite_backup_waiting_entries",
    "Number of applied Raft entries not yet backed up. Exported by the leader.",
    ({ waitingEntries }) => waitingEntries,
  );
}
