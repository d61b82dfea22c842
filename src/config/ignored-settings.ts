/**
 * Decides what happens to a flag, variable or key that etclite does not use. etcd ignores such variables and
 * keys, so working configurations contain them. Most cause a warning. Some must stop a member without data,
 * and some keys any member.
 */
import { editDistance, nearMiss } from "../lib/near-miss.ts";
import {
  type Config,
  ConfigError,
  entries,
  type FieldName,
  fieldOfFlag,
  type Notice,
  options,
  type Unapplied,
  type UnusedSetting,
} from "./config.ts";
import { adviceFor, formerlyExperimentalFields } from "./removed-flags.ts";

/** Whether the setting with this flag name has a value other than its default. */
export type IsSet = (flag: string) => boolean;

export const isOff = (text: string | undefined): boolean =>
  text !== undefined && /^(?:|false|off|no)$/i.test(text);

/** `text` is undefined for a list that has items. */
export function unusedSetting(name: string, text: string | undefined): UnusedSetting {
  // Installers use ETCD_PROXY for an HTTP proxy. A URL was never a mode of the v2 proxy.
  const isHttpProxy = name === "proxy" && text?.includes("://");
  if (isOff(text) || isHttpProxy) return { name, value: "off" };
  return { name, value: text === "new" ? "new" : "other" };
}

const memberSources = ["initial-cluster", "discovery-srv", "discovery-endpoints", "shared-log"];
const memberSourceNames = [
  ...memberSources,
  "discovery",
  "discovery-url",
  "discovery-token",
  "discovery-config.token",
  "discovery-config.endpoints",
  "discovery-config.client.endpoints",
];

/** Flags that request a check or encryption, each with the other flags that provide the same. */
const securityFlags: ReadonlyMap<string, readonly string[]> = new Map([
  ["cert-file", ["auto-tls", "cluster-secret-file"]],
  ["key-file", ["auto-tls", "cluster-secret-file"]],
  ["auto-tls", ["cert-file", "cluster-secret-file"]],
  ["trusted-ca-file", []],
  ["client-cert-auth", ["trusted-ca-file"]],
  ["client-crl-file", []],
  ["client-cert-allowed-cn", []],
  ["client-cert-allowed-hostname", []],
  ["peer-cert-file", ["peer-auto-tls", "cluster-secret-file"]],
  ["peer-key-file", ["peer-auto-tls", "cluster-secret-file"]],
  ["peer-auto-tls", ["peer-cert-file", "cluster-secret-file"]],
  ["peer-trusted-ca-file", []],
  ["peer-client-cert-auth", ["peer-trusted-ca-file"]],
  ["peer-crl-file", []],
  ["peer-cert-allowed-cn", []],
  ["peer-cert-allowed-hostname", []],
  ["peer-server-name", []],
  ["cipher-suites", []],
  ["tls-min-version", []],
  ["host-whitelist", []],
  ["cors", []],
  ["cluster-secret-file", []],
  ["enable-authorization", ["cluster-secret-file"]],
  ["root-password-file", []],
  ["auth-token", []],
  ["backup-key-file", []],
  ["audit-log", []],
]);

const securityWords = /auth(?![a-z])|authenticat|authori[sz]|verif|crl|allowed|cipher|tls|ssl|password/i;
const relaxingWords = /skip|insecure|disable/i;

const lettersOf = (name: string): string => name.toLowerCase().replace(/[-_.]/g, "");

/** Stricter than `nearMiss`, because a wrong verdict prevents a start. */
function resembles(name: string, known: string): boolean {
  const wanted = lettersOf(known);
  const editsMax = wanted.length < 9 ? 1 : 2;
  return editDistance(lettersOf(name), wanted, editsMax + 1) <= editsMax;
}

/** What other tools call `trusted-ca-file`, such as `cacert` or `client-ca-file`. */
const caFileSpellings = /^(?:client-)?(peer-)?(?:trusted-)?ca(?:-?cert)?(?:-?file)?$/;

/** Returns the flag that an unknown key or variable probably stands for. */
export function intendedFlag(name: string): string | undefined {
  const path = name.toLowerCase().replaceAll("_", "-").split(".");
  const leaf = path.at(-1)!.replace(caFileSpellings, "$1trusted-ca-file");
  const isPeer = path.length > 1 && path[0]!.startsWith("peer");
  const flag = isPeer && !leaf.startsWith("peer-") ? `peer-${leaf}` : leaf;

  if (fieldOfFlag(flag)) return flag;
  if (fieldOfFlag(`initial-${flag}`)) return `initial-${flag}`;

  const flags = entries.map(([, option]) => option.flag);
  const byFlag = nearMiss(flag, flags) ?? flags.find((known) => known === `${flag}-file`);
  if (byFlag !== undefined) return byFlag;

  const byKey = entries.find(([, { yaml }]) => yaml !== undefined && resembles(name, yaml));
  return byKey?.[1].flag;
}

/** Returns the setting of etclite's own that an unknown key or variable misspells, unless that is set too. */
export function misspelledField({ name, value }: UnusedSetting, isSet: IsSet): FieldName | undefined {
  if (value === "off") return undefined;

  const meant = entries.filter(([, { flag, isExtension }]) => isExtension && resembles(name, flag));
  const distanceTo = ([, { flag }]: (typeof meant)[number]) =>
    editDistance(lettersOf(name), lettersOf(flag), 3);
  const [nearest] = meant.toSorted((a, b) => distanceTo(a) - distanceTo(b));
  return nearest === undefined || isSet(nearest[1].flag) ? undefined : nearest[0];
}

/**
 * Whether a member without data could form or join the wrong cluster, or miss its data, if it ignored the
 * setting.
 */
export function decidesBootstrap({ name, value }: UnusedSetting, isSet: IsSet): boolean {
  if (value === "off") return false;
  if (name === "proxy") return true;

  if (memberSourceNames.some((known) => resembles(name, known))) return !memberSources.some(isSet);

  const leaf = name.split(".").at(-1)!;
  const meant = ["data-dir", "wal-dir", "initial-cluster-state"].find((known) => resembles(leaf, known));
  if (meant === undefined || isSet(meant)) return false;
  return meant !== "initial-cluster-state" || value !== "new";
}

/** Whether an unknown key requests a security check, a backup or a witness that no accepted key provides. */
export function losesProtection({ name, value }: UnusedSetting, isSet: IsSet): boolean {
  if (value === "off") return false;

  const meant = intendedFlag(name);
  const safeguard = ["backup-to", "witness"].find((known) => meant === known || resembles(name, known));
  if (safeguard !== undefined) return !isSet(safeguard);

  if (meant === undefined) return securityWords.test(name) && !relaxingWords.test(name);

  const alternatives = securityFlags.get(meant);
  return alternatives !== undefined && ![meant, ...alternatives].some(isSet);
}

/**
 * Settings that some version of etcd does not read, and whose defaults are safe. A setting that concerns
 * security or membership must not be listed.
 */
const tuningFields: readonly FieldName[] = [
  "storageBackend",
  "memoryLimitBytes",
  "autoCompactionNearQuota",
  "logFormat",
  ...formerlyExperimentalFields,
];

const backupTuningFields: readonly FieldName[] = [
  "backupDelayMs",
  "backupSnapshotIntervalMs",
  "backupRetentionMs",
  "backupKeep",
  "backupBacklogBytes",
];

/**
 * Whether a member may start although a variable or key has an invalid value for this setting. A
 * configuration that works on etcd can contain such a value, for example because a script uses the name for
 * its own purposes.
 */
export function mayIgnoreValue(field: FieldName, text: string | undefined, hasBackup: boolean): boolean {
  if (tuningFields.includes(field)) return true;

  // The default retention could delete recovery points that the operator meant to keep.
  if (backupTuningFields.includes(field)) return !hasBackup;

  const isOffByDefault = options[field].isExtension && options[field].default === "";
  return isOffByDefault && isOff(text);
}

/** Undefined for a setting of etcd, and for a word that turns off what is off anyway. */
export function unappliedValue(field: FieldName, text: string | undefined): Unapplied | undefined {
  const { isExtension, default: byDefault } = options[field];
  return isExtension && !(byDefault === "" && isOff(text)) ? { field } : undefined;
}

/** Describes an invalid value that is ignored. `source` is the variable or key. */
export const invalidValueMessage = (source: string, reason: string): string =>
  `${source} is ignored, because etclite cannot use its value: ${reason}`;

/**
 * Returns the warning for an ignored setting. `text` names the setting and its location, and contains no
 * secret.
 */
export function ignoredNotice(
  text: string,
  about: { setting?: UnusedSetting; own?: Unapplied | undefined } = {},
): Notice {
  return { level: "warn", message: text, ignored: { text, ...about } };
}

/** Describes a flag without a replacement. `written` is the flag, variable or key as it was written. */
export const removedMessage = (written: string, flag: string): string =>
  `${written} is not in etcd 3.7 and has no effect: ${adviceFor(flag)}`;

/**
 * Checks the ignored settings of a member that has no data.
 * @throws ConfigError if one of them was meant to decide its cluster, its role or one of its directories, or
 * to protect its data.
 */
export function checkIgnoredSettings({ ignoredSettings }: Pick<Config, "ignoredSettings">): void {
  const mistakes = ignoredSettings.filter((ignored) => ignored.isMistake && ignored.decidesBootstrap);
  if (mistakes.length > 0) {
    const texts = mistakes.map(({ text }) => text).join("; ");
    throw new ConfigError(`${texts}. This member has no data, and so does not start`);
  }

  const deciding = ignoredSettings.filter((ignored) => ignored.decidesBootstrap).map(({ text }) => text);
  if (deciding.length === 0) return;

  throw new ConfigError(
    "this member has no data, and could form the wrong cluster because a setting is ignored; " +
      `correct or remove it: ${deciding.join("; ")}`,
  );
}

const reportedCountMax = 20;
const reportedLengthMax = 300;

/** Returns the ignored settings for a member's status report, whose size is limited. */
export const reportedSettings = ({ ignoredSettings }: Pick<Config, "ignoredSettings">): string[] =>
  ignoredSettings
    .filter(({ isMistake }) => !isMistake)
    .slice(0, reportedCountMax)
    .map(({ text }) => text.slice(0, reportedLengthMax));
