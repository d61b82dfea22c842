/**
 * Reads the configuration that `etclite init` or `etclite join` has written on this host, and the members
 * that the host knows.
 */

import { dirname, resolve } from "node:path";
import { expand } from "../../config/variables.ts";
import { type WrittenSettings, writtenSettingsOf } from "../../config/written-settings.ts";
import { messageOf } from "../../lib/caught.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import {
  hasMember,
  type KnownMember,
  mergeMembers,
  parseMembers,
  readMembersRecord,
} from "../../server/known-members.ts";

export interface HostConfig {
  readonly file: string;
  readonly name: string;
  readonly clusterSecretFile: string;
  readonly initialClusterToken: string;
  /** By their keys in the file, with their references. `settingOf` expands one. */
  readonly settings: WrittenSettings;
}

type HostFile = Pick<HostConfig, "file" | "settings">;

/**
 * @throws Error with a remedy if the file is missing or sets no cluster secret; otherwise the system's error,
 * or the server's for this file.
 */
export async function readHostConfig(file: string): Promise<HostConfig> {
  if (!existsBlocking(file))
    throw new Error(`${file} does not exist: run this on a member's host, or set --config-file`);

  const host = { file, settings: await parseSettings(await readText(file), file) };
  const secretFile = settingOf(host, "cluster-secret-file");
  if (secretFile === "")
    throw new Error(`${file} does not set cluster-secret-file; \`etclite init\` writes a file that does`);

  return {
    ...host,
    name: settingOf(host, "name") || "default",
    clusterSecretFile: resolve(dirname(file), secretFile),
    initialClusterToken: settingOf(host, "initial-cluster-token") || "etcd-cluster",
  };
}

async function parseSettings(text: string, file: string): Promise<WrittenSettings> {
  try {
    return writtenSettingsOf(text);
  } catch (error) {
    // This reports the same mistake with its position, and without a secret. It is slow to load.
    (await import("../../config/yaml-file.ts")).readYamlSettings(text, file);
    throw error;
  }
}

/**
 * Returns a setting as text, in which a list has commas. It is empty if the setting is absent or off.
 * @throws Error if it needs a variable that this process lacks.
 */
export function settingOf({ file, settings }: HostFile, key: string): string {
  try {
    return expand(String(settings[key] || ""), process.env).text;
  } catch (error) {
    throw new Error(`${file}: ${key}: ${messageOf(error)}`);
  }
}

export const dataDirOf = (host: HostConfig): string =>
  resolve(dirname(host.file), settingOf(host, "data-dir") || `${host.name}.etcd`);

/** Returns the items of a setting that is a list, or text with commas. */
export const listOf = (value: unknown): string[] =>
  String(value ?? "")
    .split(",")
    .filter((item) => item !== "");

export const localMemberOf = (host: HostConfig): KnownMember => ({
  name: host.name,
  peerUrls: listOf(settingOf(host, "initial-advertise-peer-urls")),
  clientUrls: listOf(settingOf(host, "advertise-client-urls")),
});

/**
 * Returns the membership as this host's member last saw it, or else as configured. It contacts no server.
 * The list includes this host only once the configuration or the cluster has.
 */
export async function knownMembers(host: HostConfig): Promise<KnownMember[]> {
  const record = await readMembersRecord(host);
  const members = record?.members ?? parseMembers(settingOf(host, "initial-cluster"));

  // The configuration has this host's new address before the cluster does.
  return hasMember(members, host.name) ? mergeMembers(members, [localMemberOf(host)]) : [...members];
}

/**
 * Until a member has published its client URL, it is taken to be on the port before its peer port, as `init`
 * assigns it.
 */
export function clientUrlOf({ clientUrls, peerUrls }: KnownMember): string {
  return clientUrls[0] ?? peerUrls[0]!.replace(/\d+$/, (port) => String(Number(port) - 1));
}

/** Returns one client URL for each known member and for this host, in the order of their names. */
export async function endpointsOf(host: HostConfig): Promise<string[]> {
  const members = mergeMembers(await knownMembers(host), [localMemberOf(host)]);
  return members.sort((a, b) => (a.name < b.name ? -1 : 1)).map(clientUrlOf);
}
