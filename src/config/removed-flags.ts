/**
 * Flags of older etcd versions that 3.7 has removed. A flag with an equivalent replacement is accepted with a
 * warning, because operators replace an older etcd with etclite without changing its flags. The others are
 * ignored, with migration advice (see ignored-settings.ts).
 */
import { type FieldName, options } from "./config.ts";
import type { GateName } from "./feature-gates.ts";
import type { Kind } from "./option.ts";
import type { Plain } from "./parse-value.ts";

/** The current setting that a legacy flag maps to. */
export interface Replacement {
  readonly field: FieldName;
  /** The type of the legacy flag's value. */
  readonly kind: Kind;
  /** Converts the legacy flag's value to a value of the current setting. */
  readonly translate: (value: Plain) => Plain;
}

const renamed = (field: FieldName): Replacement => ({
  field,
  kind: options[field].kind,
  translate: (value) => value,
});
const gate = (name: GateName): Replacement => ({
  field: "featureGates",
  kind: { type: "bool" },
  translate: (on) => `${name}=${on}`,
});
const obsolete = (what: string): string => `${what}; remove it`;

const v2Proxy = obsolete("the v2 proxy was removed (use a gRPC proxy or a load balancer instead)");
const v2Discovery =
  "v2 discovery was removed: use --initial-cluster, --discovery-srv, or --discovery-token and --discovery-endpoints";

/** Replacement or advice by flag name, which is also the YAML key. */
export const removedFlags: Readonly<Record<string, Replacement | string>> = {
  "enable-v2": obsolete("the v2 API was removed"),
  "experimental-enable-v2v3": obsolete("the v2 API was removed"),
  "next-cluster-version-compatible": obsolete("only etcd 3.4 needs it"),
  proxy: v2Proxy,
  "proxy-failure-wait": v2Proxy,
  "proxy-refresh-interval": v2Proxy,
  "proxy-dial-timeout": v2Proxy,
  "proxy-write-timeout": v2Proxy,
  "proxy-read-timeout": v2Proxy,
  discovery: v2Discovery,
  "discovery-proxy": v2Discovery,
  debug: "use --log-level=debug",
  "log-output": renamed("logOutputs"),
  "log-package-levels": "use --log-level",
  "experimental-backend-bbolt-freelist-type": renamed("backendBboltFreelistType"),
  "experimental-bootstrap-defrag-threshold-megabytes": renamed("bootstrapDefragThresholdMegabytes"),
  "experimental-compact-hash-check-enabled": gate("CompactHashCheck"),
  "experimental-compact-hash-check-time": renamed("compactHashCheckTimeMs"),
  "experimental-compaction-batch-limit": renamed("compactionBatchLimit"),
  "experimental-compaction-sleep-interval": renamed("compactionSleepIntervalMs"),
  "experimental-corrupt-check-time": renamed("corruptCheckTimeMs"),
  "experimental-distributed-tracing-address": renamed("distributedTracingAddress"),
  "experimental-distributed-tracing-instance-id": renamed("distributedTracingInstanceId"),
  "experimental-distributed-tracing-sampling-rate": renamed("distributedTracingSamplingRatePerMillion"),
  "experimental-distributed-tracing-service-name": renamed("distributedTracingServiceName"),
  "experimental-downgrade-check-time": renamed("downgradeCheckTimeMs"),
  "experimental-enable-distributed-tracing": renamed("enableDistributedTracing"),
  "experimental-enable-lease-checkpoint": gate("LeaseCheckpoint"),
  "experimental-enable-lease-checkpoint-persist": gate("LeaseCheckpointPersist"),
  "experimental-initial-corrupt-check": gate("InitialCorruptCheck"),
  "experimental-max-learners": renamed("maxLearners"),
  "experimental-memory-mlock": renamed("memoryMlock"),
  "experimental-peer-skip-client-san-verification": renamed("peerSkipClientSanVerification"),
  "experimental-set-member-localaddr": gate("SetMemberLocalAddr"),
  "experimental-snapshot-catchup-entries": renamed("snapshotCatchupEntries"),
  "experimental-snapshot-catch-up-entries": renamed("snapshotCatchupEntries"),
  "experimental-stop-grpc-service-on-defrag": gate("StopGRPCServiceOnDefrag"),
  "experimental-txn-mode-write-with-shared-buffer": gate("TxnModeWriteWithSharedBuffer"),
  "experimental-wait-cluster-ready-timeout": obsolete("startup no longer waits for the cluster"),
  "experimental-warning-apply-duration": renamed("warningApplyDurationMs"),
  "experimental-warning-unary-request-duration": renamed("warningUnaryRequestDurationMs"),
  "experimental-watch-progress-notify-interval": renamed("watchProgressNotifyIntervalMs"),
};

const removed = (flag: string): Replacement | string | undefined =>
  Object.hasOwn(removedFlags, flag) ? removedFlags[flag] : undefined;

export function replacementOf(flag: string): Replacement | undefined {
  const found = removed(flag);
  return typeof found === "string" ? undefined : found;
}

/** Returns migration advice for a removed flag that has no direct replacement. */
export function adviceFor(flag: string): string | undefined {
  const found = removed(flag);
  return typeof found === "string" ? found : undefined;
}

/** The flags without a replacement that were booleans, and so do not consume the next argument. */
export const removedSwitches: readonly string[] = ["enable-v2", "next-cluster-version-compatible", "debug"];

/**
 * Returns the replacement of a legacy variable or key. etcd has ignored `log-output` there since 3.5, so its
 * value may name a file that cannot be opened.
 */
export const settingReplacementOf = (name: string): Replacement | undefined =>
  name === "log-output" ? undefined : replacementOf(name);

/** Legacy flags that map to a replacement. */
export const replacedFlags: readonly string[] = Object.keys(removedFlags).filter(replacementOf);

/** The settings that etcd 3.5 reads only with the prefix `experimental-`, and 3.7 only without it. */
export const formerlyExperimentalFields: readonly FieldName[] = replacedFlags
  .filter((flag) => flag.startsWith("experimental-"))
  .map((flag) => replacementOf(flag)!.field)
  .filter((field) => field !== "featureGates");

/** Returns the current name of a legacy flag. Other flags are returned unchanged. */
export function currentFlagName(flag: string): string {
  const replacement = replacementOf(flag);
  return replacement ? options[replacement.field].flag : flag;
}

/** A legacy flag that was set. */
export interface LegacySetting {
  readonly replacement: Replacement;
  /** The value, in the legacy flag's type. */
  readonly value: Plain;
}

/** Returns the current flag to use for a legacy flag with this value. */
export function currentForm({ field, translate }: Replacement, value: Plain): string {
  const flag = `--${options[field].flag}`;
  return field === "featureGates" ? `${flag}=${translate(value)}` : flag;
}

/** The warning for a legacy flag. `name` is the flag, variable or key as it was written. */
export const replacedMessage = (name: string, { replacement, value }: LegacySetting): string =>
  `${name} is not in etcd 3.7: it is treated as ${currentForm(replacement, value)}, unless that is also set`;

/** Flags of early etcd versions that 3.7 still parses as booleans and silently ignores. */
export const ignoredFlags: readonly string[] = [
  "cluster-active-size",
  "cluster-remove-delay",
  "cluster-sync-interval",
  "config",
  "force",
  "max-result-buffer",
  "max-retry-attempts",
  "peer-heartbeat-interval",
  "peer-election-timeout",
  "retry-interval",
  "snapshot",
  "v",
  "vv",
  "test.coverprofile",
  "test.outputdir",
];

/** Keys that etcd's configuration file accepts but etclite ignores, with the reason. */
export const ignoredKeys: Readonly<Record<string, string>> = {
  "discovery-fallback": "only 'exit' is supported",
  "grpc-additional-server-options": "it applies only to applications that embed etcd",
  "discovery-config.client.max-request-bytes": "discovery requests are small",
  "discovery-config.client.max-recv-bytes": "discovery responses are small",
  "discovery-config.client.secure.server-name": "the certificate is verified against the endpoint's hostname",
  "discovery-config.client.auth.token": "discovery authenticates with a user name and password",
};

/**
 * TLS keys of etcd's sample files up to 3.3, which 3.7 ignores. Each maps to the keys of the same section
 * that provide what it requests.
 */
export const removedTlsKeys: ReadonlyMap<string, readonly string[]> = new Map([
  ["ca-file", ["trusted-ca-file"]],
  ["peer-trusted-ca-file", ["trusted-ca-file"]],
  ["peer-cert-file", ["cert-file"]],
  ["peer-key-file", ["key-file"]],
  ["peer-client-cert-auth", ["client-cert-auth", "trusted-ca-file"]],
]);
