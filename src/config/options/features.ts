/** Options for background tasks and warning thresholds. */
import { bool, duration, integer, type OptionTable } from "../option.ts";

export const featureOptions = {
  corruptCheckTimeMs: duration("corrupt-check-time", {
    default: 0,
    defaultText: "0s",
    help: "Interval between corruption checks, which compare the hashes of all members' data (0: disabled).",
  }),
  compactHashCheckTimeMs: duration("compact-hash-check-time", {
    default: 60_000,
    defaultText: "1m0s",
    help: "Interval at which the leader compares the members' compaction hashes.",
  }),
  compactionBatchLimit: integer("compaction-batch-limit", "int", {
    default: 1_000,
    zeroIsDefault: true,
    help: "Maximum number of revisions deleted in one compaction batch.",
  }),
  compactionSleepIntervalMs: duration("compaction-sleep-interval", {
    default: 10,
    defaultText: "10ms",
    zeroIsDefault: true,
    help: "Pause between compaction batches.",
  }),
  watchProgressNotifyIntervalMs: duration("watch-progress-notify-interval", {
    default: 600_000,
    defaultText: "10m0s",
    zeroIsDefault: true,
    help: "Interval between progress notifications to idle watchers that requested them.",
  }),
  warningApplyDurationMs: duration("warning-apply-duration", {
    default: 100,
    defaultText: "100ms",
    help: "Log a warning if applying a request takes longer than this.",
  }),
  bootstrapDefragThresholdMegabytes: integer("bootstrap-defrag-threshold-megabytes", "uint", {
    unit: "mebibytes",
    default: 0,
    help: "Defragment at startup if that would free at least this many megabytes (0: disabled).",
  }),
  maxLearners: integer("max-learners", "int", {
    default: 1,
    help: "Maximum number of learners in the cluster.",
  }),
  downgradeCheckTimeMs: duration("downgrade-check-time", {
    default: 5_000,
    defaultText: "5s",
    help: "Interval at which the leader checks whether a downgrade has completed (0: disabled).",
  }),
  snapshotCatchupEntries: integer("snapshot-catchup-entries", "uint64", {
    default: 5_000,
    help: "Number of entries retained for lagging followers, in up to 1 GiB of WAL. A follower that lags further may get a snapshot.",
  }),
} satisfies OptionTable;

/** Options that can break the cluster's consistency or durability guarantees. */
export const unsafeOptions = {
  forceNewCluster: bool("force-new-cluster", {
    default: false,
    help: "Create a new single-member cluster from this member's data.",
  }),
  unsafeNoFsync: bool("unsafe-no-fsync", {
    default: false,
    help: "Disable fsync. Acknowledged writes can be lost if the host crashes or loses power.",
  }),
} satisfies OptionTable;
