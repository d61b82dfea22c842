/**
 * The last membership that a member with a cluster secret has seen, which replaces its `--initial-cluster`.
 * The file is outside the data directory, because a member needs it most when it has lost its data.
 * replication/raft/auto/DESIGN.md has the rules.
 */
import { basename, dirname, join, resolve } from "node:path";
import type { Config } from "../config/config.ts";
import { replaceFile } from "../lib/disk.ts";
import { encodeState } from "../lib/state-file.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { readOptionalState } from "../runtime/files/read-state.ts";

export interface KnownMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** Empty for a member that has not started yet. */
  readonly clientUrls: readonly string[];
}

export interface MembersRecord {
  readonly initialClusterToken: string;
  /** The setting when the record was written, so that later edits can be recognized. */
  readonly initialCluster: string;
  readonly members: readonly KnownMember[];
}

/** How long a stop waits for a record. Its directory may be on a share that does not respond. */
export const recordWaitMs = 3_000;

type RecordOwner = Pick<Config, "name" | "clusterSecretFile" | "initialClusterToken">;

/**
 * The directory of a member's records: that of the secret, except that the systemd service cannot write to
 * /etc.
 */
export function recordDirOf(secretFile: string): string {
  const dir = dirname(resolve(secretFile));
  return dir === "/etc/etclite" ? "/var/lib/etclite" : dir;
}

export function membersFileOf({ name, clusterSecretFile }: RecordOwner): string {
  return join(recordDirOf(clusterSecretFile), `${encodeURIComponent(name)}.members.json`);
}

/**
 * Resolves with undefined if the file is missing, corrupt, another cluster's or another user's.
 * @throws the system's other errors: without its peers, a member that has no data could start a new cluster.
 */
export async function readMembersRecord(owner: RecordOwner): Promise<MembersRecord | undefined> {
  const record = await readOptionalState<MembersRecord>(nodeDisk, membersFileOf(owner));
  return record?.initialClusterToken === owner.initialClusterToken ? record : undefined;
}

export function writeMembersRecord(owner: RecordOwner, record: MembersRecord): Promise<void> {
  const file = membersFileOf(owner);
  return replaceFile(nodeDisk, dirname(file), basename(file), encodeState(record));
}

/** Splits a value of `--initial-cluster`, without validating its URLs. */
export function parseMembers(initialCluster: string): KnownMember[] {
  const pairs = initialCluster.split(",").filter((pair) => pair !== "");
  const byName = Map.groupBy(pairs, (pair) => pair.split("=", 1)[0]!);

  return [...byName].map(([name, own]) => ({
    name,
    peerUrls: own.map((pair) => pair.slice(name.length + 1)),
    clientUrls: [],
  }));
}

/** Returns a value for `--initial-cluster`. Equal memberships give equal text. */
export const formatMembers = (members: readonly KnownMember[]): string =>
  members
    .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`))
    .sort()
    .join();

/** Returns the members of all lists. Of several with one name or one peer URL, the last is kept. */
export function mergeMembers(...lists: readonly (readonly KnownMember[])[]): KnownMember[] {
  const all = lists.flat();
  const conflicts = (a: KnownMember, b: KnownMember) =>
    a.name === b.name || a.peerUrls.some((url) => b.peerUrls.includes(url));

  return all.filter((member, at) => !all.slice(at + 1).some((later) => conflicts(member, later)));
}

/**
 * Returns the recorded members, with the edits that `initialCluster` has had since the record was written.
 */
export function applyEdits(record: MembersRecord | undefined, initialCluster: string): KnownMember[] {
  const listed = parseMembers(initialCluster);
  if (record === undefined) return listed;

  const before = parseMembers(record.initialCluster);
  const isDeleted = ({ name }: KnownMember) => hasMember(before, name) && !hasMember(listed, name);
  const isEdited = (member: KnownMember) =>
    !before.some((old) => formatMembers([old]) === formatMembers([member]));

  return mergeMembers(
    record.members.filter((member) => !isDeleted(member)),
    listed.filter(isEdited),
  );
}

export const hasMember = (members: readonly KnownMember[], name: string): boolean =>
  members.some((member) => member.name === name);

/** Other members use `--initial-cluster` as it is. */
export const recordsMembers = (config: Config): boolean =>
  config.clusterSecretFile !== "" &&
  config.initialClusterState === "auto" &&
  config.initialCluster !== "" &&
  config.sharedLog === "";

/**
 * Returns the value of `--initial-cluster` for the member of `config`, which `record` and the setting itself
 * may both omit.
 */
export function initialClusterWith(record: MembersRecord | undefined, config: Config): string {
  const { name, initialCluster } = config;
  // A listed URL may be another spelling of the advertised one, and the peers expect that spelling.
  const listed = parseMembers(initialCluster).find((member) => member.name === name);
  if (listed !== undefined && record === undefined) return initialCluster;

  const peerUrls = config.initialAdvertisePeerUrls.map(({ href }) => href);
  const local = listed ?? { name, peerUrls, clientUrls: [] };
  return formatMembers(mergeMembers(applyEdits(record, initialCluster), [local]));
}
