/**
 * Determines which member or shared log a restore creates, from the flags and the member's configuration
 * file.
 */

import { isAbsolute, resolve } from "node:path";
import { type ClusterSettings, checkNewCluster } from "../../config/bootstrap.ts";
import type { FieldName } from "../../config/config.ts";
import { parseSharedLogUrl } from "../../config/shared-log-url.ts";
import type { NewMemberOptions } from "../../datadir/new-member.ts";
import { parseEtcdUrl } from "../../lib/etcd-url.ts";
import { HostNames } from "../../lib/host-names.ts";
import type { Logger } from "../../lib/logger.ts";
import { lookupHost } from "../../runtime/dns/lookup-host.ts";
import type { CommandCall } from "../flags/command.ts";
import { loggerTo } from "./log-lines.ts";
import { readConfigFlag } from "./member-settings.ts";
import type { NewSharedLog } from "./restore-shared-log.ts";
import { newMemberFlags } from "./snapshot-restore-flags.ts";

export type RestoreDestination = (NewMemberOptions | NewSharedLog) & {
  /** These settings of the configuration file; empty if there is none. */
  readonly backupTo: string;
  readonly backupKeyFile: string;
  readonly clusterSecretFile: string;
};

/** The settings of a configuration file that decide what a restore writes, and where. */
const destinationSettings: readonly FieldName[] = [
  "name",
  "dataDir",
  "walDir",
  "storageBackend",
  "sharedLog",
  "sharedLogPasswordFile",
  "clusterSecretFile",
  "initialCluster",
  "initialClusterToken",
  "initialAdvertisePeerUrls",
  "discoverySrv",
];

/**
 * A flag that is given overrides the setting in `--config-file`.
 * @throws Error, with etcd's text where it has one, if the file is invalid or the settings are inconsistent.
 */
export async function restoreDestinationOf(
  { flags, output }: CommandCall,
  alsoUses: readonly FieldName[] = [],
): Promise<RestoreDestination> {
  const config = await readConfigFlag(flags, [...destinationSettings, ...alsoUses]);
  const setting = (flag: string, configured: string | undefined): string =>
    configured === undefined || flags.isGiven(flag) ? flags.string(flag) : configured;

  const { backupTo = "", backupKeyFile = "", clusterSecretFile = "" } = config ?? {};

  const sharedLog = setting("shared-log", config?.sharedLog);
  if (sharedLog !== "") {
    checkSharedLog(sharedLog, flags);
    const passwordFile = setting("shared-log-password-file", config?.sharedLogPasswordFile);
    return { sharedLog, passwordFile, backupTo, backupKeyFile, clusterSecretFile };
  }

  if (flags.isGiven("shared-log-password-file"))
    throw new Error("--shared-log-password-file needs --shared-log");

  const path = flags.string("config-file");
  if (config?.storageBackend === "memory") {
    throw new Error(`${path} sets storage-backend to memory: that server does not read a data directory`);
  }

  const name = setting("name", config?.name);
  const dataDir = setting("data-dir", config?.dataDir) || `${name}.etcd`;
  const walDir = setting("wal-dir", config?.walDir) || undefined;
  const initialCluster = setting("initial-cluster", config?.initialCluster);
  const peerUrls = config?.initialAdvertisePeerUrls.map(({ href }) => href).join(",");
  if (config !== undefined && initialCluster === "") {
    throw new Error(`${path} uses discovery, which a restore does not: specify --initial-cluster`);
  }

  for (const [flag, dir] of Object.entries({ "data-dir": dataDir, "wal-dir": walDir })) {
    const isFromFile = config !== undefined && !flags.isGiven(flag);
    if (!isFromFile || dir === undefined || isAbsolute(dir)) continue;

    loggerTo(output).warn(
      `${flag} is a relative path; the server finds it only if it starts in the current directory`,
      { [flag]: resolve(dir) },
    );
  }

  const initialAdvertisePeerUrls = setting("initial-advertise-peer-urls", peerUrls)
    .split(",")
    .map(parseEtcdUrl);
  const logger = loggerTo(output);
  const members = await peerUrlsByName({ name, initialCluster, initialAdvertisePeerUrls }, logger);
  if (config?.forceNewCluster && members.size > 1) {
    logger.warn(
      "force-new-cluster is set, so this member forms a cluster by itself if it starts before its peers",
      { action: `remove the setting from ${path}, unless that is intended` },
    );
  }

  return {
    name,
    dataDir,
    walDir,
    initialCluster: members,
    initialClusterToken: setting("initial-cluster-token", config?.initialClusterToken),
    backupTo,
    backupKeyFile,
    clusterSecretFile,
  };
}

function checkSharedLog(url: string, flags: CommandCall["flags"]): void {
  const unused = newMemberFlags.find(({ name }) => flags.isGiven(name));
  if (unused !== undefined) {
    throw new Error(
      `--${unused.name} does not apply to a restore into a shared log: its members start with empty data directories`,
    );
  }
  try {
    parseSharedLogUrl(url);
  } catch (error) {
    throw new Error(`--shared-log: ${(error as Error).message}`);
  }
}

async function peerUrlsByName(settings: ClusterSettings, logger: Logger): Promise<Map<string, string[]>> {
  try {
    const cluster = await checkNewCluster(settings, new HostNames({ lookup: lookupHost, logger }));
    return new Map([...cluster].map(([name, urls]) => [name, urls.map(({ href }) => href)]));
  } catch (error) {
    // etcdutl reports these errors without the server's prefix.
    throw new Error((error as Error).message.replace(/^error setting up initial cluster: /, ""));
  }
}
