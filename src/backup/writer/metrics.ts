/** What can be seen of backups from outside. Only servers with `--backup-to` have these. */
import type { Metrics } from "../../lib/metrics.ts";
import type { BackupProgress } from "../../server/server-parts.ts";

export type BackupMetrics = ReturnType<typeof createBackupMetrics>;

export function createBackupMetrics(metrics: Metrics) {
  return {
    failures: metrics.counter(
      "etclite_backup_failures_total",
      "Failed uploads, and checks that found the latest recovery point unrestorable.",
    ),
    snapshots: metrics.counter("etclite_backup_snapshots_total", "Snapshots that went to the backup."),
    entries: metrics.counter("etclite_backup_entries_total", "Entries of the log that went to the backup."),
  };
}

/** `progress` gives undefined on a member that is not in charge. */
export function registerProgress(metrics: Metrics, progress: () => BackupProgress | undefined): void {
  const gauge = (name: string, help: string, read: (progress: BackupProgress) => number) =>
    metrics.collected("gauge", name, help, () => {
      const now = progress();
      return now === undefined ? [] : [[{}, read(now)]];
    });
  gauge(
    "etclite_backup_newest_timestamp_seconds",
    "Time of the latest restorable point, as checked against the target; 0 if none is known. Exported by the leader.",
    ({ newestMs }) => newestMs / 1000,
  );
  gauge(
    "etclite_backup_waiting_entries",
    "Entries of the log that are applied and not in the backup yet. Shown by the member in charge.",
    ({ waitingEntries }) => waitingEntries,
  );
}
