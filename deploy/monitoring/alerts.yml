groups:
  - name: etclite
    rules:
      - alert: MemberDown
        expr: up{job="etclite"} == 0 unless on (job) etclite_shared_log_available
        for: 2m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} is down or cannot be scraped." }
      - alert: NoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} has no leader and cannot accept writes." }
      - alert: SplitBrain
        expr: etclite_split_brain == 1
        labels: { severity: critical }
        annotations: { summary: "Split brain: {{ $labels.instance }} and one of its peers serve separate clusters. See docs/operations/clustering.md." }
      - alert: WitnessSolo
        expr: etclite_witness_solo == 1
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} leads without its peer, so new writes have one copy. See docs/operations/witness.md." }
      - alert: WitnessUnreachable
        expr: etclite_witness_reachable == 0
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} cannot use its witness {{ $labels.store }}. A failure of its peer would stop the cluster." }
      - alert: WitnessCannotTakeOver
        expr: etclite_witness_can_take_over == 0 and on (instance) etclite_witness_reachable == 1
        for: 15m
        labels: { severity: warning }
        annotations: { summary: "Member {{ $labels.instance }} could not take over from its peer. `etclite ctl witness status` shows why." }
      - alert: BackendCorrupt
        expr: etclite_backend_corrupt == 1
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} has detected corruption in its database. See docs/operations/corruption.md." }
      - alert: DiskLostWrites
        expr: etclite_wal_losses_total > 0
        labels: { severity: warning }
        annotations: { summary: "The disk of member {{ $labels.instance }} has lost synced writes. See docs/operations/corruption.md." }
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
      - alert: DatabaseQuotaLowSpace
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes > 0.9
        for: 5m
        labels: { severity: critical }
        annotations: { summary: "The database of {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its quota." }
      - alert: DiskSpaceLow
        expr: etclite_disk_available_bytes / etclite_disk_size_bytes < 0.1 and etclite_disk_available_bytes < 4 * 2^30
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The data disk of {{ $labels.instance }} has only {{ $value | humanizePercentage }} free space." }
      - alert: DiskFull
        expr: etclite_disk_full == 1 or etclite_snapshot_missing_disk_bytes > 0
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} rejects writes or cannot catch up because its disk is full. See docs/operations/maintenance.md." }
      - alert: CertificateExpiringSoon
        expr: etclite_certificate_days_left < 30
        labels: { severity: warning }
        annotations: { summary: "Certificate {{ $labels.subject }} in {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanize }} days." }
      - alert: ClockSkewDetected
        expr: abs(etclite_peer_clock_difference_seconds) > 1
        for: 2m
        labels: { severity: warning }
        annotations: { summary: "The clocks of {{ $labels.instance }} and member {{ $labels.To }} differ by {{ $value | humanizeDuration }}." }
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
      - alert: BackupStale
        expr: time() - max by (job) (etclite_backup_newest_timestamp_seconds) > 300
        for: 5m
        labels: { severity: warning }
        annotations: { summary: "The latest recovery point is {{ $value | humanizeDuration }} old. Later writes are not backed up." }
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
      - alert: SharedLogUnavailable
        expr: etclite_shared_log_available == 0
        for: 1m
        labels: { severity: critical }
        annotations: { summary: "Member {{ $labels.instance }} cannot use {{ $labels.store }}. Its writes and linearizable reads fail." }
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
