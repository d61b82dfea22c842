/**
 * Builds a `Config` from individual values: applies defaults and cross-setting rules, validates, and computes
 * derived fields.
 */

import { type EtcdUrl, parseEtcdUrl } from "../lib/etcd-url.ts";
import { formatGoDuration } from "../lib/go-duration.ts";
import { autoCompactionOf, checkSettings, maxRequestBytesMax } from "./check.ts";
import { checkLogging } from "./check-logging.ts";
import {
  type Config,
  entries,
  type FieldName,
  type LoggingSettings,
  type Notice,
  options,
  type SettingLocations,
  type Settings,
} from "./config.ts";
import { type DisplacedSetting, displacedNotices } from "./displaced-settings.ts";
import { gateEntries } from "./feature-gates.ts";
import { ignoredNotice } from "./ignored-settings.ts";
import { withoutMistakenPaths } from "./mistaken-paths.ts";
import type { Option } from "./option.ts";
import { variableOf } from "./option.ts";
import { decideIgnored, idleSettingNotices, sameValue } from "./unapplied-settings.ts";

export interface AssembleOptions {
  /** Final values (see `finishValue`) of the explicitly set options. */
  readonly values: ReadonlyMap<FieldName, unknown>;
  /** Names of the explicitly set flags. Unlike `values`, this includes flags whose value was empty. */
  readonly explicit: ReadonlySet<string>;
  readonly configFile?: string;
  readonly locations?: SettingLocations;
  /** The flags and variables of etclite's own that `configFile` replaces. */
  readonly displaced?: readonly DisplacedSetting[];
  readonly bitnamiVariables?: readonly string[];
  /** Returns the host's default address, if it has one. Called only when needed. */
  readonly defaultHost?: () => string | undefined;
  /** Called with the logging settings once they are validated, before the other settings are checked. */
  readonly onLogging?: (logging: LoggingSettings) => void;
  /** Collects messages to log, even if validation fails later. */
  readonly notices: Notice[];
}

/**
 * Returns a frozen `Config`.
 * @throws ConfigError if the settings are invalid.
 */
export function assembleConfig(input: AssembleOptions): Config {
  const { explicit, notices } = input;
  const given = withRules(withoutMistakenPaths(settingsOf(input.values), input), input);
  notices.push(...ignoredBeside(given, input));

  const { settings, ignoredSettings, awaitsAuthentication, warnings } = decideIgnored(given, notices);
  notices.push(...warnings);
  const { logging, notices: loggingNotices } = checkLogging(settings);
  input.onLogging?.(logging);
  notices.push(...loggingNotices, ...raiseTimeouts(settings, explicit));
  notices.push(...checkSettings(settings, input));
  notices.push(...noEffectWarnings(settings), ...noEffectGateWarnings(settings));
  notices.push(...deprecations(explicit));
  const advertised = withDefaultHost(settings, input);
  const resolved = applyFinalDefaults(advertised, notices);
  const used = [...explicit].map(variableOf);
  return Object.freeze({
    ...resolved,
    autoCompaction: Object.freeze(autoCompactionOf(resolved)),
    logging: Object.freeze(logging),
    electionTicks: Math.floor(resolved.electionTimeoutMs / resolved.heartbeatIntervalMs),
    explicit: Object.freeze([...explicit].sort()),
    configFile: input.configFile,
    locations: Object.freeze(input.locations ?? {}),
    ignoredSettings: Object.freeze(ignoredSettings),
    ...(awaitsAuthentication && { awaitsAuthentication }),
    bitnamiVariables: Object.freeze((input.bitnamiVariables ?? []).filter((name) => !used.includes(name))),
  });
}

/** Reports the settings that only the complete `settings` show to be ignored. */
function ignoredBeside(settings: Settings, { configFile, displaced = [] }: AssembleOptions): Notice[] {
  const notices = idleSettingNotices(settings, configFile !== undefined);
  if (configFile !== undefined) notices.push(...displacedNotices(displaced, settings, configFile));
  if (settings.discoveryFallback === "proxy")
    notices.push(
      ignoredNotice("--discovery-fallback=proxy has no effect: the v2 proxy was removed; remove it"),
    );
  return notices;
}

function settingsOf(values: ReadonlyMap<FieldName, unknown>): Settings {
  const settings: Record<string, unknown> = {};
  for (const [field, option] of entries) {
    const value = values.has(field) ? values.get(field) : option.default;
    settings[field] = option.zeroIsDefault && value === 0 ? option.default : value;
  }
  return settings as unknown as Settings;
}

/**
 * Applies defaults that depend on other settings. As in etcd, fewer of these rules apply to a configuration
 * file than to flags.
 */
function withRules(settings: Settings, { explicit, configFile }: AssembleOptions): Settings {
  const changed: { -readonly [Field in FieldName]?: Settings[Field] } = {};
  const fromFile = configFile !== undefined;
  if (!fromFile && explicit.has("listen-client-urls") && !explicit.has("advertise-client-urls")) {
    changed.advertiseClientUrls = [];
  }
  if (settings.clusterSecretFile !== "") changed.enableAuthorization = true;
  const discovers = settings.discoverySrv !== "" || settings.discoveryEndpoints.length > 0;
  const untouched = fromFile
    ? settings.initialCluster === options.initialCluster.default
    : !explicit.has("initial-cluster");
  if (untouched && (discovers || (!fromFile && settings.discoverySrvName !== "")))
    changed.initialCluster = "";
  return { ...settings, ...changed };
}

const raftTimeoutMsMin = 5_000;

function raiseTimeouts(settings: Settings, explicit: ReadonlySet<string>): Notice[] {
  const low: [string, number][] = [
    ["raft-read-timeout", settings.raftReadTimeoutMs],
    ["raft-write-timeout", settings.raftWriteTimeoutMs],
  ];
  return low
    .filter(([flag, ms]) => explicit.has(flag) && ms < raftTimeoutMsMin)
    .map(([flag]) => {
      const message = `${flag} increased to minimum value: ${formatGoDuration(raftTimeoutMsMin)}`;
      return { level: "info", message };
    });
}

/** The settings that only Raft uses. Those that contradict `--shared-log` are rejected by `checkSettings`. */
const raftOnly: readonly FieldName[] = [
  "initialCluster",
  "initialClusterState",
  "initialClusterToken",
  "initialElectionTickAdvance",
  "strictReconfigCheck",
  "preVote",
  "maxLearners",
  "maxWals",
  "snapshotCatchupEntries",
  "backupBacklogBytes",
];

/** Returns a warning for each setting that differs from its default but has no effect. */
function noEffectWarnings(settings: Settings): Notice[] {
  return entries.flatMap(([field, option]): Notice[] => {
    const { status } = option;
    if (sameValue(settings[field], option.default)) return [];
    const isUnused = settings.sharedLog !== "" && raftOnly.includes(field);
    const why = status.is === "accepted" ? status.why : isUnused && "--shared-log replaces Raft";
    if (!why) return [];
    return [
      { level: "warn", message: `--${option.flag} has no effect: ${why}`, fields: { flag: option.flag } },
    ];
  });
}

function noEffectGateWarnings({ featureGates }: Settings): Notice[] {
  return gateEntries.flatMap(([name, gate]): Notice[] => {
    if (featureGates[name] === gate.default) return [];
    const setting = `${name}=${featureGates[name]}`;
    const fields = { "feature-gate": setting };
    if (gate.accepted === undefined) return [];
    return [{ level: "warn", message: `feature gate ${setting} has no effect: ${gate.accepted}`, fields }];
  });
}

function deprecations(explicit: ReadonlySet<string>): Notice[] {
  return entries.flatMap(([, { flag, status }]: readonly [FieldName, Option]): Notice[] =>
    status.is === "deprecated" && explicit.has(flag) ? [{ level: "warn", message: status.message }] : [],
  );
}

/**
 * Advertises the host's default address if the member listens on 0.0.0.0 with default advertise URLs. If only
 * `--name` is set, derives a single-member initial cluster from it.
 */
function withDefaultHost(settings: Settings, { defaultHost, notices }: AssembleOptions): Settings {
  const peer = wildcard(
    settings.listenPeerUrls,
    settings.initialAdvertisePeerUrls,
    "initialAdvertisePeerUrls",
  );
  const client = wildcard(settings.listenClientUrls, settings.advertiseClientUrls, "advertiseClientUrls");
  const host = peer || client ? defaultHost?.() : undefined;
  const at = (url: EtcdUrl): EtcdUrl => parseEtcdUrl(`http://${bracketed(host as string)}:${url.port}`);
  const changed: { -readonly [Field in FieldName]?: Settings[Field] } = {};
  if (host !== undefined) {
    if (peer) changed.initialAdvertisePeerUrls = Object.freeze([at(peer)]);
    if (client) changed.advertiseClientUrls = Object.freeze([at(client)]);
    notices.push({ level: "info", message: "detected default host for advertise", fields: { host } });
  } else if (peer || client) {
    notices.push({ level: "info", message: "failed to detect default host" });
  }
  const { name } = settings;
  if (name !== options.name.default && settings.initialCluster === options.initialCluster.default) {
    const urls = changed.initialAdvertisePeerUrls ?? settings.initialAdvertisePeerUrls;
    changed.initialCluster = urls.map((url) => `${name === "" ? "default" : name}=${url.href}`).join(",");
  }
  return { ...settings, ...changed };
}

/** Returns the first listen URL if it is on 0.0.0.0 and the advertise URLs have their default value. */
function wildcard(
  listen: readonly EtcdUrl[],
  advertised: readonly EtcdUrl[],
  field: "initialAdvertisePeerUrls" | "advertiseClientUrls",
): EtcdUrl | undefined {
  const [first] = listen;
  const isDefault = sameValue(advertised, options[field].default);
  return isDefault && first?.hostname === "0.0.0.0" ? first : undefined;
}

const bracketed = (host: string): string => (host.includes(":") ? `[${host}]` : host);

/** Fills in the default data directory and clamps values to their limits. */
function applyFinalDefaults(settings: Settings, notices: Notice[]): Settings {
  let { dataDir } = settings;
  if (dataDir === "") {
    dataDir = `${settings.name}.etcd`;
    const fields = { "data-dir": dataDir };
    notices.push({ level: "warn", message: "'data-dir' was empty; using default", fields });
  }
  return {
    ...settings,
    dataDir,
    maxRequestBytes: Math.min(settings.maxRequestBytes, maxRequestBytesMax),
    raftReadTimeoutMs: Math.max(settings.raftReadTimeoutMs, raftTimeoutMsMin),
    raftWriteTimeoutMs: Math.max(settings.raftWriteTimeoutMs, raftTimeoutMsMin),
  };
}
