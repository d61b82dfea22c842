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

/** By default, for certificates and keys. */
export async function readBytes(path: string, bytesMax: number = fileBytesMax.pem): Promise<Buffer> {
  const file = await open(path);
  try {
    const stats = await file.stat();
    checkFileSize(path, stats.size, bytesMax);
    return await (stats.isFile() ? file.readFile() : readStream(file, path, bytesMax));
  } catch (error) {
    throw "syscall" in (error as Error) ? withPath(error, path) : error;
  } finally {
    await file.close();
  }
}

async function readStream(file: FileHandle, path: string, bytesMax: number): Promise<Buffer> {
  const bytes = await readChunks(async () => {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(chunkBytes), 0, chunkBytes, null);
    return buffer.subarray(0, bytesRead);
  }, bytesMax);
  checkFileSize(path, bytes.length, bytesMax);
  return bytes;
}

/** Reads to the end, or until it has more than `bytesMax` bytes. The caller checks the size. */
export const readStandardInput = (bytesMax: number): Promise<Buffer> =>
  readChunks(() => readInput(chunkBytes), bytesMax);

async function readChunks(read: () => Promise<Buffer>, bytesMax: number): Promise<Buffer> {
  const chunks: Buffer[] = [];
  for (let total = 0; total <= bytesMax;) {
    const chunk = await read();
    if (chunk.length === 0) break;

    total += chunk.length;
    // A short chunk would keep its entire buffer.
    chunks.push(Buffer.from(chunk));
  }
  return Buffer.concat(chunks);
}

export async function readText(path: string, bytesMax: number = fileBytesMax.settings): Promise<string> {
  return decodeText(await readBytes(path, bytesMax), path);
}

/** The comments between PEM blocks may have any encoding. */
export async function readPem(path: string): Promise<string> {
  return (await readBytes(path)).toString();
}
