/**
 * Redacts configuration for display. An option's `secret` property determines whether its value is hidden.
 */
import { fieldOfFlag, options } from "./config.ts";

export const redacted = "...";

const urlCredentials = /(:\/\/)[^/@,\s]*:[^@,\s]*@/g;

function isSecret(flag: string): boolean {
  const field = fieldOfFlag(flag);
  return field !== undefined && options[field].secret;
}

/**
 * Redacts the value of `--flag`: entirely for a secret option, otherwise only the `user:password@` part of
 * URLs.
 */
export function redactValue(flag: string, value: string): string {
  return isSecret(flag) && value !== "" ? redacted : value.replace(urlCredentials, `$1${redacted}@`);
}

/**
 * Returns the command-line arguments with secrets redacted, at the same positions. The arguments are not
 * parsed, so that invalid command lines are
 * covered too: a secret flag is recognized in any position and with any number of dashes.
 */
export function redactArgs(args: readonly string[]): string[] {
  return args.map((arg, at) => {
    const [, prefix, flag, value] = /^(-+([^=]+)=)(.*)$/s.exec(arg) ?? [];
    // Also matches `--auth-token= TOKEN`, with a stray space.
    const previous = /^-+([^=]+)=?$/.exec(args[at - 1] ?? "")?.[1] ?? "";
    const isValue = !args[at - 1]?.endsWith("=") || !arg.startsWith("-");
    if (isSecret(previous) && isValue) return redactValue(previous, arg);
    return flag === undefined ? redactValue("", arg) : prefix + redactValue(flag, value!);
  });
}

/** Redacts an error message that may quote any of `args`. */
export function redactMessage(message: string, args: readonly string[]): string {
  return redactArgs(args).reduce(
    (text, displayed, at) => text.replaceAll(args[at]!, () => displayed),
    redactValue("", message),
  );
}
