/** etcdutl's exit codes. */
import type { CommandOutput } from "../lib/command-line/command.ts";

export const ExitCode = { success: 0, error: 1, badFeature: 4, badArguments: 128 } as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Prints the error and returns `code`. */
export function failWith(output: CommandOutput, code: ExitCode, error: unknown): ExitCode {
  output.err(`Error: ${error instanceof Error ? error.message : String(error)}\n`);
  return code;
}
