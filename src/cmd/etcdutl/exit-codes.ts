/** etcdutl's exit codes and error messages. */

import { messageOf, toError } from "../../lib/caught.ts";
import { knownErrnoMessage } from "../../lib/errno-message.ts";
import { printableMessage } from "../../lib/printable.ts";
import { withFsckRemedy } from "../../lib/system-error.ts";
import type { CommandOutput } from "../flags/command.ts";

export const ExitCode = { success: 0, error: 1, badFeature: 4, badArguments: 128 } as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Prints the error and returns `code`. */
export function failWith(output: CommandOutput, code: ExitCode, error: unknown): ExitCode {
  output.err(`Error: ${printableMessage(messageOf(withFsckRemedy(error)))}\n`);
  return code;
}

/** Formats a known file error like Go's `PathError`. Other errors are returned unchanged. */
export function goFileError(operation: string, path: string, error: unknown): Error {
  const text = knownErrnoMessage(error);
  if (text !== undefined) return new Error(`${operation} ${path}: ${text}`, { cause: error });
  return toError(error);
}
