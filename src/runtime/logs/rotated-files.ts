/** Finds the rotated files of a log, whether rotating-file.ts or logrotate renamed them. */
import { readdir, stat } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";

export const gzipped = ".gz";

/**
 * A rotation suffix (`.1`, `-20261224`, `-2026-12-24T12-00-00.000`), after the full file name or before its
 * extension.
 */
const rotationSuffix = /^(?:\.\d+|-\d{4}-?\d\d-?\d\d[-.T\d]*)$/;

/**
 * Returns the log's files from oldest to latest modification, with `path` last. Rejects with the system
 * error.
 */
export async function listLogFiles(path: string): Promise<string[]> {
  const dir = dirname(path);
  const name = basename(path);
  const extension = extname(path);
  const stem = basename(path, extension);
  const isOlder = (plain: string): boolean =>
    (plain.startsWith(name) && rotationSuffix.test(plain.slice(name.length))) ||
    (plain.startsWith(stem) &&
      plain.endsWith(extension) &&
      rotationSuffix.test(plain.slice(stem.length, plain.length - extension.length)));
  const names = await readdir(dir);
  const found = names.sort().filter((other) => {
    const plain = basename(other, gzipped);
    // A file that is being compressed exists under both names.
    return isOlder(plain) && (other === plain || !names.includes(plain));
  });
  const older: { file: string; writtenMs: number }[] = [];
  for (const other of found) {
    const file = join(dir, other);
    older.push({ file, writtenMs: (await stat(file)).mtimeMs });
  }
  const files = older.sort((a, b) => a.writtenMs - b.writtenMs).map(({ file }) => file);
  // After a rename, `path` does not exist until the next line is written.
  return files.length > 0 && !names.includes(name) ? files : [...files, path];
}
