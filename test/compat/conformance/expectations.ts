/**
 * Every test of etcd's suites that does not simply pass, with the reason. The suite fails if any other test
 * fails or skips itself, if a listed test has another outcome, and if a listed test does not exist.
 *
 * A failure that is neither a documented difference nor a dependency on etcd's internals is a bug to fix.
 */
import type { Expectation } from "./verdicts.ts";

const needsFailpoints = "needs failpoints compiled into etcd";

const integration: readonly Expectation[] = [
  {
    outcome: "fail",
    difference: "Size of a response to a watcher that is behind",
    message: "expected 10 events",
    tests: ["TestWatchFragmentDisable", "TestWatchFragmentEnable", "TestWatchFragmentEnableWithGRPCLimit"],
  },
  {
    outcome: "fail",
    difference: "Size of a response to a watcher that is behind",
    message: "expected 0 events",
    tests: ["TestWatchFragmentDisableWithGRPCLimit"],
  },
  {
    outcome: "fail",
    difference: "Header revision of such a response",
    message: "Incomplete watch response",
    tests: ["TestV3WatchProgressWaitsForSync"],
  },
  {
    outcome: "fail",
    difference: "`RangeStream` ends a chunk after 256 KiB",
    message: "chunk count",
    tests: [
      "TestV3RangeStreamCount/unlimited_exhausts_with_running_count",
      "TestV3RangeStreamCount/limit_equal_to_total,_no_truncation",
      "TestV3RangeStreamCount/limit_above_total,_exhausts_early",
    ],
  },
  {
    outcome: "fail",
    difference: "Linearizable read during a leader change",
    message: "expected etcdserver: leader changed, got <nil>",
    tests: ["TestDropReadUnderNetworkPartition"],
  },
  {
    outcome: "fail",
    difference: "`dbSize`, `dbSizeInUse` and their metrics after a few writes",
    message: "expected db size greater than",
    tests: ["TestMetricDbSizeDefrag"],
  },
  {
    outcome: "fail",
    reason: 'waits for the line "saved snapshot to disk" in etcd\'s log',
    message: "failed to expect (log:saved snapshot to disk",
    tests: ["TestV3WatchRestoreSnapshotUnsync"],
  },
  {
    outcome: "skip",
    reason: needsFailpoints,
    tests: [
      "TestConcurrentMoveLeader",
      "TestConcurrentRemoveMember",
      "TestEmbedEtcdStopDuringBootstrapping",
      "TestMaxLearnerInCluster",
      "TestMemberPromoteMemberNotLearner",
      "TestV3NoEventsLostOnCompact",
      "TestV3RangeStreamWriteBetweenChunks",
    ],
  },
  {
    outcome: "skip",
    reason: "is disabled in etcd",
    tests: ["TestLeaseKeepAliveHandleFailure", "TestTxnReadRetry"],
  },
  {
    outcome: "pass or skip",
    reason: "skips itself if the host is too slow to set up its situation",
    tests: ["TestLeaseRenewLostQuorum", "TestWatchResumeAfterDisconnect"],
  },
  {
    outcome: "omit",
    reason: "each of its subtests needs failpoints",
    tests: ["TestV3LeaseTimeToLiveWithLeaderChanged"],
  },
  {
    outcome: "omit",
    reason: "starts no server",
    tests: ["TestBeforeTestWithoutLeakDetection", "TestCorruptedBackupFileCheck"],
  },
  {
    outcome: "omit",
    reason: "calls the Go API of an in-process server",
    tests: [
      "TestEmbedEtcdAutoCompactionRetentionRetained",
      "TestMaintenanceSnapshotFromServerClient",
      "TestMoveLeader",
      "TestTransferLeadershipWithLearner",
      "TestFirstCommitNotification",
    ],
  },
  {
    outcome: "omit",
    reason: "reads etcd's WAL or its open database",
    tests: ["TestEtcdVersionFromWAL", "TestRemoveMember"],
  },
  {
    outcome: "omit",
    reason: "fails with etcd's binary too, which serves nothing after a restart without a quorum",
    tests: ["TestDetectKvOrderViolation", "TestDetectTxnOrderViolation", "TestUnresolvableOrderViolation"],
  },
  {
    outcome: "omit",
    reason: "fails with etcd's binary too",
    tests: ["TestBalancerUnderServerStopInflightSerializableGetOnRestart"],
  },
];

const common: readonly Expectation[] = [
  {
    outcome: "skip",
    reason: "has no body in etcd",
    tests: [
      "TestDowngradeWithInvalidAuth",
      "TestDowngradeWithNoAuth",
      "TestDowngradeWithRootAuth",
      "TestDowngradeWithUserAuth",
      "TestMoveLeaderWithInvalidAuth",
      "TestMoveLeaderWithNoAuth",
      "TestMoveLeaderWithRootAuth",
      "TestMoveLeaderWithUserAuth",
      "TestSnapshotWithInvalidAuth",
      "TestSnapshotWithNoAuth",
      "TestSnapshotWithRootAuth",
      "TestSnapshotWithUserAuth",
    ],
  },
];

/** tests/common with `--shared-log`. */
const sharedLog: readonly Expectation[] = [
  ...common,
  {
    outcome: "fail",
    reason: "members join by starting with the same --shared-log, so MemberAdd is rejected",
    tests: ["TestAuthMemberAdd", "TestMemberAdd"],
  },
  {
    outcome: "fail",
    reason: "one of three members is enough, so the read succeeds",
    tests: ["TestKVGetNoQuorum/Linearizable"],
  },
  {
    outcome: "fail",
    reason: "a removal endangers no quorum, so it is not rejected as unhealthy",
    tests: [
      "TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum/PeerTLS_and_ClientTLS",
      "TestMemberRemove/StrictReconfigCheck/NoWaitForQuorum/PeerAutoTLS_and_ClientAutoTLS",
    ],
  },
];

const e2e: readonly Expectation[] = [
  // These change or read the bbolt file.
  {
    outcome: "fail",
    difference: "Data directory",
    tests: [
      "TestBreakConsistentIndexNewerThanSnapshot",
      "TestCompactHashCheckDetectCorruption",
      "TestCompactHashCheckDetectCorruptionWithFeatureGate",
      "TestEtcdCorruptHash",
      "TestEtctlutlMigrate",
      "TestForceNewCluster_BackendConsistentIndexAheadOfWAL",
      "TestForceNewCluster_MemberCount",
      "TestHTTPLivezReadyzHandler/corrupt",
      "TestPeriodicCheckDetectsCorruption",
    ],
  },
  {
    outcome: "fail",
    difference: "Metrics of the Go runtime, bbolt and the v2 store are absent",
    tests: ["TestNoMetricsMissing"],
  },
  // This test would fail only at its timeout: it waits for an error for a flag that works on etcd 3.5.
  {
    outcome: "omit",
    difference: "Flags, variables and keys that were renamed or removed since etcd 3.4 are accepted",
    tests: ["TestV2DeprecationNotYet"],
  },
  {
    outcome: "pass or fail",
    reason: "passes only with --own-ctl, because etcd's etcdutl supports only bbolt",
    tests: ["TestCtlV3DefragOffline"],
  },
  {
    outcome: "pass or fail",
    reason: "expects events within 150 ms under full read load, which a busy host cannot meet",
    tests: [
      "TestWatchDelayForEvent",
      "TestWatchDelayForManualProgressNotification",
      "TestWatchDelayForPeriodicProgressNotification",
    ],
  },
  {
    outcome: "skip",
    reason: "needs a build of etcd 3.6",
    tests: [
      "TestClusterUpgradeAfterPromotingMembers",
      "TestDowngradeCancellationAfterDowngrading1InClusterOf3",
      "TestDowngradeCancellationAfterDowngrading2InClusterOf3",
      "TestDowngradeCancellationRightAfterEnablingClusterOf1",
      "TestDowngradeCancellationRightAfterEnablingClusterOf3",
      "TestDowngradeCancellationWithoutEnablingClusterOf1",
      "TestDowngradeCancellationWithoutEnablingClusterOf3",
      "TestDowngradeUpgrade2InClusterOf3",
      "TestDowngradeUpgradeClusterOf1",
      "TestDowngradeUpgradeClusterOf1WithSnapshot",
      "TestDowngradeUpgradeClusterOf3",
      "TestDowngradeUpgradeClusterOf3WithSnapshot",
      "TestReleaseUpgrade",
      "TestReleaseUpgradeWithRestart",
      "TestV2DeprecationSnapshotMatches",
      "TestV2DeprecationSnapshotRecover",
    ],
  },
  {
    outcome: "skip",
    reason: needsFailpoints,
    tests: [
      "TestIssue20271",
      "TestLeaseRevokeDuringRenew",
      "TestRecoverSnapshotBackend",
      "TestReproduce17780",
      "TestReproduce19406",
      "TestResumeCompactionOnTombstone",
      "TestSnapDBDirSyncErrorRecovery",
      "TestSnapDBReceiveCrashWindow",
    ],
  },
];

export const expectations = { common, sharedLog, e2e, integration };
