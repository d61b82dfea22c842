/**
 * Applies a token to a host that is already configured, and whose member may be running. It contacts no
 * server.
 */

import { rm } from "node:fs/promises";
import { basename, dirname, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { Config } from "../../config/config.ts";
import { withSettings } from "../../config/edit-yaml.ts";
import { escapeReferences, hasReference } from "../../config/variables.ts";
import type { WrittenSettings } from "../../config/written-settings.ts";
import { isLoopback } from "../../lib/loopback.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import { readText } from "../../runtime/files/read-user-file.ts";
import {
  applyEdits,
  formatMembers,
  hasMember,
  membersFileOf,
  mergeMembers,
  parseMembers,
  readMembersRecord,
} from "../../server/known-members.ts";
import { parseSecretFile } from "../../transport/tls/cluster-secret.ts";
import { secretFileAfterJoin } from "../../transport/tls/secret-rotation.ts";
import { type ClusterSetup, carriedFiles, isHostSetting, readCarried } from "../etcdctl/cluster-setup.ts";
import {
  dataDirOf,
  type HostConfig,
  knownMembers,
  listOf,
  localMemberOf,
  readHostConfig,
  settingOf,
} from "../etcdctl/host-config.ts";
import { createFiles, replaceOwnedFile } from "../etcdctl/host-files.ts";
import type { CommandCall } from "../flags/command.ts";
import { formatPlacements, isSamePlacement, type Placement, placementsIn, urlsOf } from "./addresses.ts";
import { type BackupUse, checkBackupDir, createBackupDir } from "./backup-dir.ts";
import { configFileOf, hasData, initialClusterFor, parseConfig } from "./configure-host.ts";
import { addContext } from "./context.ts";
import {
  grantServiceAccess,
  isUnitInstalled,
  planServiceAccess,
  service,
  serviceUserId,
} from "./service-access.ts";

const secretKey = "cluster-secret-file";

/**
 * A token gives these settings only to a host that lacks them, because they depend on its hardware, paths or
 * addresses.
 */
const isOnlyDefault = (key: string): boolean =>
  /^(memory-limit|audit-log|log-outputs|listen-.*)$|-file$/.test(key);

interface FileChange {
  readonly key: string;
  readonly path: string;
  readonly text: string;
  /** Undefined if the file does not exist. */
  readonly oldText: string | undefined;
}

/**
 * Returns this host's configuration, or undefined if it has none.
 * @throws Error with a remedy if it belongs to another cluster than `setup`, or the flags contradict it.
 */
export async function readConfiguredHost(
  setup: ClusterSetup | undefined,
  call: CommandCall,
): Promise<HostConfig | undefined> {
  const configFile = configFileOf(call);
  if (!existsBlocking(configFile)) return undefined;

  const host = await readHostConfig(configFile);
  const offered =
    setup && settingOf({ file: "the token", settings: setup.settings }, "initial-cluster-token");
  if (offered !== undefined && offered !== host.initialClusterToken) {
    throw new Error(
      `refusing to overwrite ${configFile}, which belongs to another cluster: run \`etclite leave\` first, or choose a --config-file in another directory`,
    );
  }

  const dataDir = call.flags.string("data-dir");
  if (dataDir !== "" && resolve(dataDir) !== dataDirOf(host)) {
    throw new Error(
      `this host's data directory is ${dataDirOf(host)}: omit --data-dir. To change it, stop the member, move the directory and edit ${configFile}`,
    );
  }
  return host;
}

export function placementOf(host: HostConfig): Placement {
  const [placement] = placementsIn(formatMembers([localMemberOf(host)]));
  if (placement !== undefined) return placement;

  throw new Error(`${host.file} has no initial-advertise-peer-urls with a host and a port: add that setting`);
}

interface UpdateOptions {
  readonly isRebuild?: boolean;
  readonly isMove?: boolean;
  readonly backupUse?: BackupUse;
}

/**
 * Resolves with whether a running member needs a restart for the changes.
 * @throws Error with a remedy if the token must not be applied. No file has been changed then.
 */
export async function updateHost(
  host: HostConfig,
  setup: ClusterSetup,
  local: Placement,
  { output }: CommandCall,
  { isRebuild = false, isMove = false, backupUse }: UpdateOptions = {},
): Promise<boolean> {
  if (local.name !== host.name) {
    throw new Error(
      `this host is the member ${host.name}, not ${local.name}: use that name, or run \`etclite leave\` first`,
    );
  }

  const oldText = await readText(host.file);
  const takesList = await takesListFromToken(host, setup, isRebuild);
  const files = await fileChanges(host, setup);

  const newFiles = files.filter(({ key }) => !host.settings[key]);
  const wanted = {
    ...sharedSettings(host, setup),
    ...addressSettings(host, local),
    ...Object.fromEntries(newFiles.map(({ key, path }) => [key, escapeReferences(path)])),
    "initial-cluster": takesList
      ? initialClusterFor(setup, local)
      : await mergedMembers(host, setup, local, isMove),
  };
  const changes = changesOf(host, wanted, takesList || isMove);
  const text = withSettings(oldText, changes);
  const config = await parseConfig(host.file, text);

  const use = await backupUseOn(host, backupUse);
  await checkBackupDir(config, use);

  // A running member ignores the list, and needs no restart for it.
  const changedKeys = changes.map(([key]) => key).filter((key) => key !== "initial-cluster");
  const needsPaths = changedKeys.length > 0 || use === "other target";
  const notes = needsPaths ? await preparePaths(host, config, use) : [];

  for (const file of files) notes.push(await writeCarriedFile(host, file));
  if (changes.length > 0) await replaceOwnedFile(host.file, text);
  // Members without data bootstrap only if their lists are equal. After a move, the list has all recorded
  // members, at addresses that the record must not override.
  if (takesList || isMove) await rm(membersFileOf(host), { force: true });

  if (changedKeys.length > 0)
    notes.push(`Changed ${changedKeys.join(", ")} in ${host.file}, which takes a restart.`);
  if (notes.length === 0) notes.push(`${host.name} is up to date.`);

  const extraKeys = Object.keys(host.settings).filter(
    (key) => !isHostSetting(key) && !(key in setup.settings) && !(key in setup.files),
  );
  if (extraKeys.length > 0) notes.push(`Kept ${extraKeys.join(", ")}, which the token does not have.`);

  notes.push(await addContext(await readHostConfig(host.file)));
  output.err(`${notes.join("\n")}\n`);

  // A running member reloads only the secret.
  const hasOtherFile = files.some(({ key }) => key !== secretKey);
  const hasNewList = (takesList || isMove) && changes.length > 0;
  return hasNewList || changedKeys.length > 0 || hasOtherFile;
}

/**
 * Returns the wanted settings that differ from the host's. A reference is never replaced by an address, nor
 * by its own contents.
 * @param needsList Whether the member depends on the new `initial-cluster`.
 * @throws Error if only a change of a variable can give the member what it needs.
 */
function changesOf(host: HostConfig, wanted: WrittenSettings, needsList: boolean): [string, unknown][] {
  return Object.entries(wanted).filter(([key, value]) => {
    const written = host.settings[key];
    if (isDeepStrictEqual(written, value)) return false;
    if (!hasReference(String(written))) return true;

    const isAddress = key === "initial-cluster" || key.endsWith("-urls");
    if (!isAddress) return !expandsTo(host, key, value);
    if (settingOf(host, key) === value || (key === "initial-cluster" && !needsList)) return false;

    throw new Error(`${key} in ${host.file} has a variable: change that so that the setting is ${value}`);
  });
}

/** False if a variable is unset. */
function expandsTo(host: HostConfig, key: string, value: unknown): boolean {
  try {
    return settingOf(host, key) === String(value);
  } catch {
    return false;
  }
}

/** Whether the token's members replace those that the host knows. */
async function takesListFromToken(
  host: HostConfig,
  setup: ClusterSetup,
  isRebuild: boolean,
): Promise<boolean> {
  if (await hasData(dataDirOf(host))) return false;
  if (isRebuild) return true;

  // A member that has lost its data must not forget the peers that may still have it.
  const record = await readMembersRecord(host);
  const offered = parseMembers(String(setup.settings["initial-cluster"]));

  // The record may be lost with the data, and a member without listed peers bootstraps a cluster at once.
  const configured = offered.length === 1 ? parseMembers(settingOf(host, "initial-cluster")) : [];
  const remembered = record?.members ?? configured;
  return remembered.every(({ name }) => hasMember(offered, name));
}

function sharedSettings(host: HostConfig, { settings }: ClusterSetup): Record<string, unknown> {
  const isKept = (key: string) => isOnlyDefault(key) && key in host.settings;
  return Object.fromEntries(Object.entries(settings).filter(([key]) => !isKept(key)));
}

/** Replaces the URLs that follow from the old address, and keeps those that the operator has added. */
function addressSettings(host: HostConfig, local: Placement): Record<string, string> {
  const old = placementOf(host);
  if (isSamePlacement(old, local)) return {};

  const oldUrls = urlsOf(old);
  const newUrls = urlsOf(local);
  const { clientUrls, peerUrls } = localMemberOf(host);
  const move = (key: string, url: string): string => {
    if (url === oldUrls[key]) return newUrls[key]!;

    // A loopback listener that is not advertised is meant for this host only. Moving it would open it to the
    // network.
    const isAdvertised = clientUrls.includes(url) || peerUrls.includes(url);
    if (isLoopback(old.host) && !isAdvertised) return url;

    return url.replace(`//${old.host}:`, `//${local.host}:`);
  };

  const settings: Record<string, string> = {};
  for (const key of Object.keys(host.settings)) {
    if (!key.endsWith("-urls")) continue;

    const urls = listOf(settingOf(host, key));
    const moved = urls.map((url) => move(key, url)).join();
    if (moved !== urls.join()) settings[key] = moved;
  }

  settings["initial-advertise-peer-urls"] = newUrls["initial-advertise-peer-urls"]!;
  return settings;
}

/**
 * Returns `initial-cluster` for a member with data. The token may be older than what the member knows, so it
 * deletes no member.
 */
async function mergedMembers(
  host: HostConfig,
  setup: ClusterSetup,
  local: Placement,
  isMove: boolean,
): Promise<string> {
  const configuredText = settingOf(host, "initial-cluster");
  const configured = parseMembers(configuredText);
  const offered = parseMembers(String(setup.settings["initial-cluster"]));

  const known = await knownMembers(host);
  const recorded = applyEdits(await readMembersRecord(host), configuredText);
  const remaining = configured.filter(({ name }) => hasMember(known, name));
  const listed = mergeMembers(isMove ? recorded : remaining, offered);

  // This host's address may be newer than either list's.
  const own = hasMember(listed, local.name) ? parseMembers(formatPlacements([local])) : [];
  const merged = formatMembers(mergeMembers(listed, own));

  const isUnchanged = merged === formatMembers(configured);
  return isUnchanged ? configuredText : merged;
}

/**
 * Returns the files that differ from the token's, the secret first. @throws Error if the token's secret must
 * not replace this host's.
 */
async function fileChanges(host: HostConfig, { files }: ClusterSetup): Promise<FileChange[]> {
  const dir = dirname(host.file);
  const changes: FileChange[] = [];

  for (const [key, name] of Object.entries(carriedFiles)) {
    const offered = files[key];
    if (offered === undefined) continue;

    const path = resolve(dir, settingOf(host, key) || name);
    const oldText = existsBlocking(path) ? await readCarried(key, path) : undefined;
    const hasSecret = key === secretKey && oldText !== undefined && hasValidSecret(oldText);
    const text = hasSecret ? secretFileAfterJoin(oldText, offered) : offered;

    const isUpToDate = text === oldText && Boolean(host.settings[key]);
    if (!isUpToDate) changes.push({ key, path, text, oldText });
  }
  return changes;
}

/** A corrupt file has no secret that a token could undo. */
function hasValidSecret(text: string): boolean {
  try {
    parseSecretFile(text, "the cluster secret file");
    return true;
  } catch {
    return false;
  }
}

/** Resolves with a line for the user. */
async function writeCarriedFile(host: HostConfig, { key, path, text, oldText }: FileChange): Promise<string> {
  const ownerId = host.file === service.configFile ? serviceUserId() : undefined;
  const create = (name: string, text: string) =>
    createFiles(dirname(path), [{ name, text }], "try again", ownerId);

  if (oldText === undefined || oldText === text) {
    await create(basename(path), text);
    return `Wrote ${path}.`;
  }
  if (key === secretKey) {
    await replaceOwnedFile(path, text);
    return `Replaced ${path}. A running member reloads it.`;
  }

  // The token may be the older of the two, and this may be the only key to a part of the backup.
  const copy = `${basename(path)}.replaced-${Date.now()}`;
  await create(copy, oldText);
  await replaceOwnedFile(path, text);
  return `Replaced ${path}, which takes a restart. ${copy} has the old contents.`;
}

/** Resolves with lines for the user. */
async function preparePaths(host: HostConfig, config: Config, use: BackupUse): Promise<string[]> {
  const isService = host.file === service.configFile;
  const access = isService && isUnitInstalled() ? await planServiceAccess(config) : undefined;

  const notes = await createBackupDir(config, use, isService);
  return access === undefined ? notes : [...notes, ...(await grantServiceAccess(access))];
}

/** A member with data restores nothing, and can tell its backup from an empty mount point. */
const backupUseOn = async (host: HostConfig, use: BackupUse | undefined): Promise<BackupUse> =>
  use === undefined || (await hasData(dataDirOf(host))) ? "member" : use;
