/** The format of the database stands for that of the whole data directory, including the small files, which have no version. */
import { open } from "node:fs/promises";
import { join } from "node:path";
import { EarlierFormatError } from "../../lib/earlier-format-error.ts";
import { confirmRead } from "../../lib/runtime/confirm-read.ts";
import { applicationId, fileName, isEarlierFormat } from "../../storage/backend/sqlite/schema.ts";
import type { Inventory } from "./inventory.ts";

/** In SQLite's file header. */
const userVersionOffset = 60;
const applicationIdOffset = 68;
const headerBytes = 100;

/**
 * Reads only the headers, because SQLite would write to the files. The caller must hold the lock of `member`, and must not have
 * opened the database: closing a descriptor releases SQLite's locks.
 * @throws EarlierFormatError
 */
export async function checkFormat({ dataDir, databases }: Inventory): Promise<void> {
  for (const { dir } of databases) {
    const read = () => hasEarlierHeader(join(dir, fileName));
    const isEarlier = await confirmRead(read, { findingOf: (found) => (found ? "earlier" : undefined) });
    if (isEarlier) throw new EarlierFormatError(`data directory ${dataDir}`, "into an empty data directory");
  }
}

async function hasEarlierHeader(file: string): Promise<boolean> {
  const header = Buffer.alloc(headerBytes);
  try {
    const handle = await open(file, "r");
    await handle.read(header, 0, headerBytes, 0).finally(() => handle.close());
  } catch {
    // Opening the database reports a missing or unreadable file.
    return false;
  }

  const isEtclite = header.readUInt32BE(applicationIdOffset) === applicationId;
  return isEtclite && isEarlierFormat(header.readUInt32BE(userVersionOffset));
}
