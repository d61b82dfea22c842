/** Corrupts a member's files at a random offset, like a failing disk. */
import { closeSync, openSync, readdirSync, statSync, writeSync } from "node:fs";
import { join } from "node:path";
import type { Random } from "../../framework/random.ts";

/** Overwrites up to 64 bytes of a WAL or backend file and returns a description of the change. */
export function corruptFile(dataDir: string, random: Random): string {
  const stores = join(dataDir, "member", "snap", "etclite");
  const databases = readdirSync(stores).filter((name) => name.startsWith("store"));
  const dirs = [join(dataDir, "member", "wal"), ...databases.map((name) => join(stores, name))];
  const files = dirs
    .flatMap((dir) => readdirSync(dir).map((name) => join(dir, name)))
    .filter((path) => !path.endsWith("-shm") && statSync(path).isFile() && statSync(path).size > 0);
  const path = random.pick(files);
  const at = random.below(statSync(path).size);
  const bytes = random.bytes(random.between(1, 64));
  const file = openSync(path, "r+");
  writeSync(file, bytes, 0, bytes.length, at);
  closeSync(file);
  return `${bytes.length} bytes changed in ${path} at ${at}`;
}
