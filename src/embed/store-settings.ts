/** Converts the options of `Etcd.start` to a configuration, and compares those of two processes. */

import { resolve } from "node:path";
import { type Config, ConfigError, entries } from "../config/config.ts";
import { libraryConfig, type SettingsInput } from "../config/from-object.ts";
import { pathMistake } from "../lib/mistaken-path.ts";
import { newPathMistake } from "../runtime/files/new-path.ts";

export const anyPort = "http://127.0.0.1:0";

export interface StoreSettings {
  readonly config: Config;
  /** Whether the store is a member of a cluster. */
  readonly peers: boolean;
  /** Whether only one `Etcd` at a time can use the store, because it has listeners or a cluster. */
  readonly isExclusive: boolean;
  readonly fingerprint: Fingerprint;
}

/**
 * The settings that all users of a store must agree on, as JSON by field name. Those with their defaults are
 * omitted, so that a version with further settings still agrees.
 */
export type Fingerprint = Readonly<Record<string, string>>;

const hasUrl = (urls: string | readonly string[] | undefined): boolean => Boolean(urls?.length);

export const hasListener = ({ listenClientUrls, listenClientHttpUrls, listenMetricsUrls }: Config): boolean =>
  [...listenClientUrls, ...listenClientHttpUrls, ...listenMetricsUrls].length > 0;

/** @throws ConfigError for an invalid option. */
export function storeSettingsOf(memory: boolean | undefined, input: SettingsInput): StoreSettings {
  checkStorage(memory, input.dataDir);
  const config = configOf(memory, withAbsolutePaths(input));
  const peers = hasUrl(input.listenPeerUrls);
  return { config, peers, isExclusive: peers || hasListener(config), fingerprint: fingerprintOf(config) };
}

/** Returns the names of the settings that differ. */
export function differences(own: Fingerprint, other: Fingerprint): string[] {
  return Object.keys({ ...own, ...other }).filter((field) => own[field] !== other[field]);
}

function fingerprintOf(config: Config): Fingerprint {
  const fingerprint: Record<string, string> = {};
  for (const [field, option] of entries) {
    // Different paths can lead to one data directory.
    if (field === "dataDir") continue;

    const value = JSON.stringify(config[field]);
    if (value !== JSON.stringify(option.default)) fingerprint[field] = value;
  }
  return fingerprint;
}

/** Processes may have different working directories, and one may change its own before it takes over. */
function withAbsolutePaths(input: SettingsInput): SettingsInput {
  const resolved = Object.entries(input).map(([field, value]) => [
    field,
    typeof value === "string" && value !== "" ? resolvePathsIn(field, value) : value,
  ]);
  return { ...Object.fromEntries(resolved), seedFile: absoluteSeedFiles(input.seedFile) };
}

/** A string is one path, as for every other file. The configuration reports a value of another type. */
function absoluteSeedFiles(seedFile: SettingsInput["seedFile"]): SettingsInput["seedFile"] {
  if (!seedFile) return seedFile;
  return [seedFile].flat().map((path) => (typeof path === "string" && path !== "" ? resolve(path) : path));
}

function resolvePathsIn(field: string, value: string): string {
  if (field === "authToken" && value.startsWith("jwt,")) {
    return value.replaceAll(/(?<=,(?:pub|priv)-key=)[^,]+/g, (path) => resolve(path));
  }

  // Resolving would hide these mistakes from the configuration, which reports them.
  if ((field === "backupTo" || field === "auditLog") && pathMistake(value)) return value;

  const mistake = field.endsWith("Dir") && newPathMistake(value);
  if (mistake) {
    const hint = value.startsWith(":memory:") ? "; use { memory: true }" : "";
    throw new ConfigError(`${field} is ${JSON.stringify(value)}, and ${mistake}${hint}`);
  }

  const isLocalBackup = field === "backupTo" && !/^s3:/i.test(value);
  const isPath = isLocalBackup || field === "auditLog" || /(Dir|File)$/.test(field);
  return isPath ? resolve(value) : value;
}

function configOf(memory: boolean | undefined, settings: SettingsInput): Config {
  if (settings.sharedLog) {
    throw new ConfigError(
      "sharedLog cannot be set for an embedded server: run `etclite --shared-log URL` instead",
    );
  }

  const needsPort = memory === true || hasUrl(settings.listenPeerUrls);
  const urls = settings.listenClientUrls ?? (needsPort ? anyPort : []);
  // Bootstrap and recovery take a member without a client URL for one that has never served.
  const advertised = urls.length > 0 ? urls : anyPort;

  const hasRetention = (settings.autoCompactionRetention ?? settings.autoCompactionMode) !== undefined;
  const withDefaults = {
    ...(memory === true ? { storageBackend: "memory" as const } : {}),
    ...settings,
    // No operator compacts the store of an application.
    ...(hasRetention ? {} : { autoCompactionRetention: "1h" }),
    autoCompactionNearQuota: settings.autoCompactionNearQuota ?? true,
    listenClientUrls: urls,
    advertiseClientUrls: settings.advertiseClientUrls ?? advertised,
  };
  return libraryConfig(withDefaults);
}

function checkStorage(memory: boolean | undefined, dataDir: string | undefined): void {
  if (memory !== true && dataDir === undefined) {
    throw new ConfigError('Etcd.start: either { memory: true } or { dataDir: "..." } is required');
  }
  if (memory === true && dataDir !== undefined) {
    throw new ConfigError(
      "memory and dataDir cannot both be set: remove memory to keep the data, or else dataDir",
    );
  }
  if (dataDir === "") throw new ConfigError('dataDir is "", but must be the path of a directory');
}
