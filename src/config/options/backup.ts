/** Continuous backup options, an etclite extension. */
import { choice, duration, integer, type OptionTable, text } from "../option.ts";

export const backupOptions = {
  /** Empty disables backups. */
  backupTo: text("backup-to", {
    default: "",
    isExtension: true,
    help: "Target of the continuous backup, which the leader writes: a directory or s3://bucket/prefix.",
  }),
  backupKeyFile: text("backup-key-file", {
    default: "",
    isExtension: true,
    help: "File of age identities (see `etclite utl keygen`). The first encrypts the backup, and all of them decrypt it.",
  }),
  /** `policyOf` in recovery/policy.ts derives what each value permits. */
  recovery: choice("recovery", ["default", "automatic", "manual", "off"], {
    default: "default",
    isExtension: true,
    help: "On data loss: default repairs and can drop a corrupt WAL tail, automatic also restores, manual needs an operator, off acts as etcd.",
  }),
  backupDelayMs: duration("backup-delay", {
    default: 10_000,
    defaultText: "10s",
    isExtension: true,
    help: "Maximum backup lag (RPO) while the target is reachable.",
  }),
  backupSnapshotIntervalMs: duration("backup-snapshot-interval", {
    default: 24 * 3_600_000,
    defaultText: "24h0m0s",
    isExtension: true,
    help: "Interval between full snapshots. In between, only changes are backed up, and a restore replays them.",
  }),
  backupRetentionMs: duration("backup-retention", {
    default: 7 * 24 * 3_600_000,
    defaultText: "168h0m0s",
    isExtension: true,
    help: "How long recovery points are retained (0: forever).",
  }),
  backupKeep: integer("backup-keep", "uint", {
    default: 0,
    isExtension: true,
    help: "Maximum number of snapshots to retain per cluster, each with the changes that follow it (0: unlimited).",
  }),
  backupBacklogBytes: integer("backup-backlog-bytes", "uint64", {
    unit: "bytes",
    default: 268_435_456,
    isExtension: true,
    help: "Maximum bytes of WAL retained while the backup is failing. Beyond this, the backup has a gap and resumes with a new snapshot.",
  }),
} satisfies OptionTable;
