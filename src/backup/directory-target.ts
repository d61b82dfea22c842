/** A backup target in a directory, local or on a network file system. */
import { statSync } from "node:fs";
import { access, chmod, chown, constants, link, readdir, rmdir, stat, unlink } from "node:fs/promises";
import { dirname, join, resolve } from "node:path";
import { nodeDisk } from "../lib/runtime/disk.ts";
import { exists } from "../lib/runtime/exists.ts";
import { NewFile } from "../lib/runtime/new-file.ts";
import { randomU64 } from "../lib/runtime/random.ts";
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
const readBytes = 1024 * 1024;
/** An incomplete file that has not been written to for this long belongs to a process that was killed. */
const idleMs = 10 * 60 * 1000;
/** Returned by file systems without hard links: FAT and some network file systems. */
const noLinkCodes: readonly unknown[] = ["EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EINVAL", "EMLINK"];

const codeOf = (error: unknown): unknown => (error as { code?: unknown }).code;

/**
 * Runs one call at a time. On a hung network file system each call occupies one of the few threads that the process has for files,
 * and the WAL needs them too.
 */
class CallQueue {
  #last: Promise<unknown> = Promise.resolve();

  run<T>(call: () => Promise<T>): Promise<T> {
    const result = this.#last.then(call);
    this.#last = result.catch(() => {});
    return result;
  }
}

export class DirectoryTarget implements BackupTarget {
  readonly location: string;
  readonly #dir: string;
  readonly #uploads = new CallQueue();
  /** The queue for listings, reads and deletions. It is separate so that no upload waits for them. */
  readonly #others = new CallQueue();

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
    const dir = this.#path(parent);
    const after = options.startAfter?.startsWith(parent) ? options.startAfter.slice(parent.length) : "";
    const pages = sortedNames(dir, prefix.slice(parent.length), after);
    const action = `list ${dir}`;
    try {
      for (let isFirst = true; ; isFirst = false) {
        // A directory that disappears in the middle of a listing is an error.
        const nextPage = () => (isFirst ? unlessMissing(pages.next()) : pages.next());
        const names = (await this.#call(this.#others, action, nextPage))?.value;
        if (!names) return;
        const files = names.map((name) => ({ name: parent + name, bytes: 0 }));
        yield options.skipSizes
          ? files
          : await this.#call(this.#others, action, () => this.#withSizes(files, options));
      }
    } finally {
      await pages.return();
    }
  }

  /** Drops subdirectories, and files that were deleted after they were listed. */
  async #withSizes(files: readonly ListedFile[], { mayBlock }: ListOptions): Promise<ListedFile[]> {
    const found: ListedFile[] = [];
    for (const { name } of files) {
      const path = `${this.#dir}/${name}`;
      const stats = mayBlock ? statSync(path, { throwIfNoEntry: false }) : await unlessMissing(stat(path));
      if (stats?.isFile()) found.push({ name, bytes: stats.size });
    }
    return found;
  }

  async directories(): Promise<readonly string[]> {
    const read = () => unlessMissing(readdir(this.#dir, { withFileTypes: true }));
    const entries = (await this.#call(this.#others, `list ${this.#dir}`, read)) ?? [];
    // Symbolic links count, and so do entries whose type the file system does not report.
    const isListed = (name: string) => !name.startsWith(unfinishedPrefix) && name !== "lost+found";
    return entries.flatMap((entry) => (!entry.isFile() && isListed(entry.name) ? entry.name : [])).sort();
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const call = <T>(run: () => Promise<T>) => this.#call(this.#others, `read ${name}`, run);
    const file = await call(() => nodeDisk.open(this.#path(name), "read"));
    try {
      // Most files are small, so the buffer starts small.
      for (let at = 0; ; ) {
        const chunk = new Uint8Array(Math.min(Math.max(4 * at, 4096), readBytes));
        const count = await call(() => file.read(chunk, at));
        if (count === 0) return;
        yield chunk.subarray(0, count);
        at += count;
      }
    } finally {
      await file.close();
    }
  }

  async create(
    name: string,
    content: BackupContent,
    totalBytes: number,
    signal?: AbortSignal,
  ): Promise<void> {
    const call = <T>(run: () => Promise<T>) => this.#call(this.#uploads, `write ${name}`, run);
    const path = this.#path(name);
    const partName = `${randomU64().toString(16).padStart(16, "0")}.part`;
    const unfinished = join(await call(() => this.#unfinishedDir()), partName);
    const file = await call(() => NewFile.create(unfinished, totalBytes));
    try {
      try {
        await call(() => shareWithGroup(unfinished, this.#dir, 0o660));
        for await (const chunk of checkedContent(content, totalBytes, signal))
          await call(() => file.add(chunk));
        await call(() => file.finish());
      } finally {
        await this.#uploads.run(() => file.close());
      }
      await call(() => makeSharedDir(dirname(path)));
      if (!(await call(() => linkOrRename(unfinished, path)))) throw new NameTakenError(this.location, name);
      await call(() => nodeDisk.syncDir(dirname(path)));
    } finally {
      // Already gone after a rename. After a failure, `removeUnfinished` deletes it later.
      await this.#uploads.run(() => unlink(unfinished)).catch(() => {});
    }
  }

  /**
   * Returns the directory for incomplete files: the common one, or a per-user one if the common one is not
   * writable.
   */
  async #unfinishedDir(): Promise<string> {
    const common = join(this.#dir, unfinishedPrefix);
    await makeSharedDir(common);
    const isDenied = await access(common, constants.W_OK).then(
      () => false,
      (error: unknown) => codeOf(error) === "EACCES",
    );
    if (!isDenied) return common;
    const own = `${common}-${process.getuid?.()}`;
    await makeSharedDir(own);
    return own;
  }

  async remove(name: string): Promise<void> {
    const path = this.#path(name);
    await this.#call(this.#others, `remove ${name}`, async () => {
      await unlessMissing(unlink(path));
      // Succeeds only after the last file of a timeline.
      if (dirname(path) !== this.#dir) await rmdir(dirname(path)).catch(() => {});
    });
  }

  async has(name: string): Promise<boolean> {
    const find = () => unlessMissing(stat(this.#path(name)));
    return (await this.#call(this.#uploads, `look up ${name}`, find)) !== undefined;
  }

  async removeUnfinished(olderThanMs: number): Promise<void> {
    const namesIn = (dir: string) => this.#others.run(() => readdir(dir)).catch(() => []);
    for (const dir of (await namesIn(this.#dir)).filter((name) => name.startsWith(unfinishedPrefix))) {
      for (const name of await namesIn(join(this.#dir, dir))) {
        const path = join(this.#dir, dir, name);
        const removeIfIdle = async () => {
          if (Date.now() - (await stat(path)).mtimeMs > Math.min(olderThanMs, idleMs)) await unlink(path);
        };
        // Another member may complete its file at any time.
        await this.#others.run(removeIfIdle).catch(() => {});
      }
    }
  }

  #path(name: string): string {
    return join(this.#dir, ...name.split("/"));
  }

  async #call<T>(queue: CallQueue, action: string, run: () => Promise<T>): Promise<T> {
    try {
      return await queue.run(run);
    } catch (error) {
      const message = `${this.location}: could not ${action}: ${(error as Error).message}`;
      throw new BackupTargetError(message, { cause: error, isMissing: codeOf(error) === "ENOENT" });
    }
  }
}

/** Resolves to undefined instead of rejecting with ENOENT. */
function unlessMissing<T>(call: Promise<T>): Promise<T | undefined> {
  return call.catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw error;
    return undefined;
  });
}

/** Creates `dir` and its missing parents. Each is shared with the group if its own parent is. */
async function makeSharedDir(dir: string): Promise<void> {
  if ((await unlessMissing(stat(dir))) !== undefined || dirname(dir) === dir) return;
  await makeSharedDir(dirname(dir));
  await nodeDisk.makeDir(dir);
  await shareWithGroup(dir, dirname(dir), 0o2770);
}

/**
 * Backups are private to their user unless the operator made `parent` group-writable. Then `path` gets that group and `mode`, whatever
 * the umask is, so that members with other user IDs can continue and expire the backup. A directory like /tmp does not count.
 */
async function shareWithGroup(path: string, parent: string, mode: number): Promise<void> {
  const { mode: parentMode, gid } = await stat(parent);
  const isPublicTemporary = (parentMode & 0o1002) === 0o1002;
  if (process.platform === "win32" || (parentMode & 0o020) === 0 || isPublicTemporary) return;
  try {
    const own = await stat(path);
    if (own.gid !== gid) await chown(path, own.uid, gid);
    // systemd's RestrictSUIDSGID forbids the setgid bit, which is only a convenience here.
    await chmod(path, mode).catch(() => chmod(path, mode & 0o777));
  } catch {
    // This user is not in that group, or the mount fixes owners and modes. The path stays as it was created.
  }
}

/** Returns false if `to` exists. Unlike a rename, a link never replaces a file. */
async function linkOrRename(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if (codeOf(error) === "EEXIST") return false;
    if (!noLinkCodes.includes(codeOf(error))) throw error;
  }
  if (await exists(to)) return false;
  await nodeDisk.rename(from, to);
  return true;
}
