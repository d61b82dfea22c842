/** etcdutl's exit codes and error messages. */
import type { CommandOutput } from "../lib/command-line/command.ts";

export const ExitCode = { success: 0, error: 1, badFeature: 4, badArguments: 128 } as const;
export type ExitCode = (typeof ExitCode)[keyof typeof ExitCode];

/** Prints the error and returns `code`. */
export function failWith(output: CommandOutput, code: ExitCode, error: unknown): ExitCode {
  output.err(`Error: ${error instanceof Error ? error.message : String(error)}\n`);
  return code;
}

/** Go's messages for file errors, which scripts may match. */
const messages: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  EACCES: "permission denied",
  EPERM: "operation not permitted",
  EISDIR: "is a directory",
  ENOTDIR: "not a directory",
  ENOSPC: "no space left on device",
  EROFS: "read-only file system",
  EIO: "input/output error",
};

/** Formats a known file error like Go's `PathError`. Other errors are returned unchanged. */
export function goFileError(operation: string, path: string, error: unknown): Error {
  const code = (error as { code?: unknown } | undefined)?.code;
  const text = typeof code === "string" && Object.hasOwn(messages, code) ? messages[code] : undefined;
  if (text !== undefined) return new Error(`${operation} ${path}: ${text}`, { cause: error });
  return error instanceof Error ? error : new Error(String(error));
}
