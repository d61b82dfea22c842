/** Reads the rows of a store that its writer has closed, without a change to its files. */

import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import type { Backend } from "../backend.ts";
import { BackendClosedError } from "../errors.ts";
import { removeReaderFiles, withoutTraces } from "./check/reader-files.ts";
import { openReader } from "./format/connection.ts";
import { toBackendError } from "./format/failures.ts";
import { readState, toPosition } from "./format/state.ts";
import { ValueReader } from "./format/value-file.ts";
import { ReadTimer } from "./page-cache/read-timer.ts";
import { Horizon } from "./read/horizon.ts";
import { ListReader } from "./read/lists.ts";
import { PastReader } from "./read/past.ts";

export type ClosedStore = Pick<Backend, "position" | "history" | "encodedHistory" | "meta">;

/** The rows are read in order, so few pages are needed twice. */
const cacheBytes = 1024 * 1024;

/**
 * Passes the store whose database is `file` to `use`. It stays closed even if the process is killed
 * meanwhile. The caller must hold the lock on its directory.
 * @throws BackendCorruptError or BackendIoError, as the reads do; the error of `use`.
 */
export async function readClosedStore<T>(file: string, use: (store: ClosedStore) => Promise<T>): Promise<T> {
  const driver = await sqliteDriver();

  let isOpen = true;
  const read = <Result>(work: () => Result): Result => {
    if (!isOpen) throw new BackendClosedError();
    try {
      return work();
    } catch (error) {
      throw toBackendError(error, file);
    }
  };

  return withoutTraces(file, async (walBytes) => {
    const db = read(() => openReader(driver, file, cacheBytes));
    const values = new ValueReader(file);
    try {
      const state = read(() => readState(db, file));

      // The connection keeps its descriptors. Windows cannot remove an open file.
      if (walBytes === undefined && process.platform !== "win32") removeReaderFiles(file);

      const horizon = new Horizon(state);
      const past = new PastReader(db, file, horizon);
      const lists = new ListReader(db, file, horizon, past, values, new ReadTimer(undefined));
      return await use({
        position: toPosition(state),
        history: (after, limit, bytes) => read(() => lists.history(after, limit, bytes, false)),
        encodedHistory: (...query) => read(() => lists.encodedHistory(...query)),
        meta: (...query) => read(() => lists.meta(...query)),
      });
    } finally {
      isOpen = false;
      values.close();
      db.close();
    }
  });
}
