/** Backups in a folder: of this machine, or of another one that is mounted. */
import { link, readdir, rmdir, stat } from "node:fs/promises";
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import { nodeDisk } from "../runtime/disk.ts";
import { exists } from "../runtime/exists.ts";
import { NewFile } from "../runtime/new-file.ts";
import { randomU64 } from "../runtime/random.ts";
import { parseName } from "./names.ts";
import {
  type BackupContent,
  type BackupTarget,
  BackupTargetError,
  checkedContent,
  type ListedFile,
  NameTakenError,
} from "./target.ts";

/** Files that are not whole yet are in here, where `list` does not look. */
const unfinishedDir = ".unfinished";
const readBytes = 1024 * 1024;
/** Who writes a file does so all the time: one that was not written to for longer belongs to a process that was killed. */
const idleMs = 10 * 60 * 1000;
/** What a file system says that knows no second name for a file: FAT, some network folders. */
const noLinkCodes: readonly unknown[] = ["EPERM", "ENOTSUP", "EOPNOTSUPP", "ENOSYS", "EINVAL", "EMLINK"];

const codeOf = (error: unknown): unknown => (error as { code?: unknown }).code;

export class FolderTarget implements BackupTarget {
  readonly place: string;
  readonly #dir: string;
  #lastCall: Promise<unknown> = Promise.resolve();

  /** The folder is made with the first file. */
  constructor(dir: string) {
    this.place = dir;
    this.#dir = resolve(dir);
  }

  async list(prefix = ""): Promise<readonly ListedFile[]> {
    const files: ListedFile[] = [];
    // A slash in the prefix says which folder it is in; the others need not be read.
    const from = join(this.#dir, ...prefix.split("/").slice(0, -1));
    for (const path of await this.#walk(from)) {
      const name = relative(this.#dir, path).split(sep).join("/");
      if (!name.startsWith(prefix)) continue;
      const bytes = await this.#tryTo(`read the size of ${name}`, () => sizeOf(path));
      if (bytes !== undefined) files.push({ name, bytes });
    }
    return files.sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  async *scan(prefix: string): AsyncGenerator<readonly ListedFile[], void, undefined> {
    const files = await this.list(prefix);
    for (let at = 0; at < files.length; at += 1000) yield files.slice(at, at + 1000);
  }

  async directories(): Promise<readonly string[]> {
    return [
      ...new Set((await this.list()).flatMap(({ name }) => name.split("/").slice(0, -1)[0] ?? [])),
    ].sort();
  }

  /** All files below a folder. */
  async #walk(dir: string): Promise<string[]> {
    const found: string[] = [];
    const entries = await this.#tryTo(`list ${dir}`, async () => {
      try {
        return await readdir(dir, { withFileTypes: true });
      } catch (error) {
        if (codeOf(error) === "ENOENT" || (codeOf(error) === "EACCES" && this.#isForeign(dir))) return [];
        throw error;
      }
    });
    for (const entry of entries) {
      const path = join(dir, entry.name);
      if (entry.isFile()) found.push(path);
      else if (entry.isDirectory() && path !== this.#unfinished) found.push(...(await this.#walk(path)));
    }
    return found;
  }

  /** A file system of its own has a folder `lost+found`, which nobody may read. */
  #isForeign(dir: string): boolean {
    return dirname(dir) === this.#dir && parseName(`${basename(dir)}/branch.json`) === undefined;
  }

  async *read(name: string): AsyncGenerator<Uint8Array, void, undefined> {
    const file = await this.#tryTo(`read ${name}`, () => nodeDisk.open(this.#path(name), "read"));
    try {
      for (let at = 0; ; ) {
        const piece = new Uint8Array(readBytes);
        const count = await this.#tryTo(`read ${name}`, () => file.read(piece, at));
        if (count === 0) return;
        yield piece.subarray(0, count);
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
    const path = this.#path(name);
    const unfinished = join(this.#unfinished, `${randomU64().toString(16).padStart(16, "0")}.part`);
    const action = `write ${name}`;
    await this.#tryTo(action, () => nodeDisk.makeDir(this.#unfinished));
    const file = await this.#tryTo(action, () => NewFile.create(unfinished, totalBytes));
    try {
      try {
        for await (const piece of checkedContent(content, totalBytes, signal)) {
          await this.#tryTo(action, () => file.add(piece));
        }
        await this.#tryTo(action, () => file.finish());
      } finally {
        await this.#alone(() => file.close());
      }
      await this.#tryTo(action, () => nodeDisk.makeDir(dirname(path)));
      if (!(await this.#tryTo(action, () => giveName(unfinished, path)))) {
        throw new NameTakenError(this.place, name);
      }
      await this.#tryTo(action, () => nodeDisk.syncDir(dirname(path)));
    } finally {
      // Gone already where the file was moved. What cannot be removed now, `removeUnfinished` takes later.
      await this.#alone(() => nodeDisk.remove(unfinished)).catch(() => {});
    }
  }

  async remove(name: string): Promise<void> {
    const path = this.#path(name);
    await this.#tryTo(`remove ${name}`, async () => {
      try {
        await nodeDisk.remove(path);
      } catch (error) {
        if (codeOf(error) !== "ENOENT") throw error;
      }
    });
    // Only the last file of a branch takes its folder along: others refuse.
    if (dirname(path) !== this.#dir) await this.#alone(() => rmdir(dirname(path))).catch(() => {});
  }

  async has(name: string): Promise<boolean> {
    return (await this.#tryTo(`look for ${name}`, () => sizeOf(this.#path(name)))) !== undefined;
  }

  async removeUnfinished(olderThanMs: number): Promise<void> {
    const names = await this.#alone(() => nodeDisk.list(this.#unfinished)).catch(() => []);
    for (const name of names) {
      const path = join(this.#unfinished, name);
      // Another member's may be finished at any moment.
      const age = await this.#alone(() => stat(path)).then(
        ({ mtimeMs }) => Date.now() - mtimeMs,
        () => 0,
      );
      if (age > Math.min(olderThanMs, idleMs)) await this.#alone(() => nodeDisk.remove(path)).catch(() => {});
    }
  }

  get #unfinished(): string {
    return join(this.#dir, unfinishedDir);
  }

  #path(name: string): string {
    return join(this.#dir, ...name.split("/"));
  }

  /**
   * One call at a time: where a network folder hangs, each call keeps one of the few threads that the process has for files, and the
   * server's log needs them too.
   */
  #alone<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#lastCall.then(run);
    this.#lastCall = result.catch(() => {});
    return result;
  }

  async #tryTo<T>(action: string, run: () => Promise<T>): Promise<T> {
    try {
      return await this.#alone(run);
    } catch (error) {
      const reason = (error as Error).message;
      const isMissing = codeOf(error) === "ENOENT";
      throw new BackupTargetError(`${this.place}: could not ${action}: ${reason}`, {
        cause: error,
        isMissing,
      });
    }
  }
}

/** Undefined if the file has been removed meanwhile. */
async function sizeOf(path: string): Promise<number | undefined> {
  try {
    return (await stat(path)).size;
  } catch (error) {
    if (codeOf(error) === "ENOENT") return undefined;
    throw error;
  }
}

/** False if there is one of the name `to`. A link, unlike a rename, never replaces it. */
async function giveName(from: string, to: string): Promise<boolean> {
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
