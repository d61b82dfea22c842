/** A log with its older files: those that were full (see rotating-file.ts), and those that logrotate has renamed. */
import { readdir, stat } from "node:fs/promises";
import { basename, dirname, extname, join } from "node:path";

/** What a gzipped file's name ends with. */
export const gzipped = ".gz";

/** `.1`, `-20261224`, `-2026-12-24T12-00-00.000`: behind the log's whole name, or before its extension. */
const renaming = /^(?:\.\d+|-\d{4}-?\d\d-?\d\d[-.T\d]*)$/;

/** The log's files in the order in which they were last written, `path` at the end. Rejects with the system's error. */
export async function withOlder(path: string): Promise<string[]> {
  const dir = dirname(path);
  const name = basename(path);
  const extension = extname(path);
  const stem = basename(path, extension);
  const isOlder = (plain: string): boolean =>
    (plain.startsWith(name) && renaming.test(plain.slice(name.length))) ||
    (plain.startsWith(stem) &&
      plain.endsWith(extension) &&
      renaming.test(plain.slice(stem.length, plain.length - extension.length)));
  const names = await readdir(dir);
  const found = names.sort().filter((other) => {
    const plain = basename(other, gzipped);
    // A file that is just being compressed has both names.
    return isOlder(plain) && (other === plain || !names.includes(plain));
  });
  const older = await Promise.all(
    found.map(async (other) => {
      const file = join(dir, other);
      return { file, writtenMs: (await stat(file)).mtimeMs };
    }),
  );
  const files = older.sort((a, b) => a.writtenMs - b.writtenMs).map(({ file }) => file);
  // Once it is renamed, a log has no file with its own name until the next line.
  return files.length > 0 && !names.includes(name) ? files : [...files, path];
}
