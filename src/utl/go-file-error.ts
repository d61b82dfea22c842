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
