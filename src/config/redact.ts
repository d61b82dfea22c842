/**
 * Redacts configuration for display. An option's `secret` property determines whether its value is hidden.
 */
import { goQuote } from "../lib/go-quote.ts";
import { withoutSecrets } from "../lib/without-secrets.ts";
import { fieldOfFlag, options } from "./config.ts";
import { hasCredentials } from "./credentials.ts";
import { parseSharedLogUrl } from "./shared-log-url.ts";
import { parseWitnessUrl } from "./witness-url.ts";

export const redacted = "...";

// Both patterns also consume a URL without "@". A failed match would be retried at every later position, in
// quadratic time.
const urlCredentials = /(:\/\/)[^/,\s:]*:(?:(?:(?!:\/\/).)*@)?/gs;
/**
 * A database URL is redacted up to its last "@", because a password is often pasted without percent-encoding.
 */
const databaseCredentials = /(postgres(?:ql)?:\/\/)[^:]*:(?:.*@|.*)/gis;
/**
 * libpq's other ways to give a password. They are rejected, but only after the command line has been logged.
 */
const passwordParameter = /((?:^|[?&\s])(?:ssl)?password\s*=).*/is;

function isSecret(flag: string): boolean {
  const field = fieldOfFlag(flag);
  return field !== undefined && options[field].secret;
}

/**
 * Options that are given credentials, if only by mistake. Each function throws or returns false for a
 * malformed value, in which they could be anywhere.
 */
const parsers = new Map<string, (value: string) => unknown>([
  [options.sharedLog.flag, parseSharedLogUrl],
  [options.witness.flag, parseWitnessUrl],
  [options.witnessUser.flag, (value) => !value.includes(":")],
  [options.backupTo.flag, (value) => !/^[^/:]{2,}:.*[:@?]/s.test(value)],
]);

/** Whether an error about `--flag` must not quote its value. */
export const mayHoldSecret = (flag: string): boolean => isSecret(flag) || parsers.has(flag);

function isMalformed(flag: string, value: string): boolean {
  try {
    return parsers.get(flag)?.(value) === false;
  } catch {
    return true;
  }
}

/**
 * Redacts the value of `--flag`: entirely if it is secret, or malformed and may hold a secret. Otherwise only
 * the `user:password@` part of URLs.
 */
export function redactValue(flag: string, value: string): string {
  if (value !== "" && (isSecret(flag) || isMalformed(flag, value))) return redacted;
  if (flag === options.sharedLog.flag) return value.replace(/^([^/]*\/\/).*@/s, `$1${redacted}@`);
  const shown = redactUrls(value);
  // What remains is in no recognizable URL.
  return hasCredentials(shown.replaceAll(`://${redacted}@`, ":").replace(passwordParameter, ""))
    ? redacted
    : shown;
}

function redactUrls(text: string): string {
  return withoutSecrets(text)
    .replace(passwordParameter, `$1${redacted}`)
    .replace(databaseCredentials, withoutCredentials)
    .replace(urlCredentials, withoutCredentials);
}

const withoutCredentials = (match: string, scheme: string): string =>
  match.endsWith("@") ? `${scheme}${redacted}@` : match;

/**
 * Returns the command-line arguments with secrets redacted, at the same positions. The arguments are not
 * parsed, so that invalid command lines are
 * covered too: a secret flag is recognized in any position and with any number of dashes.
 */
export function redactArgs(args: readonly string[]): string[] {
  return args.map((arg, at) => {
    const [, prefix, flag, value] = /^(-+(?!-)([^=]*)=)(.*)$/s.exec(arg) ?? [];
    // Also matches `--auth-token= TOKEN`, with a stray space.
    const previous = /^-+(?!-)([^=]+)=?$/.exec(args[at - 1] ?? "")?.[1] ?? "";
    const isValue = !args[at - 1]?.endsWith("=") || !arg.startsWith("-");
    const takesCredentials = isSecret(previous) || (parsers.has(previous) && !arg.startsWith("-"));
    if (takesCredentials && isValue) return redactValue(previous, arg);
    return flag === undefined ? redactValue("", arg) : prefix + redactValue(flag, value!);
  });
}

/** Redacts an error message that may quote any of `args`. */
export function redactMessage(message: string, args: readonly string[]): string {
  const quotedValue = (arg: string) => goQuote(arg.replace(/^-[^=]*=/, ""));
  // Each pass reads the whole message and can lengthen it, so there is only one per distinct secret.
  const replaced = new Set<string>();
  const replace = (text: string, displayed: string, at: number) => {
    const arg = args[at]!;
    if (displayed === arg || replaced.has(arg)) return text;
    replaced.add(arg);
    return text.replaceAll(arg, () => displayed).replaceAll(quotedValue(arg), () => quotedValue(displayed));
  };
  return redactUrls(redactArgs(args).reduce(replace, message));
}
