/**
 * A backup target in a directory, local or on a network file system. Follows no symbolic link below that
 * directory.
 */
import { lstatSync } from "node:fs";
import { access, chmod, chown, constants, link, lstat, readdir, rmdir, stat, unlink } from "node:fs/promises";
import { basename, dirname, join, resolve } from "node:path";
import { createCallQueue } from "../lib/call-queue.ts";
import { nodeDisk } from "../runtime/disk/disk.ts";
import { NewFile } from "../runtime/disk/new-file.ts";
import { existingDir, listIfExists } from "../runtime/files/exists.ts";
import { requireDisks } from "../runtime/files/mounts.ts";
import { randomU64 } from "../runtime/random.ts";
import { type Owned, shareWithGroup, sharingAdviceFor, sharingGroupOf } from "./group-sharing.ts";
import { timelineIdGlob } from "./names.ts";
import { type OpenDir, openDirNoFollow, openNoFollow, unpinned, withoutPins } from "./no-follow.ts";
import { sortedNames } from "./sorted-names.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  checkedContent,
  type ListedFile,
  type ListOptions,
  NameTakenError,
} from "./target.ts";

/** Incomplete files are written to a directory with this prefix, which is never listed. */
const unfinishedPrefix = ".unfinished";
/** Never listed either. */
const gitIgnoreName = ".gitignore";
const readBytes = 1024 * 1024;
/** An incomplete file that has not been written to for this long belongs to a process that was killed. */
const idleMs = 10 * 60 * 1000;

const misconfiguredCodes: readonly unknown[] = ["EACCES", "EPERM", "EROFS", "ENOTDIR", "ELOOP"];
const ioErrorCodes: readonly unknown[] = ["EIO", "EBADMSG", "EUCLEAN"];
/** A share is disconnected, or this host is short of a resource. */
const outageCodes: readonly unknown[] = [
  "EAGAIN",
  "ECONNABORTED",
  "ECONNRESET",
  "EHOSTDOWN",
  "EHOSTUNREACH",
  "EMFILE",
  "ENETDOWN",
  "ENETUNREACH",
  "ENFILE",
  "ENOMEM",
  "ENOTCONN",
  "ESTALE",
  "ETIMEDOUT",
];

const codeOf = (error: unknown): unknown => (error as { code?: unknown }).code;

/** Runs one call at a time in the whole process, because the directory may be on a share that hangs. */
export const enqueue = createCallQueue();

export class DirectoryTarget implements BackupTarget {
  readonly location: string;
  readonly #dir: string;
  #hasGitIgnore = false;

  /** The directory is created with the first file. */
  constructor(dir: string) {
    this.location = dir;
    this.#dir = resolve(dir);
  }

  async *scan(
    prefix: string,
    options: ListOptions = {},
  ): AsyncGenerator<readonly ListedFile[], void, undefined> {
    const parent = prefix.slice(0, prefix.lastIndexOf("/") + 1);
    const action = `list ${join(this.#dir, parent)}`;
    const dir = await this.#call(action, () => unlessMissing(this.#openDir(parent)));
    if (dir === undefined) return;

    const after = options.startAfter?.startsWith(parent) ? options.startAfter.slice(parent.length) : "";
    const pages = sortedNames(dir.path, prefix.slice(parent.length), after);
    try {
      for (let isFirst = true; ; isFirst = false) {
        // A directory that disappears in the middle of a listing is an error.
        const nextPage = () => (isFirst ? unlessMissing(pages.next()) : pages.next());
        const page = await this.#call(action, nextPage);
        const names = page?.value;
        if (!names) return;

        const paths = names.map((name) => parent + name).filter((name) => name !== gitIgnoreName);
        const files = paths.map((name) => ({ name, bytes: 0 }));
        yield options.skipSizes
          ? files
          : await this.#withSizes(dir, files, options).catch((error) => this.#fail(action, error));
      }
    } finally {
      await pages.return();
      await enqueue(dir.close);
    }
  }

  /** Drops subdirectories, and files that were deleted after they were listed. */
  async #withSizes(
    dir: OpenDir,
    files: readonly ListedFile[],
    { mayBlock }: ListOptions,
  ): Promise<ListedFile[]> {
    const found: ListedFile[] = [];
    for (const { name } of files) {
      const path = `${dir.path}/${basename(name)}`;
      const stats = mayBlock
        ? lstatSync(path, { throwIfNoEntry: false })
        : await enqueue(() => unlessMissing(lstat(path)));
      if (stats?.isDirectory() === false) found.push({ name, bytes: stats.size });
    }
    return found;
  }

  async directories(): Promise<readonly string[]> {
    const read = () => unlessMissing(readdir(this.#dir, { withFileTypes: true }));
    const entries = (await this.#call(`list ${this.#dir}`, read)) ?? [];
    // Symbolic links count, so that a restore reports them, and so do entries whose type the file system does
    // not report.
    const isListed = (name: string) => !name.startsWith(unfinishedPrefix) && name !== "lost+found";
    const directories = entries.filter((entry) => !entry.isFile() && isListed(entry.name));
    return directories.map(({ name }) => name).sort();
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const call = <T>(run: () => Promise<T>) => this.#call(`read ${name}`, run);
    const file = await call(() => this.#at(name, openNoFollow));
    try {
      // Most files are small, so the buffer starts small.
      for (let at = 0; ;) {
        const chunk = new Uint8Array(Math.min(Math.max(4 * at, 4096), readBytes));
        const { bytesRead: count } = await call(() => file.read(chunk, 0, chunk.length, at));
        if (count === 0) return;
        yield chunk.subarray(0, count);
        at += count;
      }
    } finally {
      await enqueue(() => file.close());
    }
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    // The backup does not need that file, so a failure only makes the next upload try again.
    if (!this.#hasGitIgnore) await this.#hideFromGit().catch(() => {});
    await this.#write(name, content, totalBytes, signal);
  }

  /** Keeps Git from committing a backup inside a project. An existing .gitignore is the user's. */
  async #hideFromGit(): Promise<void> {
    const names = await enqueue(() => listIfExists(this.#dir));
    if (!names.includes(gitIgnoreName)) {
      // A directory with other files may be the project itself, so only the names that hold data are ignored.
      const patterns = names.length === 0 ? "*\n" : `/${timelineIdGlob}/\n/${unfinishedPrefix}*/\n`;
      const bytes = new TextEncoder().encode(patterns);
      await this.#write(gitIgnoreName, [bytes], bytes.length);
    }
    this.#hasGitIgnore = true;
  }

  async #write(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    const call = <T>(run: () => Promise<T>) => this.#call(`write ${name}`, run);
    const unfinished = await call(() => this.#openUnfinishedDir());
    const part = join(unfinished.path, `${randomU64().toString(16).padStart(16, "0")}.part`);
    const publish = async (path: string) => {
      const isNew = await linkOrRename(part, path);
      if (isNew) await nodeDisk.syncDir(dirname(path));
      return isNew;
    };

    try {
      const file = await call(() => NewFile.create(part, totalBytes));
      try {
        await call(async () => shareWithGroup(file.handle, await sharingGroupOf(this.#dir), 0o660));
        for await (const chunk of checkedContent(content, totalBytes, signal))
          await call(() => file.add(chunk));
        await call(() => file.finish());
      } finally {
        await call(() => file.close());
      }

      const isPublished = await call(() => this.#at(name, publish, true));
      if (!isPublished) throw new NameTakenError(this.location, name);
    } finally {
      // Already gone after a rename. After a failure, `removeUnfinished` deletes it later.
      await enqueue(() => unlink(part).finally(unfinished.close)).catch(() => {});
    }
  }

  /**
   * Opens the directory for incomplete files: the common one, or a per-user one if that is not writable or is
   * a link.
   */
  async #openUnfinishedDir(): Promise<OpenDir> {
    await requireDisks([this.#dir]);
    await makeSharedDir(this.#dir);
    let common: OpenDir | undefined;
    try {
      common = await this.#openDir(unfinishedPrefix, true);
      await access(common.path, constants.W_OK);
      return common;
    } catch (error) {
      const isDenied = codeOf(error) === "EACCES" || codeOf(error) === "ELOOP";
      if (!isDenied) {
        // A failure of `access` alone proves nothing. The write then reports any real fault.
        if (common === undefined) throw error;
        return common;
      }

      await common?.close();
      return this.#openDir(`${unfinishedPrefix}-${process.getuid?.()}`, true);
    }
  }

  async remove(name: string): Promise<void> {
    await this.#call(`remove ${name}`, async () => {
      await unlessMissing(this.#at(name, unlink));
      // Succeeds only after the last file of a timeline.
      if (name.includes("/")) await this.#at(dirname(name), rmdir).catch(() => {});
    });
  }

  async has(name: string): Promise<boolean> {
    const find = () => unlessMissing(this.#at(name, (path) => lstat(path)));
    return (await this.#call(`look up ${name}`, find)) !== undefined;
  }

  async removeUnfinished(olderThanMs: number): Promise<void> {
    // Errors are ignored, because another member may complete its file at any time.
    const attempt = <T>(name: string, use: (path: string) => Promise<T>) =>
      enqueue(() => this.#at(name, use)).catch(() => undefined);
    const namesIn = async (dir: string) => (await attempt(`${dir}/`, (path) => readdir(path))) ?? [];
    const removeIfIdle = async (path: string) => {
      const nowMs = Date.now();
      const { mtimeMs } = await lstat(path);
      if (nowMs - mtimeMs > Math.min(olderThanMs, idleMs)) await unlink(path);
    };

    const topLevel = await namesIn("");
    for (const dir of topLevel.filter((name) => name.startsWith(unfinishedPrefix))) {
      for (const name of await namesIn(dir)) {
        if (name.endsWith(".part")) await attempt(`${dir}/${name}`, removeIfIdle);
      }
    }
  }

  /**
   * Calls `use` with a path to `name` that leads through no link. `use` must not follow the last component.
   */
  async #at<T>(name: string, use: (path: string) => Promise<T>, createsDir = false): Promise<T> {
    const start = name.lastIndexOf("/") + 1;
    const dir = await this.#openDir(name.slice(0, start), createsDir);
    return use(join(dir.path, name.slice(start))).finally(dir.close);
  }

  async #openDir(name: string, creates = false): Promise<OpenDir> {
    let dir = unpinned(this.#dir);
    for (const part of name.split("/").filter(Boolean)) {
      const path = join(dir.path, part);
      const opening = creates ? openOrMakeDir(path, this.#dir) : openDirNoFollow(path);
      dir = await opening.finally(dir.close);
    }
    return dir;
  }

  #call<T>(action: string, run: () => Promise<T>): Promise<T> {
    return enqueue(run).catch((error) => this.#fail(action, error));
  }

  async #fail(action: string, error: Error): Promise<never> {
    const message = `${this.location}: could not ${action}: ${withoutPins(error.message)}`;
    if (codeOf(error) !== "EACCES") throw targetError(message, error);

    const advice = await enqueue(() => sharingAdviceFor(this.#dir)).catch(() => undefined);
    throw targetError(advice === undefined ? message : `${message}; ${advice}`, error);
  }
}

function targetError(message: string, cause: unknown): BackupTargetError {
  const code = codeOf(cause);
  return new BackupTargetError(message, {
    cause,
    isMissing: code === "ENOENT",
    isIoError: ioErrorCodes.includes(code),
    isMisconfigured: misconfiguredCodes.includes(code),
    isOutage: outageCodes.includes(code),
  });
}

/**
 * Writes nothing. @throws BackupTargetError if this process may not create files in `dir`, or may not create
 * `dir`.
 */
export function requireWritable(dir: string): Promise<void> {
  const check = async () => {
    const existing = await existingDir(dir);
    await access(existing, constants.W_OK | constants.X_OK);
  };

  return enqueue(check).catch((error: Error) => {
    throw targetError(`the directory is not writable: ${error.message}`, error);
  });
}

/** Resolves to undefined instead of rejecting with ENOENT. */
function unlessMissing<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw error;
    return undefined;
  });
}

/** Creates `dir` and its missing parents. Each is shared with the group if its own parent is. */
export async function makeSharedDir(dir: string): Promise<void> {
  const existing = await unlessMissing(stat(dir));
  const isRoot = dirname(dir) === dir;
  if (existing !== undefined || isRoot) return;

  await makeSharedDir(dirname(dir));
  const created = await openOrMakeDir(dir, dirname(dir));
  await created.close();
}

/** A new directory is shared like the entries of `sharedLike`. */
async function openOrMakeDir(path: string, sharedLike: string): Promise<OpenDir> {
  const existing = await unlessMissing(openDirNoFollow(path));
  if (existing !== undefined) return existing;

  const groupId = await sharingGroupOf(sharedLike);
  await nodeDisk.makeDir(path);
  const dir = await openDirNoFollow(path);
  const owned: Owned = {
    stat: () => stat(dir.path),
    chown: (uid, gid) => chown(dir.path, uid, gid),
    chmod: (mode) => chmod(dir.path, mode),
  };
  await shareWithGroup(owned, groupId, 0o2770);
  return dir;
}

/**
 * Returns false if `to` exists. Unlike a rename, a link never replaces a file. File systems without hard
 * links agree on no error code: FAT returns EPERM, and `rclone mount` ENOSYS or EIO. So every failure leads
 * to the rename, which fails too if the fault is real.
 */
export async function linkOrRename(from: string, to: string, createLink = link): Promise<boolean> {
  try {
    await createLink(from, to);
    return true;
  } catch (error) {
    if (codeOf(error) === "EEXIST") return false;
  }

  const existing = await unlessMissing(lstat(to));
  if (existing !== undefined) return false;

  await nodeDisk.rename(from, to);
  return true;
}
