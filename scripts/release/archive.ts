/** Writes reproducible archives, with fixed order, timestamps, owners and modes. */
import { chmodSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Zippable, zipSync } from "fflate";
import { create } from "tar";

/** Returns all paths under `dir`, sorted so that a directory precedes its contents. */
function pathsIn(dir: string): string[] {
  return readdirSync(dir, { recursive: true, encoding: "utf8" }).sort();
}

/** The mode with which a file is released. It does not depend on the umask of the build or of the clone. */
const modeOf = (path: string): number => (statSync(path).mode & 0o111 ? 0o755 : 0o644);

/** Makes `dir` and its contents readable by all users, because the server does not run as their owner. */
export function normalizeModes(dir: string): void {
  for (const name of ["", ...pathsIn(dir)]) chmodSync(join(dir, name), modeOf(join(dir, name)));
}

/** Writes `parent`/`dir` to a gzipped tar file, preserving symbolic links. */
export async function writeTarGz(file: string, parent: string, dir: string, date: Date): Promise<void> {
  normalizeModes(join(parent, dir));
  const names = pathsIn(join(parent, dir));
  await create({ file, cwd: parent, gzip: { level: 9 }, portable: true, mtime: date, noDirRecurse: true }, [
    dir,
    ...names.map((name) => `${dir}/${name}`),
  ]);
}

/** Writes `parent`/`dir` to a zip file, including Unix file modes. */
export function writeZip(file: string, parent: string, dir: string, date: Date): void {
  const files: Zippable = {};
  for (const name of pathsIn(join(parent, dir))) {
    const path = join(parent, dir, name);
    if (statSync(path).isDirectory()) continue;
    const mode = 0o100000 | modeOf(path);
    // Zip stores local time with 2 s resolution. Shift it so that the stored time is UTC on every host.
    const local = new Date(date.getTime() + date.getTimezoneOffset() * 60_000);
    files[`${dir}/${name}`] = [readFileSync(path), { level: 9, mtime: local, os: 3, attrs: mode << 16 }];
  }
  writeFileSync(file, zipSync(files));
}
