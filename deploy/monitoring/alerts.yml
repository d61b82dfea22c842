groups:
  - name: etclite
    rules:
      - alert: MemberDown
        expr: up{job="etclite"} == 0 unless on (job) etclite_shared_log_available
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} is down or cannot be scraped." }
      - alert: CriticalProblem
        expr: etclite_problems{severity="critical"} > 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} has a problem of the kind {{ $labels.kind }}. `etclite ctl status` gives the cause and the remedy." }
      - alert: Problem
        expr: etclite_problems{severity="warning"} > 0
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} has a problem of the kind {{ $labels.kind }}. `etclite ctl status` gives the cause and the remedy." }
      - alert: DiskLostWrites
        expr: etclite_wal_losses_total > 0
        labels: { severity: warning }
        annotations: { summary: "The disk of member {{ $labels.instance }} has lost synced writes. See docs/operations/disaster-recovery.md." }
      - alert: HighNumberOfLeaderChanges
        expr: increase(etcd_server_leader_changes_seen_total[15m]) >= 4
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} has seen frequent leader changes. Check disk latency, network latency and CPU load." }
      - alert: HighNumberOfFailedProposals
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Proposals are failing on {{ $labels.instance }}." }
      - alert: HighFsyncDurations
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The p99 WAL fsync latency on {{ $labels.instance }} is {{ $value | humanizeDuration }}." }
      - alert: HighEventLoopDelay
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etclite_event_loop_delay_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The p99 event loop delay on {{ $labels.instance }} is {{ $value | humanizeDuration }}. Check for CPU saturation." }
      - alert: HighFileDescriptorUsage
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptor limit." }
      - alert: AuditLogLinesDropped
        expr: increase(etclite_audit_log_dropped_lines_total[15m]) > 0
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} dropped audit log lines because the disk is full or too slow." }
      - alert: BackupTargetShared
        expr: increase(etclite_backup_other_writers_total[1d]) > 0
        labels: { severity: warning }
        annotations: { summary: "Another cluster writes to the backup target of {{ $labels.instance }}. It may be the one that this cluster replaced." }
      - alert: RestoredFromBackup
        expr: time() - max_over_time(etclite_restored_timestamp_seconds[1d]) < 86400
        labels: { severity: warning }
        annotations: { summary: "{{ $labels.instance }} has restored the backup onto an empty disk. The last writes before the failure may be lost." }
  # These fire only for members with --shared-log. See docs/operations/shared-log.md.
  - name: etclite-shared-log
    rules:
      - alert: SharedLogLostWrites
        expr: increase(etclite_shared_log_rebuilds_total{reason="lost_writes"}[1h]) > 0
        labels: { severity: critical }
        annotations: { summary: "The database has lost writes that {{ $labels.instance }} had applied. The member's log names the revision." }
      - alert: SharedLogRepaired
        expr: increase(etclite_shared_log_repaired_entries_total[1h]) > 0
        labels: { severity: warning }
        annotations: { summary: "The database lost committed entries, and {{ $labels.instance }} restored them. Check that its replication is synchronous." }
      - alert: SharedLogMemberDown
        expr: up{job="etclite"} == 0 and on (job) etclite_shared_log_available
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} is down or cannot be scraped. One member is enough to serve requests." }
      - alert: SharedLogSnapshotsFailing
        expr: increase(etclite_shared_log_snapshot_failures_total[15m]) > 0
        for: 20m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} fails to upload snapshots or trim the log, so the database keeps growing." }
      - alert: SharedLogHighLatency
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etclite_shared_log_call_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations: { summary: "The p99 latency of the shared log on {{ $labels.instance }} is {{ $value | humanizeDuration }}." }
