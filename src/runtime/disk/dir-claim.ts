/**
 * A process writes only into the directories that it started with. Operators swap a data directory for a
 * restored one while the old process still runs, and a file that it then opened, created or removed by its
 * path would be one of the restored data.
 *
 * A claim holds some directories and files open, its *pins*, and compares them with what their paths lead to.
 * Once one differs, every use of a path below the claimed directories fails. `nodeDisk` and claimed-files.ts
 * make that check. Open descriptors stay usable, because they lead to the old files. Each thread has its own
 * claims.
 *
 * The pinned files are the ones that the process is writing: the latest WAL segment and the database. They
 * reveal a directory that is emptied, or whose files tar replaces. A file that is written only once must not
 * be a pin, because a cleaner of old files deletes it.
 *
 * A swap between a check and the following system call is not noticed: only `openat` could rule that out,
 * which neither `node:fs` nor SQLite offers.
 */
import {
  type BigIntStats,
  closeSync,
  fstatSync,
  futimesSync,
  openSync,
  readdirSync,
  readSync,
  statSync,
} from "node:fs";
import { stat } from "node:fs/promises";
import { resolve, sep } from "node:path";
import { tryLockShared } from "../flock.ts";

/**
 * A write through an open descriptor needs no check, but the process must notice soon that it writes to the
 * old files.
 */
const checkAfterWriteMs = 1_000;
/** FAT stores modification times in steps of 2 s. */
const timeStepMs = 2_000;

export class DirReplacedError extends Error {
  constructor(path: string, event = "was moved, deleted or replaced") {
    super(`${path} ${event} while it was in use: this process writes nothing there, and must be restarted`);
    this.name = "DirReplacedError";
  }
}

interface Pin {
  readonly path: string;
  /**
   * Keeps the inode number from being reused, and from changing on file systems that invent it, such as FAT.
   */
  readonly descriptor: number;
  readonly stats: BigIntStats;
}

const claims = new Set<DirClaim>();

export class DirClaim {
  readonly #dirs: readonly string[];
  readonly #pins = new Map<string, Pin>();
  readonly #replaced = Promise.withResolvers<DirReplacedError>();
  #error: DirReplacedError | undefined;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Covers everything below `dirs`, until `release`. */
  constructor(dirs: readonly string[]) {
    this.#dirs = dirs.map((dir) => `${resolve(dir)}${sep}`);
    claims.add(this);
  }

  /** Resolves when a check has failed. */
  get replaced(): Promise<DirReplacedError> {
    return this.#replaced.promise;
  }

  covers(path: string): boolean {
    const prefix = `${resolve(path)}${sep}`;
    return this.#dirs.some((dir) => prefix.startsWith(dir));
  }

  /** Whether `dir` itself is one of the claimed directories. */
  includes(dir: string): boolean {
    return this.#dirs.includes(`${resolve(dir)}${sep}`);
  }

  /**
   * Requires `path` to keep leading to the same file or directory. Does nothing if it is pinned already, or
   * cannot be opened. `unpin` and `release` close the file, which drops the process's POSIX locks on it.
   */
  pin(path: string): void {
    // On Windows, open files and their directories cannot be moved or deleted.
    if (process.platform === "win32" || this.#pins.has(path)) return;

    try {
      const descriptor = openSync(path, "r");
      const stats = fstatSync(descriptor, { bigint: true });
      this.#pins.set(path, { path, descriptor, stats });

      // systemd-tmpfiles skips a locked directory, and everything below it. See tmpfiles.d(5).
      if (stats.isDirectory()) tryLockShared(descriptor);
    } catch {
      // The file may not exist yet, or the process has no free descriptor. The other pins still apply.
    }
  }

  /** Allows `path` to change from now on. An earlier change fails the later checks. Never rejects. */
  async unpin(path: string): Promise<void> {
    await this.check().catch(() => {});

    const pin = this.#pins.get(path);
    this.#pins.delete(path);
    if (pin !== undefined) closeSync(pin.descriptor);
  }

  /** @throws DirReplacedError, also at every later call. */
  checkBlocking(): void {
    const pin = this.#error ? undefined : [...this.#pins.values()].find(isReplaced);
    if (pin !== undefined) this.#error = new DirReplacedError(pin.path);
    if (this.#error === undefined) return;

    this.#replaced.resolve(this.#error);
    throw this.#error;
  }

  /** Fails all later checks, because another process has taken the lock of `dir`. */
  forfeit(dir: string): void {
    const event = "was locked by another server, after this process had lost the lock by reading its files,";
    this.#error ??= new DirReplacedError(dir, event);
    this.#replaced.resolve(this.#error);
  }

  /** Like `checkBlocking`, but blocks the thread only if something has changed. */
  async check(): Promise<void> {
    const isUnchanged = async ({ path, stats }: Pin) => {
      const found = await stat(path, { bigint: true }).catch(() => undefined);
      return found !== undefined && isSameInode(found, stats);
    };
    const results = await Promise.all([...this.#pins.values()].map(isUnchanged));
    if (this.#error !== undefined || results.includes(false)) this.checkBlocking();
  }

  /** Schedules a check, whose failure only resolves `replaced`. */
  noteWrite(): void {
    if (this.#timer !== undefined) return;

    this.#timer = setTimeout(() => {
      this.#timer = undefined;
      this.check().catch(() => {});
    }, checkAfterWriteMs);
    this.#timer.unref();
  }

  release(): void {
    claims.delete(this);
    clearTimeout(this.#timer);
    for (const { descriptor } of this.#pins.values()) closeSync(descriptor);
    this.#pins.clear();
  }
}

export const claimOf = (path: string): DirClaim | undefined =>
  [...claims].findLast((claim) => claim.covers(path));

/** Unlike `claimOf`, this ignores the claim of a parent directory, which may be another member's. */
export const isClaimed = (dir: string): boolean => [...claims].some((claim) => claim.includes(dir));

const isSameInode = (a: BigIntStats, b: BigIntStats): boolean => a.dev === b.dev && a.ino === b.ino;

function isReplaced({ path, descriptor, stats }: Pin): boolean {
  let found: BigIntStats;
  try {
    found = statSync(path, { bigint: true });
  } catch (error) {
    // Any other error is the disk's, and fails the operation itself.
    const { code } = error as NodeJS.ErrnoException;
    return code === "ENOENT" || code === "ENOTDIR";
  }
  return !isSameInode(found, stats) && !leadsTo(path, descriptor);
}

/**
 * Whether `path` leads to an open file, whatever their device and inode numbers, which may change with a new
 * mount. A copy has the same contents and times, so the test is a change: a modification time that is set
 * through the descriptor must show at the path.
 */
export function leadsTo(path: string, descriptor: number): boolean {
  try {
    const { atime, mtimeMs } = statSync(path);
    const nowMs = Date.now();
    const isRecent = Math.abs(nowMs - mtimeMs) < 3 * timeStepMs;
    const probeMs = isRecent ? nowMs - 6 * timeStepMs : nowMs;

    futimesSync(descriptor, atime, new Date(probeMs));
    const isShown = () => {
      const shownMs = statSync(path).mtimeMs;
      // A write by another thread replaces the probe with its own time.
      const expected = [probeMs, fstatSync(descriptor).mtimeMs];
      return expected.some((expectedMs) => Math.abs(shownMs - expectedMs) <= timeStepMs);
    };
    if (isShown()) return true;

    refreshAttributes(path);
    return isShown();
  } catch {
    return false;
  }
}

/**
 * FUSE and NFS cache a file's times for each mount. NFS fetches them again after an open, and FUSE after a
 * read.
 */
function refreshAttributes(path: string): void {
  const descriptor = openSync(path, "r");
  try {
    if (fstatSync(descriptor).isDirectory()) readdirSync(path);
    else readSync(descriptor, new Uint8Array(1), 0, 1, 0);
  } finally {
    closeSync(descriptor);
  }
}
