/**
 * The `etclite utl` commands that a member logs. Each runs as it is printed: in a POSIX shell, in any
 * directory, and without the member's `ETCD_*` variables. None contains a secret.
 */
import { isAbsolute, resolve } from "node:path";
import { type Config, type FieldName, options } from "../config/config.ts";
import { redactValue } from "../config/redact.ts";
import { shellQuote } from "../lib/shell-word.ts";
import { failedWith } from "./failure.ts";

/** The settings that a repair reads and that name a file or a directory. Only `backupTo` may be a URL. */
const pathSettings = [
  "dataDir",
  "walDir",
  "backupTo",
  "backupKeyFile",
  "clusterSecretFile",
  "peerCertFile",
  "peerKeyFile",
  "peerClientCertFile",
  "peerClientKeyFile",
  "peerTrustedCaFile",
  "peerCrlFile",
] as const satisfies readonly FieldName[];

/**
 * The other settings with which a repair finds the peers, and secures the port that receives their database.
 * The list names what is needed, so that no credential of another feature can reach the log.
 */
const peerSettings = [
  "initialCluster",
  "initialClusterState",
  "initialClusterToken",
  "initialAdvertisePeerUrls",
  "listenPeerUrls",
  "discoverySrv",
  "discoverySrvName",
  "maxLearners",
  "heartbeatIntervalMs",
  "electionTimeoutMs",
  "socketReusePort",
  "hostWhitelist",
  "peerAutoTls",
  "selfSignedCertValidityYears",
  "peerClientCertAuth",
  "peerCertAllowedCn",
  "peerCertAllowedHostname",
  "peerServerName",
  "peerSkipClientSanVerification",
  "cipherSuites",
  "tlsMinVersion",
  "tlsMaxVersion",
] as const satisfies readonly FieldName[];

/** All settings that a repair reads. */
export const repairSettings: readonly FieldName[] = [
  "name",
  ...pathSettings,
  ...peerSettings,
  "featureGates",
];

/** Values by flag name. An empty one is omitted. */
type Flags = Readonly<Record<string, string | boolean>>;

/** Returns undefined for a member without a WAL, which nothing can repair. */
export function repairCommand(config: Config): string | undefined {
  if (config.sharedLog !== "" || config.storageBackend === "memory") return undefined;

  // A relative path in the file would mean another one in the operator's directory.
  const { configFile } = config;
  const hasRelativePath = pathSettings.some((field) => isRelative(config[field]));
  if (configFile && !hasRelativePath)
    return commandLine(config, "repair", { "config-file": resolve(configFile) });

  // With only the directories, a repair would not ask the peers. So even the default name is given.
  const flags: Record<string, string | boolean> = { name: config.name };
  for (const field of pathSettings) flags[options[field].flag] = locationOf(config[field]);

  for (const field of peerSettings) {
    const value = flagValueOf(config[field]);
    const isDefault = value === flagValueOf(options[field].default);
    if (!isDefault) flags[options[field].flag] = value;
  }
  if (config.featureGates.SetMemberLocalAddr) flags["feature-gates"] = "SetMemberLocalAddr=true";

  return commandLine(config, "repair", flags);
}

/** Adds the command to an error that a repair may resolve. Returns the same error. */
export function withRepairCommand<Caught>(error: Caught, config: Config): Caught {
  if (!(error instanceof Error) || !failedWith(error, false).hasUnusableFiles) return error;

  const command = repairCommand(config);
  if (command !== undefined) error.message += `. The command for a repair is \`${command}\``;
  return error;
}

export const keepCommand = (config: Config): string =>
  commandLine(config, "keep-data", { "data-dir": resolve(config.dataDir) });

/** @param initialCluster The members of the cluster that the restore creates. */
export function restoreCommand(config: Config, initialCluster: string): string {
  return commandLine(config, "restore", {
    ...backupFlags(config),
    "data-dir": resolve(config.dataDir),
    "wal-dir": locationOf(config.walDir),
    name: config.name,
    "initial-cluster": initialCluster,
    "initial-cluster-token": config.initialClusterToken,
    "initial-advertise-peer-urls": flagValueOf(config.initialAdvertisePeerUrls),
  });
}

/** Returns a command that only reads the member's backup. */
export const backupCommand = (config: Config, command: "backups" | "drill"): string =>
  commandLine(config, command, backupFlags(config));

const backupFlags = ({ backupTo, backupKeyFile }: Config): Flags => ({
  from: locationOf(backupTo),
  "key-file": locationOf(backupKeyFile),
});

const isUrl = (location: string): boolean => /^s3:|:\/\//i.test(location);

const isRelative = (location: string): boolean =>
  location !== "" && !isUrl(location) && !isAbsolute(location);

/** Returns an absolute path, or the URL of a backup target without its credentials. */
function locationOf(location: string): string {
  if (isUrl(location)) return redactValue(options.backupTo.flag, location);
  return location && resolve(location);
}

function flagValueOf(value: Config[(typeof peerSettings)[number]]): string | boolean {
  if (typeof value === "boolean") return value;
  if (typeof value !== "object") return String(value);

  return value.map((item) => (typeof item === "string" ? item : item.href)).join();
}

function commandLine({ library }: Config, command: string, flags: Flags): string {
  // An application has the package in its `node_modules`, and no binary on the PATH.
  const executable = library === undefined ? "etclite" : "npx etclite";

  const args = Object.entries(flags).flatMap(([flag, value]) => {
    if (typeof value === "boolean") return `--${flag}=${value}`;
    return value === "" ? [] : `--${flag} ${shellQuote(withoutUserInfo(value))}`;
  });
  return `${executable} utl ${command} ${args.join(" ")}`;
}

/** As in etcd, a peer URL may have a user and a password. They are no part of the address. */
const withoutUserInfo = (urls: string): string => urls.replace(/:\/\/[^/,]*@/g, "://");
