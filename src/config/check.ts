/**
 * Validation across settings, in etcd's order and with its messages, so that a configuration with two errors
 * reports the same one as etcd. Checks that apply only to a member without data are in bootstrap.ts.
 */
import { formatGoDuration, parseGoDuration } from "../lib/go-duration.ts";
import { goQuote } from "../lib/go-quote.ts";
import { humanBytes } from "../lib/human-bytes.ts";
import { bootstrapsForCluster } from "./bootstrap.ts";
import { checkUrls } from "./check-urls.ts";
import { cipherSuites } from "./cipher-suites.ts";
import {
  type AutoCompaction,
  ConfigError,
  type FieldName,
  type Notice,
  options,
  type Settings,
} from "./config.ts";
import { credentialsReason, hasCredentials } from "./credentials.ts";
import { formatMebibytes, memoryLimitBytesMin } from "./memory-budget.ts";
import { toSafe } from "./parse-value.ts";
import { parseSharedLogUrl } from "./shared-log-url.ts";
import { parseWitnessUrl } from "./witness-url.ts";

const electionTimeoutMsMax = 50_000;
const recommendedRequestBytes = 10 * 1024 * 1024;
/**
 * Upper limit of `--max-request-bytes`. The length of a gRPC message is a 32-bit integer, and etcd allows 512
 * KiB of overhead.
 */
export const maxRequestBytesMax = 2 ** 31 - 1 - 512 * 1024;

export interface CheckContext {
  /** Names of the explicitly set flags. */
  readonly explicit: ReadonlySet<string>;
}

/**
 * Validates the settings and returns the warnings to log.
 * @throws ConfigError if the settings are invalid.
 */
export function checkSettings(settings: Settings, context: CheckContext): Notice[] {
  const notices: Notice[] = [];
  const warn = (message: string, fields?: Notice["fields"]) =>
    notices.push({ level: "warn", message, ...(fields && { fields }) });
  checkHosts(settings);
  checkUrls(settings);
  checkSharedLog(settings);
  checkWitness(settings);
  checkBootstrapSources(settings);
  checkTimes(settings);
  if (settings.advertiseClientUrls.length === 0) {
    throw new UnsetAdvertiseClientUrls(
      "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    );
  }
  checkCompactionMode(settings.autoCompactionMode);
  checkTracing(settings);
  checkGates(settings, warn);
  if (settings.compactHashCheckTimeMs <= 0) {
    const displayed = formatGoDuration(settings.compactHashCheckTimeMs);
    throw new ConfigError(`--compact-hash-check-time must be >0 (set to ${displayed})`, {
      settings: ["compactHashCheckTimeMs"],
    });
  }
  if (settings.name === "default") {
    warn(
      "it isn't recommended to use default name, please set a value for --name. " +
        "Note that etcd might run into issue when multiple members have the same default name",
      { name: settings.name },
    );
  }
  checkTls(settings);
  checkClusterSecret(settings);
  if (settings.rootPasswordFile !== "" && !settings.enableAuthorization) {
    throw new ConfigError("--root-password-file needs --enable-authorization", {
      settings: ["rootPasswordFile"],
    });
  }
  checkBackup(settings);
  checkRequestSize(settings, warn);
  checkMemoryLimit(settings);
  if (settings.autoCompactionMode === "")
    warn("--auto-compaction-mode is empty, so automatic compaction is off");
  if (settings.autoCompactionMode === "revision" && /[a-zµμ]$/.test(settings.autoCompactionRetention)) {
    warn("--auto-compaction-retention is a duration, but --auto-compaction-mode counts revisions", {
      "auto-compaction-retention": settings.autoCompactionRetention,
    });
  }
  if (settings.unsafeNoFsync && context.explicit.has("unsafe-no-fsync")) {
    warn("--unsafe-no-fsync: acknowledged writes can be lost if the host crashes or loses power");
  }
  return notices;
}

/** etcd logs an additional line after this error. */
export class UnsetAdvertiseClientUrls extends ConfigError {}

type Warn = (message: string, fields?: Notice["fields"]) => void;

function checkSharedLog(settings: Settings): void {
  const configError = (message: string, field: FieldName) => new ConfigError(message, { settings: [field] });
  const hasPasswordFile = settings.sharedLogPasswordFile !== "";
  if (settings.sharedLog === "") {
    if (!hasPasswordFile) return;
    throw configError("--shared-log-password-file needs --shared-log", "sharedLogPasswordFile");
  }
  let password: string;
  try {
    ({ password } = parseSharedLogUrl(settings.sharedLog));
  } catch (cause) {
    throw configError(`--shared-log: ${(cause as Error).message}`, "sharedLog");
  }
  const joins = "members find each other through the shared log";
  const conflicts: readonly (readonly [FieldName, boolean, string])[] = [
    ["sharedLogPasswordFile", hasPasswordFile && password !== "", "the URL already contains a password"],
    ["initialClusterState", settings.initialClusterState === "auto", joins],
    ["discoveryEndpoints", settings.discoveryEndpoints.length > 0, joins],
    ["discoveryToken", settings.discoveryToken !== "", joins],
    ["discoverySrv", settings.discoverySrv !== "", joins],
    ["discoverySrvName", settings.discoverySrvName !== "", joins],
    ["forceNewCluster", settings.forceNewCluster, "a single member can already serve without the others"],
    ["witness", settings.witness !== "", "a single member can already serve without the others"],
    ["walDir", settings.walDir !== "", "the member has no WAL"],
  ];
  for (const [field, isSet, why] of conflicts) {
    if (!isSet) continue;
    const flag = `--${options[field].flag}${field === "initialClusterState" ? " auto" : ""}`;
    throw configError(`${flag} cannot be combined with --shared-log: ${why}`, field);
  }
}

function checkWitness(settings: Settings): void {
  const { witness } = settings;
  try {
    if (witness !== "") parseWitnessUrl(witness);
  } catch (cause) {
    throw new ConfigError(`--witness: ${(cause as Error).message}`, { settings: ["witness"] });
  }
  const asPrefix = (url: string) => `${url}/`.replace(/\/+/g, "/").replace(/^S3/, "s3");
  if (witness.startsWith("s3:") && asPrefix(settings.backupTo).startsWith(asPrefix(witness))) {
    throw new ConfigError(
      `on some S3 servers, the object of --witness would hide the backup below it: use another key, such as ${witness}.witness, and delete that object if it exists`,
      { settings: ["witness", "backupTo"] },
    );
  }
  const needs: readonly (readonly [FieldName, boolean, string])[] = [
    ["witnessCacert", witness.startsWith("https:"), "an https:// URL in --witness; S3 uses AWS_CA_BUNDLE"],
    ["witnessCert", witness.startsWith("https:"), "an https:// URL in --witness"],
    ["witnessCert", settings.witnessKey !== "", "--witness-key"],
    ["witnessKey", settings.witnessCert !== "", "--witness-cert"],
    ["witnessUser", witness.startsWith("http"), "the URL of an etcd in --witness"],
    ["witnessUser", settings.witnessPasswordFile !== "", "--witness-password-file"],
    ["witnessPasswordFile", settings.witnessUser !== "", "--witness-user"],
  ];
  for (const [field, isMet, what] of needs) {
    if (settings[field] !== "" && !isMet)
      throw new ConfigError(`--${options[field].flag} needs ${what}`, { settings: [field] });
  }
}

function checkBootstrapSources(settings: Settings): void {
  const sources = [
    settings.initialCluster !== "",
    settings.discoverySrv !== "",
    settings.discoveryEndpoints.length > 0,
  ];
  if (sources.filter(Boolean).length > 1) {
    throw new ConfigError(
      "multiple discovery or bootstrap flags are set. " +
        'Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
      { settings: ["discoveryEndpoints", "discoverySrv"] },
    );
  }
  if ((settings.discoveryToken !== "") !== settings.discoveryEndpoints.length > 0) {
    throw new ConfigError("both --discovery-token and --discovery-endpoints must be set", {
      settings: ["discoveryToken", "discoveryEndpoints"],
    });
  }
  if (settings.discoveryEndpoints.some((endpoint) => endpoint.trim() === "")) {
    throw new ConfigError("--discovery-endpoints must not contain empty endpoints", {
      settings: ["discoveryEndpoints"],
    });
  }
}

function checkTimes({ heartbeatIntervalMs: tick, electionTimeoutMs: election }: Settings): void {
  const configError = (message: string, ...settings: FieldName[]) => new ConfigError(message, { settings });
  if (tick === 0)
    throw configError(`--heartbeat-interval must be >0 (set to ${tick}ms)`, "heartbeatIntervalMs");
  if (election === 0)
    throw configError(`--election-timeout must be >0 (set to ${election}ms)`, "electionTimeoutMs");
  if (5 * tick > election) {
    throw configError(
      `--election-timeout[${election}ms] should be at least as 5 times as --heartbeat-interval[${tick}ms]`,
      "electionTimeoutMs",
      "heartbeatIntervalMs",
    );
  }
  if (election > electionTimeoutMsMax) {
    throw configError(
      `--election-timeout[${election}ms] is too long, and should be set less than ${electionTimeoutMsMax}ms`,
      "electionTimeoutMs",
    );
  }
}

function checkCompactionMode(mode: string): void {
  if (mode === "periodic" || mode === "revision" || mode === "") return;
  throw new ConfigError(
    `unknown auto-compaction-mode ${goQuote(mode)} (must be one of: periodic, revision)`,
    { settings: ["autoCompactionMode"] },
  );
}

/** These are not parsed before they are used, and the errors of a resolver quote them. */
function checkHosts(settings: Settings): void {
  for (const field of ["discoverySrv", "distributedTracingAddress"] as const) {
    if (hasCredentials(settings[field]))
      throw new ConfigError(`--${options[field].flag}: ${credentialsReason}`, { settings: [field] });
  }
}

function checkTracing(settings: Settings): void {
  if (!settings.enableDistributedTracing) return;
  const rate = settings.distributedTracingSamplingRatePerMillion;
  const configError = (why: string) =>
    new ConfigError(`distributed tracing configurition is not valid: (${why})`, {
      settings: ["distributedTracingSamplingRatePerMillion"],
    });
  if (rate < 0) throw configError("tracing sampling rate must be positive");
  if (rate > 1_000_000) throw configError("tracing sampling rate must be less than 1000000");
}

function checkGates({ featureGates }: Settings, warn: Warn): void {
  if (featureGates.LeaseCheckpoint && !featureGates.LeaseCheckpointPersist) {
    warn(
      "Detected that checkpointing is enabled without persistence. " +
        "Consider enabling feature gate LeaseCheckpointPersist",
    );
  }
}

/** Returns why the member could not do what `--recovery` promises. */
function unmetByRecovery(settings: Settings): string | undefined {
  const { recovery, initialClusterState: state } = settings;
  if (recovery !== "automatic") return undefined;
  if (settings.sharedLog !== "") return "cannot be combined with --shared-log, whose members always rejoin";

  // A joining member often has a copy of the first member's settings.
  if (state === "existing" || bootstrapsForCluster(settings)) return undefined;
  return "requires a single member or --initial-cluster-state=auto";
}

function checkBackup(settings: Settings): void {
  const configError = (message: string, ...fields: FieldName[]) =>
    new ConfigError(message, { settings: fields });
  if (settings.backupTo !== "" && settings.storageBackend === "memory") {
    throw configError(
      "--backup-to requires a WAL, which --storage-backend=memory does not have",
      "backupTo",
      "storageBackend",
    );
  }

  const unmet = unmetByRecovery(settings);
  if (unmet !== undefined) {
    throw configError(`--recovery=${settings.recovery} ${unmet}`, "recovery", "initialClusterState");
  }

  const intervals = ["backupDelayMs", "backupSnapshotIntervalMs", "backupRetentionMs"] as const;
  const negative = intervals.find((field) => settings[field] < 0);
  if (negative !== undefined) {
    throw configError(
      `--${options[negative].flag} must not be negative (set to ${formatGoDuration(settings[negative])})`,
      negative,
    );
  }
  if (settings.backupSnapshotIntervalMs === 0) {
    throw configError("--backup-snapshot-interval must be >0 (set to 0s)", "backupSnapshotIntervalMs");
  }
}

const tlsVersions = ["TLS1.2", "TLS1.3"];

const replacedBySecret = [
  "certFile",
  "keyFile",
  "clientCertFile",
  "clientKeyFile",
  "trustedCaFile",
  "autoTls",
  "clientCertAllowedCn",
  "clientCertAllowedHostname",
  "peerCertFile",
  "peerKeyFile",
  "peerClientCertFile",
  "peerClientKeyFile",
  "peerTrustedCaFile",
  "peerAutoTls",
  "peerCertAllowedCn",
  "peerCertAllowedHostname",
] as const;

function checkClusterSecret(settings: Settings): void {
  if (settings.clusterSecretFile === "") return;
  const field = replacedBySecret.find((name) => String(settings[name] || "") !== "");
  if (field === undefined) return;
  throw new ConfigError(
    `--cluster-secret-file provides all certificates, and conflicts with --${options[field].flag}: remove one of them`,
    {
      settings: ["clusterSecretFile", field],
    },
  );
}

function checkTls(settings: Settings): void {
  const { tlsMinVersion: min, tlsMaxVersion: max } = settings;
  const configError = (field: FieldName, message: string) => new ConfigError(message, { settings: [field] });
  for (const field of ["tlsMinVersion", "tlsMaxVersion"] as const) {
    const version = settings[field];
    if (version === "" || tlsVersions.includes(version)) continue;
    throw configError(field, `unexpected TLS version ${goQuote(version)} (must be one of: TLS1.2, TLS1.3)`);
  }
  if (max !== "" && min > max) {
    throw configError("tlsMinVersion", `min version (${min}) is greater than max version (${max})`);
  }
  if (min === "TLS1.3" && settings.cipherSuites.length > 0) {
    throw configError("cipherSuites", "cipher suites cannot be configured when only TLS1.3 is enabled");
  }
  const unknown = settings.cipherSuites.find((suite) => !Object.hasOwn(cipherSuites, suite));
  if (unknown !== undefined) {
    throw configError("cipherSuites", `unexpected TLS cipher suite ${goQuote(unknown)}`);
  }
}

function checkMemoryLimit({ memoryLimitBytes, maxRequestBytes }: Settings): void {
  const bytesMin = memoryLimitBytesMin(Math.min(maxRequestBytes, maxRequestBytesMax));
  if (memoryLimitBytes === 0 || memoryLimitBytes >= bytesMin) return;
  throw new ConfigError(
    `--memory-limit is ${memoryLimitBytes} bytes, but must be at least ${formatMebibytes(bytesMin)} ` +
      `with --max-request-bytes ${maxRequestBytes}`,
    { settings: ["memoryLimitBytes"] },
  );
}

function checkRequestSize({ maxRequestBytes }: Settings, warn: Warn): void {
  if (maxRequestBytes > maxRequestBytesMax) {
    warn("--max-request-bytes is too large; using the maximum", {
      "max-request-bytes": maxRequestBytes,
      "largest-possible": maxRequestBytesMax,
    });
  }
  if (maxRequestBytes <= recommendedRequestBytes) return;
  warn("exceeded recommended request limit", {
    "max-request-bytes": maxRequestBytes,
    "max-request-size": humanBytes(maxRequestBytes),
    "recommended-request-bytes": recommendedRequestBytes,
    "recommended-request-size": humanBytes(recommendedRequestBytes),
  });
}

/**
 * Combines `--auto-compaction-mode` and `--auto-compaction-retention`. A bare number means hours or
 * revisions, depending on the mode.
 * @throws ConfigError if the retention is invalid.
 */
export function autoCompactionOf(settings: Settings): AutoCompaction | undefined {
  const { autoCompactionMode: mode, autoCompactionRetention: text } = settings;
  const count = /^\+?[0-9]+$|^$/.test(text) ? toSafe(BigInt(text)) : undefined;
  const retentionMs = count === undefined ? durationOf(text) : count * 3_600_000;
  // etcd 3.5 accepts an empty mode, and then keeps all history.
  if (retentionMs === 0 || mode === "") return undefined;
  if (retentionMs < 0) {
    throw new ConfigError(`--auto-compaction-retention must be >=0 (set to ${text})`, {
      settings: ["autoCompactionRetention"],
    });
  }
  // As in etcd, a duration in revision mode counts one revision per nanosecond, although that is rarely
  // intended.
  if (mode === "revision") return { mode, retentionRevisions: count ?? Math.round(retentionMs * 1e6) };
  return { mode: "periodic", retentionMs };
}

function durationOf(text: string): number {
  try {
    return parseGoDuration(text);
  } catch (cause) {
    throw new ConfigError(`error parsing CompactionRetention: ${(cause as Error).message}`, {
      settings: ["autoCompactionRetention"],
    });
  }
}
