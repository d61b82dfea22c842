/**
 * The kernel's page cache keeps wrong bytes that a disk returned once, and serves them to every later read.
 */
import { fstatSync } from "node:fs";
import type { FileHandle } from "node:fs/promises";
import { setImmediate as nextIteration } from "node:timers/promises";
import { openLibc } from "../libc.ts";

/** On Deno, an asynchronous call on an open file releases the process's POSIX locks on it. */
export const asyncCallsReleaseLocks = "deno" in process.versions;

/** POSIX_FADV_DONTNEED. */
const dontNeed = 4;
/** Dropping this many cached bytes takes about 1 ms. */
const stepBytes = 4 * 1024 * 1024;

const bind = () =>
  openLibc({ posix_fadvise: { parameters: ["i32", "u64", "u64", "i32"], result: "i32" } }).catch(
    () => undefined,
  );
let binding: ReturnType<typeof bind> | undefined;

/**
 * Drops the clean cached pages of a file from the offset `from` on. Does nothing on Node and outside Linux,
 * where the call is unavailable.
 */
export async function dropCachedPages(file: FileHandle, from = 0): Promise<void> {
  if (process.platform !== "linux") return;
  binding ??= bind();
  const libc = await binding;
  if (libc === undefined) return;
  const { size } = asyncCallsReleaseLocks ? fstatSync(file.fd) : await file.stat();
  // The kernel keeps a folio that the range covers only in part. A length of 0 means the rest of the file.
  for (let at = from - (from % stepBytes); at < size; at += stepBytes) {
    libc.posix_fadvise(file.fd, at, at + stepBytes < size ? stepBytes : 0, dontNeed);
    await nextIteration();
  }
}

/**
 * Returns a counter that increases when a read of this process misses the page cache, or undefined if the
 * runtime has none.
 */
export function diskReadCount(): number | undefined {
  return process.resourceUsage?.().fsRead;
}
