/**
 * Writes the files of a host that has no configuration yet. `init` and `join` differ only in where the setup
 * comes from.
 */

import { rm } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import type { Config, FieldName } from "../../config/config.ts";
import { toYaml } from "../../config/edit-yaml.ts";
import { loadConfig } from "../../config/load.ts";
import { escapeReferences } from "../../config/variables.ts";
import { takeInventory } from "../../datadir/inventory.ts";
import { messageOf } from "../../lib/caught.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import { membersFileOf, readMembersRecord } from "../../server/known-members.ts";
import { type ClusterSetup, carriedFiles } from "../etcdctl/cluster-setup.ts";
import { readHostConfig } from "../etcdctl/host-config.ts";
import { createFiles, type NewFile, requireSameOrMissing } from "../etcdctl/host-files.ts";
import type { CommandCall } from "../flags/command.ts";
import { formatPlacements, isSamePlacement, type Placement, placementsOf, urlsOf } from "./addresses.ts";
import { type BackupUse, checkBackupDir, createBackupDir } from "./backup-dir.ts";
import { addContext } from "./context.ts";
import {
  grantServiceAccess,
  isUnitInstalled,
  planServiceAccess,
  service,
  serviceUserId,
} from "./service-access.ts";

export function configFileOf({ flags }: CommandCall): string {
  const given = flags.string("config-file");
  if (given !== "") return resolve(given);

  const hasServiceDir = existsBlocking(dirname(service.configFile));
  return resolve(hasServiceDir ? service.configFile : "etclite.yml");
}

/** @throws Error with a remedy. No file has been changed then. */
export async function configureHost(
  setup: ClusterSetup,
  local: Placement,
  call: CommandCall,
  backupUse: BackupUse = "member",
): Promise<void> {
  const { flags, output } = call;
  const configFile = configFileOf(call);
  const dir = dirname(configFile);

  const isService = configFile === service.configFile;
  const defaultDataDir = isService ? service.dataDir : join(dir, `${local.name}.etcd`);
  const dataDir = resolve(flags.string("data-dir") || defaultDataDir);

  const carried = Object.entries(carriedFiles)
    .filter(([key]) => setup.files[key])
    .map(([key, name]) => ({ key, name, text: setup.files[key]! }));
  const text = [
    "# This member. `etclite help flags` describes all settings. Restart the server after a change.\n",
    toYaml({ name: local.name, "data-dir": escapeReferences(dataDir), ...urlsOf(local) }),
    "\n# The same on every member. Remove auto-compaction-retention under Kubernetes, which compacts by itself.\n",
    "# The member follows later changes of the membership, so initial-cluster needs no edits.\n",
    toYaml({ ...setup.settings, "initial-cluster": initialClusterFor(setup, local) }),
    "\n# The cluster secret provides TLS and authentication. Anyone who can read it has full access.\n",
    toYaml(Object.fromEntries(carried.map(({ key, name }) => [key, escapeReferences(join(dir, name))]))),
  ].join("");

  // The configuration is last, so that it exists only if the set is complete.
  const files = [...carried, { name: basename(configFile), text }];
  const config = await parseConfig(configFile, text);
  const notes = await writeMember(configFile, config, files, backupUse);

  const names = files.map(({ name }) => name).join(", ");
  output.err(`Configured ${local.name} at ${local.host}: wrote ${names} to ${dir}.\n`);

  notes.push(await addContext(await readHostConfig(configFile)));
  output.err(`${notes.join("\n")}\n`);
}

/**
 * Returns `initial-cluster` for a host without data. It omits the host unless the token lists it at its
 * address, which keeps the member from bootstrapping a second cluster.
 * @throws Error if the member could then join no peer.
 */
export function initialClusterFor(setup: ClusterSetup, local: Placement): string {
  const listed = placementsOf(setup);
  if (listed.some((member) => isSamePlacement(member, local))) return formatPlacements(listed);

  const peers = listed.filter(({ name }) => name !== local.name);
  if (peers.length > 0) return formatPlacements(peers);

  throw new Error(
    `${local.name} is the token's only member, so there is none to join: choose another --name to add this host. ` +
      `If that host is lost, rebuild with \`etclite init --from-token ${local.name}=${local.host}\``,
  );
}

const identitySettings: readonly FieldName[] = [
  "name",
  "dataDir",
  "clusterSecretFile",
  "initialClusterToken",
];

/**
 * Loads `text` as the server would, except for the settings outside `uses` whose variables are unset.
 * @throws Error if the server would reject it.
 */
export async function parseConfig(
  configFile: string,
  text: string,
  uses: readonly FieldName[] = identitySettings,
): Promise<Config> {
  const loaded = await loadConfig({
    args: [`--config-file=${configFile}`],
    env: {},
    fileVariables: process.env,
    uses,
    readFile: () => text,
    defaultHost: () => undefined,
  });
  if (loaded.kind === "invalid") throw new Error(String(loaded.notices.at(-1)?.fields?.["error"]));
  if (loaded.kind !== "config") throw new Error(`cannot load the new configuration: ${loaded.kind}`);
  return loaded.config;
}

/**
 * Writes `files` beside `configFile`, and prepares the service if that is its file. Resolves with lines for
 * the user.
 */
async function writeMember(
  configFile: string,
  config: Config,
  files: readonly NewFile[],
  backupUse: BackupUse,
): Promise<string[]> {
  const isService = configFile === service.configFile;
  const isNew = !existsBlocking(configFile);
  try {
    // A host that has left this cluster keeps its data, which the member moves aside when it joins again.
    const wasMember = (await readMembersRecord(config)) !== undefined;
    if (isNew && !wasMember) await requireNoData(config.dataDir);

    // The cluster of a repeated `init` may have a backup by now.
    const use = backupUse === "new cluster" && !isNew ? "member" : backupUse;
    await checkBackupDir(config, use);

    const access = isService && isUnitInstalled() ? await planServiceAccess(config) : undefined;
    const remedy = "choose a --config-file in another directory";
    // The drop-in of a configured member must stay, and a refusal must leave no configuration that would
    // block the next attempt.
    await requireSameOrMissing(dirname(configFile), files, remedy);
    const notes = await createBackupDir(config, use, isService);
    if (access !== undefined) notes.push(...(await grantServiceAccess(access)));

    const ownerId = isService ? serviceUserId() : undefined;
    await createFiles(dirname(configFile), files, remedy, ownerId);
    if (isNew) await rm(membersFileOf(config), { force: true });
    return notes;
  } catch (error) {
    if ((error as { code?: string }).code !== "EACCES") throw error;
    throw new Error(`${messageOf(error)}: run this as root, or choose another --config-file`);
  }
}

export async function hasData(dataDir: string): Promise<boolean> {
  const { databases, hasWal, etcd } = await takeInventory({ dataDir, walDir: undefined });
  return databases.length > 0 || hasWal || etcd !== "none";
}

async function requireNoData(dataDir: string): Promise<void> {
  if (!(await hasData(dataDir))) return;
  throw new Error(
    `${dataDir} has the data of an existing member: move it aside, or choose another --data-dir. To secure that member's cluster instead, ` +
      'see "Move a cluster to TLS" in docs/operations/tls.md',
  );
}
