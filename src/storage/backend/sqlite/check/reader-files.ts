/**
 * A read-only connection leaves a -wal and a -shm file beside a closed database. A start or a repair would
 * take them for evidence of a crash.
 */
import { rmSync } from "node:fs";
import { existsBlocking } from "../../../../runtime/files/exists.ts";
import { lengthOf } from "../format/file-length.ts";

/** Call it only if `file` had no -wal file before its readers opened it, and all of them have closed. */
export function removeReaderFiles(file: string): void {
  // On a read-only disk, the removal of a missing file would fail too.
  for (const path of [`${file}-wal`, `${file}-shm`].filter(existsBlocking)) rmSync(path, { force: true });
}

/** Passes `read` the size of the -wal file, or undefined if there is none. It must close its connections. */
export async function withoutTraces<T>(
  file: string,
  read: (walBytes: number | undefined) => Promise<T>,
): Promise<T> {
  const walBytes = lengthOf(`${file}-wal`);
  try {
    return await read(walBytes);
  } finally {
    if (walBytes === undefined) removeReaderFiles(file);
  }
}
