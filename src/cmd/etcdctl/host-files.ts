/** Creates and replaces a host's files durably. */

import { chmod, chown, open, realpath, rename, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { withPath } from "../../lib/system-error.ts";
import { nodeDisk } from "../../runtime/disk/disk.ts";
import { syncHandle } from "../../runtime/disk/drive-cache.ts";
import { existsBlocking } from "../../runtime/files/exists.ts";
import { readBytes } from "../../runtime/files/read-user-file.ts";

export interface NewFile {
  readonly name: string;
  readonly text: string;
  readonly isPublic?: boolean;
}

/** Resolves with the files that exist. @throws Error that ends with `remedy` if one has other contents. */
export async function requireSameOrMissing(
  dir: string,
  files: readonly NewFile[],
  remedy: string,
): Promise<NewFile[]> {
  const existing = files.filter(({ name }) => existsBlocking(join(dir, name)));

  const others: string[] = [];
  for (const { name, text } of existing) {
    const path = join(dir, name);
    const oldText = String(await readBytes(path));
    if (oldText !== text) others.push(path);
  }

  if (others.length > 0) {
    throw new Error(
      `refusing to overwrite ${others.join(", ")}: move aside what is no longer in use, or ${remedy}`,
    );
  }
  return existing;
}

/**
 * Durably creates all files or none. One that already has the right contents is accepted, so that a command
 * can be repeated.
 * @throws Error that ends with `remedy` if a file exists with other contents; otherwise the system error.
 */
export async function createFiles(
  dir: string,
  files: readonly NewFile[],
  remedy: string,
  ownerId?: number,
): Promise<void> {
  const existing = await requireSameOrMissing(dir, files, remedy);
  const missing = files.filter((file) => !existing.includes(file));

  const isNewDir = !existsBlocking(dir);
  await nodeDisk.makeDir(dir);
  if (isNewDir) await chmod(dir, 0o755);

  const created: string[] = [];
  try {
    for (const { name, text, isPublic } of missing) {
      const file = await open(join(dir, name), "wx", isPublic ? 0o644 : 0o600);
      created.push(join(dir, name));
      try {
        if (ownerId !== undefined) await file.chown(ownerId, 0);
        await file.writeFile(text);
        await syncHandle(file);
      } catch (error) {
        throw withPath(error, join(dir, name));
      } finally {
        await file.close();
      }
    }
    await nodeDisk.syncDir(dir);
  } catch (error) {
    for (const path of created) await rm(path, { force: true });
    throw error;
  }
}

/**
 * Atomically and durably replaces the file at `path`, or the one that it links to. The owner and the mode
 * stay.
 */
export async function replaceOwnedFile(path: string, text: string): Promise<void> {
  const file = await realpath(path);
  const { uid, gid, mode } = await stat(file);
  const temporary = `${file}.new`;

  await rm(temporary, { force: true });
  await createFiles(dirname(file), [{ name: basename(temporary), text }], "try again");
  await chown(temporary, uid, process.getuid?.() === 0 ? gid : -1);
  await chmod(temporary, mode);

  await rename(temporary, file);
  await nodeDisk.syncDir(dirname(file));
}
