/** The errors of failed system calls. */

/** Returns the error of a system call that is `error` or has caused it, if any. */
export function systemErrorOf(error: unknown): NodeJS.ErrnoException | undefined {
  if (!(error instanceof Error)) return undefined;
  return "syscall" in error ? (error as NodeJS.ErrnoException) : systemErrorOf(error.cause);
}

/** Linux's EBADMSG and EUCLEAN. Node has no names for them. */
const corruptFileSystemErrnos: readonly unknown[] = [-74, -117];

/**
 * Whether a call has failed because the file system has found its own structures corrupt, such as an inode.
 * Every later call on that file fails too, until fsck has run.
 */
export const isFileSystemCorrupt = ({ errno }: NodeJS.ErrnoException): boolean =>
  process.platform === "linux" && corruptFileSystemErrnos.includes(errno);

const fsckRemedy = "the file system is corrupt: unmount it, and run fsck";
/** An error may pass several callers that add the remedy. */
const withRemedy = new WeakSet<Error>();

/** Adds the remedy to an error that a corrupt file system has caused. Returns the same error. */
export function withFsckRemedy<Caught>(error: Caught): Caught {
  const failedCall = systemErrorOf(error);
  if (!(error instanceof Error) || failedCall === undefined || !isFileSystemCorrupt(failedCall)) return error;

  if (!withRemedy.has(error)) error.message += `; ${fsckRemedy}`;
  withRemedy.add(error);
  return error;
}

/** Adds `path` to the error of a call on a descriptor, which names no file. Returns the same error. */
export function withPath<Caught>(error: Caught, path: string): Caught {
  const failure = error as NodeJS.ErrnoException;
  if (!(error instanceof Error) || failure.path !== undefined) return error;

  failure.path = path;
  failure.message += ` '${path}'`;
  return error;
}
