/**
 * What all members of a cluster have in common, which a join token carries, and whether the last token still
 * matches it.
 */
import { createHash } from "node:crypto";
import { dirname, join, resolve } from "node:path";
import { replaceFile } from "../../lib/disk.ts";
import { decodeState, encodeState } from "../../lib/state-file.ts";
import { diskForOwner } from "../../runtime/files/dir-owner.ts";
import { unlessMissing } from "../../runtime/files/exists.ts";
import { readPem, readText } from "../../runtime/files/read-user-file.ts";
import { formatMembers, parseMembers } from "../../server/known-members.ts";
import { type HostConfig, knownMembers, listOf, settingOf } from "./host-config.ts";

/** The settings whose files a token carries, and their names beside the configuration file. */
export const carriedFiles = {
  "cluster-secret-file": "cluster-secret",
  "backup-key-file": "backup.key",
  "witness-cacert": "witness-ca.crt",
  "witness-cert": "witness.crt",
  "witness-key": "witness.key",
} as const;

/** Reads one of `carriedFiles`. */
export const readCarried = (key: string, path: string): Promise<string> =>
  key.startsWith("witness-") ? readPem(path) : readText(path);

export interface ClusterSetup {
  /** By their keys in the configuration file. `initial-cluster` is required. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** File contents, by the keys of `carriedFiles`. */
  readonly files: Readonly<Record<string, string>>;
}

/** Beside the configuration file. It has only digests. */
export const tokenRecordName = "last-token.json";

/** Whether a key of the configuration file applies to only one member. */
export const isHostSetting = (key: string): boolean =>
  /^(name|data-dir|wal-dir|force-new-cluster)$|-urls$/.test(key);

/** The optional listeners. The client and peer ports follow from the list of members. */
export const optionalListeners = ["listen-metrics-urls", "listen-client-http-urls"];

/** Whether every host can listen at `url`. */
export const isPortableUrl = (url: string): boolean =>
  /^https?:\/\/(0\.0\.0\.0|\[::1?\]|localhost|127\.[\d.]+):\d+$/.test(url);

/**
 * Returns this host's setup with the known members. It contacts no server. @throws the system's error if a
 * file is unreadable.
 */
export async function currentSetup(host: HostConfig): Promise<ClusterSetup> {
  const settings: Record<string, unknown> = {};
  const files: Record<string, string> = {};

  for (const [key, value] of Object.entries(host.settings)) {
    if (key in carriedFiles) {
      const path = settingOf(host, key);
      if (path !== "") files[key] = await readCarried(key, resolve(dirname(host.file), path));
    } else if (optionalListeners.includes(key)) {
      const urls = listOf(value).filter(isPortableUrl);
      if (urls.length > 0) settings[key] = urls.join();
    } else if (!isHostSetting(key)) settings[key] = value;
  }

  settings["initial-cluster"] = formatMembers(await knownMembers(host));
  return { settings, files };
}

function digestsOf({ settings, files }: ClusterSetup) {
  const digest = (value: unknown) => createHash("sha256").update(JSON.stringify(value)).digest("hex");
  const { "initial-cluster": members, ...otherSettings } = settings;
  const { "cluster-secret-file": secrets = "", ...otherFiles } = files;

  // The other lines of the file change when a rotation finishes, which leaves its token valid.
  const currentSecret = /^\s*(etclite-secret-\S+)/m.exec(secrets)?.[1] ?? "";
  const sortedSettings = Object.entries({ ...otherSettings, ...otherFiles }).sort(([a], [b]) =>
    a < b ? -1 : 1,
  );

  return {
    secret: digest(currentSecret),
    settings: digest(sortedSettings),
    members: digest(formatMembers(parseMembers(String(members)))),
  };
}

type Digests = ReturnType<typeof digestsOf>;

interface TokenRecord extends Digests {
  /** The digests of other settings in earlier tokens, the latest first. */
  readonly replacedSettings?: readonly string[];
}

const replacedSettingsMax = 32;

/** Undefined if the record is missing or corrupt. @throws the system's error if it is unreadable. */
async function readTokenRecord(configFile: string): Promise<TokenRecord | undefined> {
  const path = join(dirname(configFile), tokenRecordName);
  const text = await unlessMissing(readText(path));
  return decodeState(text ?? "");
}

/** Records that the operator has a token with `setup`. */
export async function recordToken(configFile: string, setup: ClusterSetup): Promise<void> {
  const digests = digestsOf(setup);
  const previous = await readTokenRecord(configFile);
  const earlier = previous === undefined ? [] : [previous.settings, ...(previous.replacedSettings ?? [])];
  const replacedSettings = earlier.filter((one) => one !== digests.settings).slice(0, replacedSettingsMax);

  const dir = dirname(configFile);
  await replaceFile(diskForOwner(dir), dir, tokenRecordName, encodeState({ ...digests, replacedSettings }));
}

/**
 * Whether this host has printed or received a token with the settings of `setup`, and later one with others.
 */
export async function hasReplacedSettings(configFile: string, setup: ClusterSetup): Promise<boolean> {
  const record = await readTokenRecord(configFile);
  return record?.replacedSettings?.includes(digestsOf(setup).settings) ?? false;
}

/**
 * Returns a notice if the recorded token lacks a later change. Undefined also if there is no readable record.
 */
export async function staleTokenNotice(host: HostConfig): Promise<string | undefined> {
  const recorded = await readTokenRecord(host.file).catch(() => undefined);
  if (recorded === undefined) return undefined;

  const current = digestsOf(await currentSetup(host));
  const parts = Object.keys(current) as (keyof Digests)[];
  const changed = parts.filter((part) => recorded[part] !== current[part]);
  if (changed.length === 0) return undefined;

  return (
    `The last token that this host printed or received is out of date (changed: ${changed.join(", ")}). ` +
    "A rebuild needs a current one: store the output of `etclite utl join-token`."
  );
}
