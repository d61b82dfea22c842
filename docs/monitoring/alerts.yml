groups:
  - name: etclite
    rules:
      - alert: MemberDown
        expr: up{job="etclite"} == 0
        for: 2m
        annotations: { summary: "{{ $labels.instance }} does not answer" }
      - alert: NoLeader
        expr: etcd_server_has_leader == 0
        for: 1m
        annotations: { summary: "{{ $labels.instance }} has no leader: writes and linearizable reads fail" }
      - alert: SplitBrain
        expr: etclite_split_brain == 1
        annotations: { summary: "split brain: {{ $labels.instance }} and one of its peers serve separate clusters; see docs/clusters.md" }
      - alert: BackendCorrupt
        expr: etclite_backend_corrupt == 1
        annotations: { summary: "{{ $labels.instance }} has detected corruption in its database; see docs/corruption.md" }
      - alert: LeaderChangesOften
        expr: increase(etcd_server_leader_changes_seen_total[15m]) >= 4
        annotations: { summary: "elections: look for a slow disk, a slow network, or a busy processor" }
      - alert: ProposalsFail
        expr: rate(etcd_server_proposals_failed_total[5m]) > 0.1
        for: 5m
        annotations: { summary: "{{ $labels.instance }} loses proposals" }
      - alert: SlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etcd_disk_wal_fsync_duration_seconds_bucket[5m]))) > 0.5
        for: 10m
        annotations: { summary: "{{ $labels.instance }} takes {{ $value }} s to sync its log" }
      - alert: SpaceRunsOut
        expr: etcd_mvcc_db_total_size_in_use_in_bytes / etcd_server_quota_backend_bytes > 0.9
        for: 5m
        annotations: { summary: "{{ $labels.instance }} is at {{ $value | humanizePercentage }} of its quota" }
      - alert: DiskRunsOut
        expr: etclite_disk_available_bytes / etclite_disk_size_bytes < 0.1 and etclite_disk_available_bytes < 4 * 2^30
        for: 5m
        annotations: { summary: "{{ $labels.instance }} has {{ $value | humanizePercentage }} of its disk left" }
      - alert: DiskFull
        expr: etclite_disk_full == 1
        annotations: { summary: "{{ $labels.instance }} refuses writes: its disk is full" }
      - alert: CertificateEnds
        expr: etclite_certificate_days_left < 30
        annotations: { summary: "{{ $labels.instance }}: {{ $labels.subject }} in {{ $labels.file }} ends in {{ $value }} days" }
      - alert: ClockIsOff
        expr: abs(etclite_peer_clock_difference_seconds) > 1
        for: 2m
        annotations: { summary: "the clocks of {{ $labels.instance }} and member {{ $labels.To }} differ by {{ $value }} s" }
      - alert: EventLoopLate
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(etclite_event_loop_delay_seconds_bucket[5m]))) > 0.1
        for: 10m
        annotations: { summary: "{{ $labels.instance }} has too little processor" }
      - alert: FilesRunOut
        expr: process_open_fds / process_max_fds > 0.8
        for: 5m
        annotations: { summary: "{{ $labels.instance }} is near its limit of open files" }
      - alert: AuditLogDropsLines
        expr: increase(etclite_audit_log_dropped_lines_total[15m]) > 0
        annotations: { summary: "the disk of {{ $labels.instance }}'s audit log is full or too slow: lines are missing" }
      - alert: BackupIsOld
        expr: time() - max by (job) (etclite_backup_newest_timestamp_seconds) > 300
        for: 5m
        annotations: { summary: "what was written in the last {{ $value | humanizeDuration }} is not in the backup" }
