/**
 * Reads the configuration that `etclite init` or `etclite join` has written on this host, and the members
 * that the host knows.
 */
import { dirname, resolve } from "node:path";
import { parse } from "yaml";
import { existsBlocking } from "../../lib/runtime/files/exists.ts";
import { readText } from "../../lib/runtime/files/read-user-file.ts";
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
  /** By their keys in the file. */
  readonly settings: Readonly<Record<string, unknown>>;
}

/**
 * @throws Error with a remedy if the file is missing or sets no cluster secret; otherwise the system's or the
 * parser's error.
 */
export async function readHostConfig(file: string): Promise<HostConfig> {
  if (!existsBlocking(file))
    throw new Error(`${file} does not exist: run this on a member's host, or set --config-file`);

  const settings = parse(await readText(file), { prettyErrors: false });
  if (!settings?.["cluster-secret-file"])
    throw new Error(`${file} does not set cluster-secret-file; \`etclite init\` writes a file that does`);

  return {
    file,
    name: String(settings["name"] ?? "default"),
    clusterSecretFile: resolve(dirname(file), String(settings["cluster-secret-file"])),
    initialClusterToken: String(settings["initial-cluster-token"] ?? "etcd-cluster"),
    settings,
  };
}

export const dataDirOf = ({ file, name, settings }: HostConfig): string =>
  resolve(dirname(file), String(settings["data-dir"] ?? `${name}.etcd`));

/** Returns the items of a setting that is a list, or text with commas. */
export const listOf = (value: unknown): string[] =>
  String(value ?? "")
    .split(",")
    .filter((item) => item !== "");

export const localMemberOf = ({ name, settings }: HostConfig): KnownMember => ({
  name,
  peerUrls: listOf(settings["initial-advertise-peer-urls"]),
  clientUrls: listOf(settings["advertise-client-urls"]),
});

/**
 * Returns the membership as this host's member last saw it, or else as configured. It contacts no server.
 * The list includes this host only once the configuration or the cluster has.
 */
export async function knownMembers(host: HostConfig): Promise<KnownMember[]> {
  const record = await readMembersRecord(host);
  const members = record?.members ?? parseMembers(String(host.settings["initial-cluster"] ?? ""));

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
