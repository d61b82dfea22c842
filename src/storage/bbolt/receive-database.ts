/**
 * Reads a database that arrives as a stream, if possible without storing the file. See DESIGN.md,
 * "Streaming".
 */
import { concatBytes } from "../../lib/bytes.ts";
import type { Clock } from "../../lib/clock.ts";
import { DatabaseFile, type FileTail } from "./database-file.ts";
import { type Meta, pageBytes, pageHeaderBytes, readMeta } from "./format.ts";
import { freelistPage } from "./plan-database.ts";
import { latestTxid } from "./write-database.ts";

/** Limit of the pages before the last bucket, which are kept in memory. Enough for a million leases. */
const headBytesMax = 64 * 1024 * 1024;
/** Bytes that are read between two event-loop iterations. */
const sliceBytes = 64 * 1024;

/** A temporary file that receives a database. */
export interface TemporaryDatabase {
  write(bytes: Uint8Array): Promise<void>;
  /** Call after the last write. */
  commit(): Promise<void>;
  openDatabase(): Promise<DatabaseFile>;
  remove(): Promise<void>;
}

export interface ReceiveOptions {
  readonly clock: Pick<Clock, "nextIteration">;
  /**
   * Called if the database must be stored before it can be read, with its size in bytes, or 0 if that is
   * unknown.
   */
  readonly createFile: (fileBytes: number) => Promise<TemporaryDatabase>;
}

/**
 * Reads `chunks` until the database can be opened, and passes it to `use`. `open` may be called once. If
 * `chunks` detects corruption at its end, the error comes from this function or from `DatabaseFile.finish`.
 * @throws BboltCorruptError; the errors of `chunks`, the file and `use`.
 */
export async function receiveDatabase(
  chunks: AsyncIterable<Uint8Array>,
  { clock, createFile }: ReceiveOptions,
  use: (open: () => Promise<DatabaseFile>) => Promise<void>,
): Promise<void> {
  const source = chunks[Symbol.asyncIterator]();
  const stream = new ChunkReader(source, clock);
  let file: TemporaryDatabase | undefined;
  try {
    const start = await stream.take(2 * pageBytes);
    const [meta, older] = [metaIn(start, 0), metaIn(start, 1)];
    // bbolt raises the transaction ID with its first change.
    const isUnchanged = meta?.txid === latestTxid && older?.txid === latestTxid - 1n;
    if (isUnchanged && hasTail(meta)) {
      const head = concatBytes([start, await stream.take((meta.rootPage - 1) * pageBytes)]);
      return await use(async () => DatabaseFile.streamed(meta, head, stream));
    }
    const saved = await createFile(meta ? meta.pageCount * meta.pageBytes : 0);
    file = saved;
    for (let chunk: Uint8Array | undefined = start; chunk !== undefined; chunk = await stream.next())
      await saved.write(chunk);
    await saved.commit();
    await use(() => saved.openDatabase());
  } finally {
    await file?.remove();
    await source.return?.();
  }
}

function metaIn(bytes: Uint8Array, page: number): Meta | undefined {
  if (bytes.length < (page + 1) * pageBytes) return undefined;
  const meta = readMeta(new DataView(bytes.buffer, bytes.byteOffset), page * pageBytes + pageHeaderBytes);
  return "error" in meta ? undefined : meta;
}

/** Whether `writeDatabase` has put a bucket after the root page. */
const hasTail = (meta: Meta): boolean =>
  meta.pageBytes === pageBytes &&
  meta.freelistPage === freelistPage &&
  meta.rootPage > freelistPage &&
  meta.rootPage < Math.min(meta.pageCount - 1, headBytesMax / pageBytes);

class ChunkReader implements FileTail {
  readonly #source: AsyncIterator<Uint8Array>;
  readonly #clock: ReceiveOptions["clock"];
  #rest: Uint8Array | undefined;
  #unyieldedBytes = 0;

  constructor(source: AsyncIterator<Uint8Array>, clock: ReceiveOptions["clock"]) {
    this.#source = source;
    this.#clock = clock;
  }

  async next(): Promise<Uint8Array | undefined> {
    const rest = this.#rest;
    this.#rest = undefined;
    return rest ?? (await this.#source.next()).value;
  }

  async take(bytes: number): Promise<Uint8Array> {
    if (this.#unyieldedBytes >= sliceBytes) {
      this.#unyieldedBytes = 0;
      await new Promise<void>((resolve) => this.#clock.nextIteration(resolve));
    }
    this.#unyieldedBytes += bytes;
    const parts: Uint8Array[] = [];
    for (let left = bytes; left > 0; left -= parts.at(-1)!.length) {
      const chunk = await this.next();
      if (chunk === undefined) break;
      parts.push(chunk.subarray(0, left));
      if (chunk.length > left) this.#rest = chunk.subarray(left);
    }
    return parts.length === 1 ? parts[0]! : concatBytes(parts);
  }
}
