import { UnusableFileError } from "./unusable-file-error.ts";

/** Go's messages for OS error codes, which etcd operators search logs for. */
const messages: Readonly<Record<string, string>> = {
  E2BIG: "argument list too long",
  EACCES: "permission denied",
  EADDRINUSE: "address already in use",
  EADDRNOTAVAIL: "cannot assign requested address",
  EDQUOT: "disk quota exceeded",
  EEXIST: "file exists",
  EIO: "input/output error",
  EISDIR: "is a directory",
  EMFILE: "too many open files",
  ENAMETOOLONG: "file name too long",
  ENOENT: "no such file or directory",
  ENOEXEC: "exec format error",
  ENOSPC: "no space left on device",
  ENOTDIR: "not a directory",
  EPERM: "operation not permitted",
  EROFS: "read-only file system",
  ETXTBSY: "text file busy",
};

/** Returns Go's message for the error's `code`, or undefined if the code is unknown. */
export const knownErrnoMessage = (cause: unknown): string | undefined =>
  messages[(cause as NodeJS.ErrnoException | undefined)?.code ?? ""];

/** Like `knownErrnoMessage`, but falls back to the error's own message, without a file's name if it can. */
export const errnoMessage = (cause: unknown): string =>
  knownErrnoMessage(cause) ?? (cause instanceof UnusableFileError ? cause.reason : (cause as Error).message);

/** The messages of Go's dialer, by error code. */
export const dialErrorTexts: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connect: connection refused",
  ECONNRESET: "connect: connection reset by peer",
  EHOSTUNREACH: "connect: no route to host",
  ENETUNREACH: "connect: network is unreachable",
  ETIMEDOUT: "connect: connection timed out",
  ENOENT: "connect: no such file or directory",
};
