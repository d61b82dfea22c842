/**
 * Reads the files that people write or supply, within their limits. Such a file may be a pipe or a device,
 * which has no size. Every function fails with an `UnusableFileError` or a `node:fs` error that names the
 * file.
 */
import { type FileHandle, open } from "node:fs/promises";
import { withPath } from "../../lib/system-error.ts";
import { checkFileSize, decodeText, fileBytesMax } from "../../lib/user-files.ts";
import { readInput } from "../process/stdio.ts";

const chunkBytes = 64 * 1024;

interface FileSize {
  /** Of a pipe, what has been read so far. */
  readonly bytes: number;
  /** The first bytes. */
  readonly head: Uint8Array;
  /** The chunks of a pipe are joined at its end, so it is in memory twice. */
  readonly isPipe: boolean;
}

/** Throws to reject a file before it is read. A pipe is checked after each chunk. */
export type SizeCheck = (size: FileSize) => void;

/** By default, for certificates and keys. */
export const readBytes = (path: string, bytesMax: number = fileBytesMax.pem): Promise<Buffer> =>
  readChecked(path, ({ bytes }) => checkFileSize(path, bytes, bytesMax));

export async function readChecked(path: string, check: SizeCheck): Promise<Buffer> {
  const file = await open(path);
  try {
    const stats = await file.stat();
    if (!stats.isFile()) return await readChunks(() => readChunk(file, null), check);

    // A read at a position leaves the file's offset at the start.
    check({ bytes: stats.size, head: await readChunk(file, 0), isPipe: false });
    return await file.readFile();
  } catch (error) {
    throw "syscall" in (error as Error) ? withPath(error, path) : error;
  } finally {
    await file.close();
  }
}

async function readChunk(file: FileHandle, position: number | null): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.alloc(chunkBytes), 0, chunkBytes, position);
  return buffer.subarray(0, bytesRead);
}

export const readStandardInput = (check?: SizeCheck): Promise<Buffer> =>
  readChunks(() => readInput(chunkBytes), check);

async function readChunks(read: () => Promise<Buffer>, check?: SizeCheck): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let total = 0;
  for (;;) {
    const chunk = await read();
    if (chunk.length === 0) return Buffer.concat(chunks);

    // A short chunk would keep its entire buffer.
    chunks.push(chunk.length < chunkBytes ? Buffer.from(chunk) : chunk);
    total += chunk.length;
    check?.({ bytes: total, head: chunks[0]!, isPipe: true });
  }
}

export async function readText(path: string, bytesMax: number = fileBytesMax.settings): Promise<string> {
  return decodeText(await readBytes(path, bytesMax), path);
}

/** The comments between PEM blocks may have any encoding. */
export async function readPem(path: string): Promise<string> {
  return (await readBytes(path)).toString();
}
