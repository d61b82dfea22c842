/** Keeps a password that was given in an address out of the error about that address. */

/** Whether `text` may contain `user:password@` or a password parameter, however malformed the rest is. */
export const hasCredentials = (text: string): boolean =>
  (text.includes("@") && text.includes(":")) || /password\s*=/i.test(text);

export const credentialsReason =
  "the value seems to contain a password, so it is not shown; remove the password";

/** Runs a parser of `text` whose errors may quote any part of it. */
export function parseQuietly<T>(text: string, parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    throw hasCredentials(text) ? new Error(credentialsReason) : cause;
  }
}
