/** Backup keys for tests. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type BackupKeys, readKeys } from "../keys.ts";

/** Reads the concatenation of `texts` as a key file. */
export async function keysFrom(...texts: readonly string[]): Promise<BackupKeys> {
  const dir = await mkdtemp(join(tmpdir(), "etclite-keys-"));
  try {
    await writeFile(join(dir, "backup.key"), texts.join(""));
    return await readKeys(join(dir, "backup.key"));
  } finally {
    await rm(dir, { recursive: true });
  }
}
