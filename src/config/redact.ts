/** Configuration as it may be displayed. Whether a value is hidden follows from its option's `secret` property. */
import { fieldOfFlag, options } from "./config.ts";

export const redacted = "...";

const urlCredentials = /(:\/\/)[^/@,\s]*:[^@,\s]*@/g;

function isSecret(flag: string): boolean {
  const field = fieldOfFlag(flag);
  return field !== undefined && options[field].secret;
}

/** The value of `--flag` for display: nothing of a secret option, and no `user:password@` of a URL in any option. */
export function redactValue(flag: string, value: string): string {
  return isSecret(flag) && value !== "" ? redacted : value.replace(urlCredentials, `$1${redacted}@`);
}

/**
 * Command-line arguments for display, one for each given. The arguments are not parsed, so that those of an invalid command
 * line are covered too: a secret flag counts in any position and with any number of dashes.
 */
export function redactArgs(args: readonly string[]): string[] {
  return args.map((arg, at) => {
    const [, prefix, flag, value] = /^(-+([^=]+)=)(.*)$/s.exec(arg) ?? [];
    // Also `--auth-token= TOKEN`, with a stray space.
    const previous = /^-+([^=]+)=?$/.exec(args[at - 1] ?? "")?.[1] ?? "";
    const isValue = !args[at - 1]?.endsWith("=") || !arg.startsWith("-");
    if (isSecret(previous) && isValue) return redactValue(previous, arg);
    return flag === undefined ? redactValue("", arg) : prefix + redactValue(flag, value!);
  });
}

/** An error message that may quote any of `args`, for display. */
export function redactMessage(message: string, args: readonly string[]): string {
  return redactArgs(args).reduce(
    (text, shown, at) => text.replaceAll(args[at]!, () => shown),
    redactValue("", message),
  );
}
