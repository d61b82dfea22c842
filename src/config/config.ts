/**
 * The frozen configuration of a member. Its fields are the entries of the tables in `options/`, plus the
 * values in `Derived`, which are computed once from several settings.
 */

import type { LogFormat, LogLevel } from "../lib/logger.ts";
import { withoutSecrets } from "../lib/without-secrets.ts";
import type { LogRotation } from "../runtime/logs/rotating-file.ts";
import type { Option } from "./option.ts";
import { authOptions } from "./options/auth.ts";
import { backupOptions } from "./options/backup.ts";
import { clusteringOptions } from "./options/clustering.ts";
import { featureOptions, unsafeOptions } from "./options/features.ts";
import { loggingOptions } from "./options/logging.ts";
import { memberOptions, storageOptions } from "./options/member.ts";
import { monitoringOptions, tracingOptions } from "./options/monitoring.ts";
import { securityOptions } from "./options/security.ts";

/** The option tables by section, in --help order. */
export const optionSections = {
  Member: memberOptions,
  Storage: storageOptions,
  Backup: backupOptions,
  Clustering: clusteringOptions,
  Security: securityOptions,
  Auth: authOptions,
  "Profiling and monitoring": monitoringOptions,
  Logging: loggingOptions,
  "Distributed tracing": tracingOptions,
  Features: featureOptions,
  Unsafe: unsafeOptions,
} as const;

/** All options by field name. */
export const options = {
  ...memberOptions,
  ...storageOptions,
  ...backupOptions,
  ...clusteringOptions,
  ...securityOptions,
  ...authOptions,
  ...monitoringOptions,
  ...loggingOptions,
  ...tracingOptions,
  ...featureOptions,
  ...unsafeOptions,
} as const;

export type FieldName = keyof typeof options;

/** The value of each option, by field name. Field names include the unit. */
export type Settings = { readonly [Field in FieldName]: (typeof options)[Field]["default"] };

/** Values computed from the settings. */
interface Derived {
  /** Undefined if auto-compaction is disabled. */
  readonly autoCompaction: AutoCompaction | undefined;
  readonly logging: LoggingSettings;
  /** Election timeout in Raft ticks: electionTimeoutMs / heartbeatIntervalMs, rounded down. */
  readonly electionTicks: number;
  /** Sorted names of the flags set on the command line, in the environment or in the configuration file. */
  readonly explicit: readonly string[];
  /** Path of the configuration file, if one was used. */
  readonly configFile: string | undefined;
  /** The location of each setting in the configuration file. */
  readonly locations: SettingLocations;
  /** The flags, variables and keys that are unknown, removed or unusable. */
  readonly ignoredSettings: readonly IgnoredSetting[];
  /**
   * Set if an ignored setting has requested authentication. The member then serves clients only while its
   * cluster has that enabled.
   */
  readonly awaitsAuthentication?: true;
  /**
   * The names of the variables of Bitnami's image that are set, and give no setting its value. See
   * bitnami.ts.
   */
  readonly bitnamiVariables: readonly string[];
  /** Set if an application has started the server with `Etcd.start` or `EtcdCluster.start`. */
  readonly library?: true;
  /**
   * Set if the client ports serve only loopback origins and host names, and those that `cors` and
   * `hostWhitelist` list. See `localConfig`.
   */
  readonly isLoopbackOnly?: true;
}

export interface UnusedSetting {
  /** In the form of a flag name, or a dotted key. */
  readonly name: string;
  /**
   * "off" if it is empty or false. The value itself is not kept, because it may be a credential under a
   * misspelled name.
   */
  readonly value: "off" | "new" | "other";
}

export interface IgnoredSetting {
  /** Names the setting, its location and what to change, and contains no secret. */
  readonly text: string;
  /** Whether a member without data must not start. */
  readonly decidesBootstrap: boolean;
  /** Whether it is a problem, and not only a notice. */
  readonly isMistake: boolean;
  /** Set if it is, or was meant to be, a setting of etclite's own. */
  readonly field?: FieldName;
}

/** A setting of etclite's own that was given, and has no effect. See unapplied-settings.ts. */
export interface Unapplied {
  readonly field: FieldName;
  /** Its value, if that is usable. */
  readonly requested?: unknown;
  /** Set if it never prevents a start. */
  readonly isOnlyProblem?: true;
}

export type AutoCompaction =
  | { readonly mode: "periodic"; readonly retentionMs: number }
  | { readonly mode: "revision"; readonly retentionRevisions: number };

export interface LoggingSettings {
  readonly level: LogLevel;
  readonly format: LogFormat;
  /** "stderr", "stdout" or file paths, sorted and deduplicated. A sole "/dev/null" discards all output. */
  readonly outputs: readonly string[];
  /** Rotation settings for the single file in `outputs`. */
  readonly rotation?: LogRotation;
}

export type Config = Settings & Derived;

/** A message to log once the logger exists. */
export interface Notice {
  readonly level: "debug" | "info" | "warn" | "fatal";
  readonly message: string;
  readonly fields?: Readonly<Record<string, string | number | boolean | readonly string[]>>;
  /** Set if the message is about an ignored setting. Not logged. */
  readonly ignored?: {
    readonly text: string;
    readonly setting?: UnusedSetting | undefined;
    /** Set if it is a problem that also stops a member without data. */
    readonly isMistake?: true;
    readonly own?: Unapplied | undefined;
  };
}

/** An invalid configuration. `message` is etcd's, if etcd has one for the error. */
export class ConfigError extends Error {
  /** Process exit status: 1, or 2 where etcd would panic. */
  readonly exitStatus: number;
  /** The offending settings, used to add the location in the configuration file to the message. */
  readonly settings: readonly FieldName[];

  constructor(message: string, { exitStatus = 1, settings = [] }: ConfigErrorOptions = {}) {
    super(withoutSecrets(message));
    this.name = "ConfigError";
    this.exitStatus = exitStatus;
    this.settings = settings;
  }
}

export interface ConfigErrorOptions {
  readonly exitStatus?: number;
  readonly settings?: readonly FieldName[];
}

/** The location and key of each setting in a configuration file, such as "c.yml:6:18: log-level". */
export type SettingLocations = Readonly<Partial<Record<FieldName, string>>>;

/**
 * Prefixes a `ConfigError` with its location in the configuration file, if known. Returns other errors
 * unchanged.
 */
export function withLocation(cause: unknown, locations: SettingLocations): unknown {
  if (!(cause instanceof ConfigError)) return cause;
  const { exitStatus, settings, message } = cause;
  const location = settings.map((field) => locations[field]).find((known) => known !== undefined);
  return location === undefined ? cause : new ConfigError(`${location}: ${message}`, { exitStatus });
}

/** All options as [field, option] pairs. */
export const entries: readonly (readonly [FieldName, Option])[] = Object.entries(options) as [
  FieldName,
  Option,
][];

const byFlag = new Map<string, FieldName>(entries.map(([field, option]) => [option.flag, field]));

/** The field that a flag sets. */
export const fieldOfFlag = (flag: string): FieldName | undefined => byFlag.get(flag);
