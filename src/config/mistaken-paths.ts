/**
 * The settings of etclite's own that name something to create. A mistaken one would put a backup or an audit
 * log where nobody looks for it, or where another host has its own.
 */
import { goQuote } from "../lib/go-quote.ts";
import { pathMistake, referenceMistake } from "../lib/mistaken-path.ts";
import { type Notice, options, type SettingLocations, type Settings } from "./config.ts";
import { redactValue } from "./redact.ts";

/** S3 Express One Zone, and its access points. Their listings are unordered, and cannot start at a key. */
const directoryBucket = /^s3:\/\/[^/]*--xa?-s3(?:\/|$)/i;

/** Another URL, and a malformed one of S3, are rejected when the target is opened. */
export function backupMistake(location: string, isExpanded: boolean): string | undefined {
  if (directoryBucket.test(location))
    return "a directory bucket cannot list the files of a backup: use a general purpose bucket";

  const isUrl = /^s3:|^(?!file:)[a-z][a-z0-9+.-]+:\/\//i.test(location);
  return isUrl ? referenceMistake(location, isExpanded) : pathMistake(location, isExpanded);
}

export interface PathContext {
  readonly configFile?: string;
  readonly locations?: SettingLocations;
  readonly notices: Notice[];
}

/**
 * Returns the settings without a mistaken backup target. An audit log is still written, because nothing else
 * would record the requests. Each mistake stops a member without data, and is a problem for any other.
 */
export function withoutMistakenPaths(settings: Settings, context: PathContext): Settings {
  const isExpanded = context.configFile !== undefined;
  const report = (field: "backupTo" | "auditLog", mistake: string, effect: string): void => {
    const { flag } = options[field];
    const source = context.locations?.[field] ?? `--${flag}`;
    const text = `${source} is ${goQuote(redactValue(flag, settings[field]))}, and ${mistake}; ${effect}`;
    context.notices.push({
      level: "warn",
      message: text,
      ignored: { text, isMistake: true, own: { field } },
    });
  };

  const inAuditLog = pathMistake(settings.auditLog, isExpanded);
  if (inAuditLog) report("auditLog", inAuditLog, "a member with data writes to that literal path until then");

  const inBackup = backupMistake(settings.backupTo, isExpanded);
  if (!inBackup) return settings;

  report("backupTo", inBackup, "a member with data runs without a backup until then");
  return { ...settings, backupTo: "" };
}
