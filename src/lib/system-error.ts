/** The errors of failed system calls. */

/** Returns the error of a system call that is `error` or has caused it, if any. */
export function systemErrorOf(error: unknown): NodeJS.ErrnoException | undefined {
  if (!(error instanceof Error)) return undefined;
  return "syscall" in error ? (error as NodeJS.ErrnoException) : systemErrorOf(error.cause);
}

/** Adds `path` to the error of a call on a descriptor, which names no file. Returns the same error. */
export function withPath<Caught>(error: Caught, path: string): Caught {
  const failure = error as NodeJS.ErrnoException;
  if (!(error instanceof Error) || failure.path !== undefined) return error;

  failure.path = path;
  failure.message += ` '${path}'`;
  return error;
}
