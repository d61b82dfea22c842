/** Runs the SQLite backend with its writer in the same thread, for tests that open thousands of stores. */
import { join } from "node:path";
import type { SqliteDriver } from "../../../runtime/sqlite/sqlite.ts";
import { sqliteDriver } from "../../../runtime/sqlite/sqlite-driver.ts";
import type { SealedMemtable } from "../backend.ts";
import { openReader } from "../sqlite/format/connection.ts";
import { toBackendError } from "../sqlite/format/failures.ts";
import { encodeMemtable } from "../sqlite/format/memtable-buffer.ts";
import { fileName } from "../sqlite/format/schema.ts";
import { handleRequest, statusOf } from "../sqlite/handle-request.ts";
import type { Request, WriterStatus } from "../sqlite/protocol.ts";
import { SqliteBackend, type SqliteBackendOptions } from "../sqlite/sqlite-backend.ts";
import type { SuccessReply, WriterClient } from "../sqlite/worker-client.ts";
import type { WriterOptions } from "../sqlite/write/options.ts";
import { SqliteWriter } from "../sqlite/write/writer.ts";

class LocalClient implements WriterClient {
  readonly #writer: SqliteWriter;
  status: WriterStatus;

  constructor(writer: SqliteWriter) {
    this.#writer = writer;
    this.status = statusOf(writer);
  }

  write(memtable: SealedMemtable): Promise<SuccessReply> {
    return this.request({ kind: "write", buffer: encodeMemtable(memtable) });
  }

  async request(request: Request): Promise<SuccessReply> {
    const reply = handleRequest(this.#writer, request);
    this.status = reply.status;
    return reply;
  }

  async close(): Promise<void> {
    await this.request({ kind: "close" });
  }
}

/** `wrap` can intercept the SQLite driver to inject faults. */
export async function openLocally(
  dir: string,
  options: Partial<WriterOptions> = {},
  wrap: (driver: SqliteDriver) => SqliteDriver = (driver) => driver,
  readerOptions: Pick<SqliteBackendOptions, "clock" | "diskReads"> = {},
): Promise<SqliteBackend> {
  const file = join(dir, fileName);
  const driver = wrap(await sqliteDriver());
  const defaults = {
    pageSize: 4096,
    cacheBytes: 1e6,
    walBytesMax: 1e6,
    sync: false,
    pagesMax: 0,
    isBulkLoad: false,
  };
  const writer = new SqliteWriter(driver, file, { ...defaults, ...options });
  try {
    return new SqliteBackend(file, openReader(driver, file, 1e6), new LocalClient(writer), {
      ...readerOptions,
      isBulkLoad: options.isBulkLoad ?? false,
    });
  } catch (error) {
    writer.close();
    throw toBackendError(error, file);
  }
}
