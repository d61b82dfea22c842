/**
 * Recovers the raw bytes of the command line. Runtimes decode it as UTF-8 and replace invalid bytes with
 * U+FFFD.
 */
import { readFileSync } from "node:fs";
import { wordOf } from "./words.ts";

/**
 * Returns `words`, the trailing arguments as the runtime decoded them, with any invalid bytes restored (see
 * `wordOf`). Recovery works only on Linux. Returns undefined if bytes may have been lost and cannot be
 * recovered.
 */
export function rawArguments(
  words: readonly string[],
  path = "/proc/self/cmdline",
): readonly string[] | undefined {
  if (!words.some((arg) => arg.includes("\ufffd"))) return words;
  let commandLine: string;
  try {
    commandLine = readFileSync(path, "latin1");
  } catch {
    return undefined;
  }
  // Each argument is terminated by a NUL byte.
  const all = commandLine.split("\0").slice(0, -1);
  const given = all.slice(-words.length).map((arg) => Buffer.from(arg, "latin1"));
  return words.every((arg, at) => given[at]?.toString() === arg) ? given.map(wordOf) : undefined;
}

export const lostBytes =
  'an argument contains invalid UTF-8, which cannot be read on this OS: pass a value on stdin, or a key as "\\xff" in a txn line';
