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

/** Returns undefined if the file cannot be read. */
export const readHolderFile = (lockFile: string): string | undefined =>
  unlessError(() => readFileSync(holderFileOf(lockFile), "utf8"));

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
  const pid = Number(readHolderFile(lockFile));
  if (!(pid > 0)) return undefined;

  if (process.platform === "linux") return confirmedByProc(pid, lockFile);
  if (process.platform === "darwin") return flockErrorOf(holderFile) === "EAGAIN" ? pid : undefined;
  return pid === process.pid ? pid : undefined;
}

/**
 * Returns the ID of the process that holds either lock, if the system reveals it. It reads the locks of all
 * processes, so call it only for an error message.
 */
export function findLockHolder(lockFile: string): number | undefined {
  const inode = unlessError(() => statSync(lockFile, { bigint: true }).ino);
  const locks = process.platform === "linux" ? unlessError(() => readFileSync("/proc/locks", "utf8")) : "";
  const candidates = [...(locks ?? "").matchAll(new RegExp(`WRITE (\\d+) \\w+:\\w+:${inode} `, "g"))];

  const confirmed = candidates.map(([, pid]) => confirmedByProc(Number(pid), lockFile));
  return secondLockHolder(lockFile) ?? confirmed.find((pid) => pid !== undefined);
}

/** A process, in a form that stays meaningful in other containers. */
export interface ProcessName {
  readonly pid: number;
  /** The inode number of its PID namespace. 0 if that is unknown, and on other systems than Linux. */
  readonly namespace: number;
}

export function ownProcessName(): ProcessName {
  const link = process.platform === "linux" ? unlessError(() => readlinkSync("/proc/self/ns/pid")) : "";
  return { pid: process.pid, namespace: Number(link?.match(/\d+/)?.[0] ?? 0) };
}

/**
 * Whether the kernel confirms that `taker`, which took the second lock, no longer has it. Unlike
 * `secondLockHolder`, this takes a check that fails for a lock that is still held. The caller must not have
 * the lock file open.
 */
export function isSecondLockReleased(lockFile: string, taker: ProcessName): boolean {
  if (process.platform === "win32") return true;
  if (process.platform === "darwin") return flockErrorOf(holderFileOf(lockFile)) === undefined;

  const { pid, namespace } = taker;
  const isVisible = namespace !== 0 && namespace === ownProcessName().namespace;
  if (!isVisible) return false;

  // /proc may hide a process that exists.
  if (errorCodeOf(() => process.kill(pid, 0)) === "ESRCH") return true;
  if (processIdOf("self") !== process.pid) return false;

  // Only root can list the descriptors of a zombie, which has none.
  const isZombie = /^State:\s*Z/m.test(statusOf(pid) ?? "");
  return isZombie || hasOpenForWriting(pid, lockFile) === false;
}

function errorCodeOf(action: () => void): string | undefined {
  try {
    action();
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? "unknown";
  }
}

function confirmedByProc(pid: number, lockFile: string): number | undefined {
  // /proc also has a directory for each thread, which lists the files of its process. A stale ID may name a
  // thread of the caller, which has just opened the lock file.
  if (processIdOf(pid) !== pid || !hasOpenForWriting(pid, lockFile)) return undefined;

  // The caller has another ID there if /proc belongs to an outer PID namespace.
  return pid === processIdOf("self") ? process.pid : pid;
}

const statusOf = (entry: number | "self"): string | undefined =>
  unlessError(() => readFileSync(`/proc/${entry}/status`, "utf8"));

/** Returns the ID of the process that an entry of /proc belongs to. */
function processIdOf(entry: number | "self"): number | undefined {
  const id = statusOf(entry)?.match(/^Tgid:\s*(\d+)$/m)?.[1];
  return id === undefined ? undefined : Number(id);
}

/** Undefined if the descriptors cannot be examined, or if the process has a file that `path` has replaced. */
function hasOpenForWriting(pid: number, path: string): boolean | undefined {
  const isMatch = (link: string) => {
    // The mode of the link is the access mode of its descriptor.
    const isWritable = (lstatSync(link).mode & constants.S_IWUSR) !== 0;
    const opened = statSync(link, { bigint: true });
    const expected = statSync(path, { bigint: true });
    return isWritable && opened.dev === expected.dev && opened.ino === expected.ino;
  };

  const dir = `/proc/${pid}/fd`;
  const descriptors = unlessError(() => readdirSync(dir));
  if (descriptors === undefined) return undefined;

  const deletedName = `/${basename(dirname(path))}/${basename(path)} (deleted)`;
  let isComplete = true;
  for (const name of descriptors) {
    try {
      const link = join(dir, name);
      const target = readlinkSync(link);
      if (target.endsWith(deletedName)) isComplete = false;
      // `stat` could block on an unrelated file, for example on NFS.
      if (basename(target) === basename(path) && isMatch(link)) return true;
    } catch (error) {
      // The process may have closed the descriptor since it was listed.
      if ((error as NodeJS.ErrnoException).code !== "ENOENT") isComplete = false;
    }
  }
  return isComplete ? false : undefined;
}

const flockErrorOf = (path: string): string | undefined =>
  errorCodeOf(() => closeSync(openSync(path, constants.O_RDONLY | lockFlags)));
