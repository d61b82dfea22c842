/**
 * The second lock of a directory, for a server that is embedded in an application. The application loses the
 * fcntl lock of dir-lock.ts whenever it closes a descriptor of the lock file, as a build tool does that reads
 * every file of its project. This lock survives that.
 *
 * The holder writes its process ID to a file. That alone never blocks a start: the kernel must confirm it.
 * - On Linux, /proc must show that the ID belongs to a process, and that it has the lock file open for
 * writing.
 * - On macOS, the file with the ID must have the flock(2) lock that O_EXLOCK takes.
 * - On Windows, the first lock belongs to a handle, and cannot be lost.
 *
 * Both end with the process, neither applies to a copy of the directory, and both need access to its files.
 * An abstract socket has no permissions, so any user could take it. After any error, only the first lock
 * applies.
 */
import {
  closeSync,
  constants,
  ftruncateSync,
  lstatSync,
  openSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  writeSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import { chownFileToDirOwner } from "./dir-owner.ts";

export const holderFileName = "lock.pid";

/** O_EXLOCK, which `node:fs` does not name. */
const lockFlags = process.platform === "darwin" ? 0x20 | constants.O_NONBLOCK : 0;

const holderFileOf = (lockFile: string): string => join(dirname(lockFile), holderFileName);

function unlessError<T>(action: () => T): T | undefined {
  try {
    return action();
  } catch {
    return undefined;
  }
}

/** The caller must hold the first lock on `lockFile`. Returns the function that releases the second. */
export function takeSecondLock(lockFile: string): () => void {
  const flags = constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NOFOLLOW;
  const file = unlessError(() => openSync(holderFileOf(lockFile), flags | lockFlags, 0o600));
  if (file === undefined) return () => {};

  // A server must also start on a full disk.
  unlessError(() => {
    chownFileToDirOwner(dirname(lockFile), file);
    writeSync(file, `${process.pid}\n`);
  });
  return () => {
    // The path may lead to another directory by now, so the file is not removed.
    unlessError(() => ftruncateSync(file));
    unlessError(() => closeSync(file));
  };
}

/**
 * Returns the ID of the process that holds the second lock, if any. On Windows it returns only the caller's
 * own ID, unconfirmed.
 */
export function secondLockHolder(lockFile: string): number | undefined {
  const holderFile = holderFileOf(lockFile);
  const pid = Number(unlessError(() => readFileSync(holderFile, "utf8")));
  if (!(pid > 0)) return undefined;

  if (process.platform === "linux") return confirmedByProc(pid, lockFile);
  if (process.platform === "darwin") return hasFlock(holderFile) ? pid : undefined;
  return pid === process.pid ? pid : undefined;
}

function confirmedByProc(pid: number, lockFile: string): number | undefined {
  // /proc also has a directory for each thread, which lists the files of its process. A stale ID may name a
  // thread of the caller, which has just opened the lock file.
  if (processIdOf(pid) !== pid || !hasOpenForWriting(pid, lockFile)) return undefined;

  // The caller has another ID there if /proc belongs to an outer PID namespace.
  return pid === processIdOf("self") ? process.pid : pid;
}

/** Returns the ID of the process that an entry of /proc belongs to. */
function processIdOf(entry: number | "self"): number | undefined {
  const status = unlessError(() => readFileSync(`/proc/${entry}/status`, "utf8"));
  const id = status?.match(/^Tgid:\s*(\d+)$/m)?.[1];
  return id === undefined ? undefined : Number(id);
}

function hasOpenForWriting(pid: number, path: string): boolean {
  const isMatch = (link: string) => {
    // `stat` could block on an unrelated file, for example on NFS.
    if (basename(readlinkSync(link)) !== basename(path)) return false;

    // The mode of the link is the access mode of its descriptor.
    const isWritable = (lstatSync(link).mode & constants.S_IWUSR) !== 0;
    const opened = statSync(link, { bigint: true });
    const expected = statSync(path, { bigint: true });
    return isWritable && opened.dev === expected.dev && opened.ino === expected.ino;
  };

  const dir = `/proc/${pid}/fd`;
  const descriptors = unlessError(() => readdirSync(dir)) ?? [];
  return descriptors.some((name) => unlessError(() => isMatch(join(dir, name))));
}

function hasFlock(path: string): boolean {
  try {
    closeSync(openSync(path, constants.O_RDONLY | lockFlags));
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EAGAIN";
  }
}
