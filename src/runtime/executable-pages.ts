/**
 * Releases the pages of the executable that startup made resident. The 100 MB executable is memory-mapped: a
 * page counts towards RSS from its first use, and most pages used during startup are never used again. They
 * are clean copies of the file, so releasing them is safe: a page that is needed later is faulted back in
 * from the page cache.
 */
import { readFile, readlink } from "node:fs/promises";
import { openLibc } from "./libc.ts";

const madvDontNeed = 4;

/** A mapping from /proc/self/smaps. */
export interface Mapping {
  readonly start: number;
  readonly end: number;
  readonly residentBytes: number;
}

/**
 * Returns the mappings of `executable` that are identical to the file: read-only, and without private
 * modified pages (which the dynamic linker or a debugger can create).
 */
export function cleanMappings(smaps: string, executable: string): Mapping[] {
  const found: Mapping[] = [];
  for (const entry of smaps.split(/^(?=[0-9a-f]+-[0-9a-f]+ )/m)) {
    const head = /^([0-9a-f]+)-([0-9a-f]+) r-[x-]p \S+ \S+ \d+ +(\/.*)$/m.exec(entry);
    if (head?.[3] !== executable || bytesOf(entry, "Anonymous") !== 0 || bytesOf(entry, "Swap") !== 0)
      continue;
    const [start, end] = [Number.parseInt(head[1]!, 16), Number.parseInt(head[2]!, 16)];
    found.push({ start, end, residentBytes: bytesOf(entry, "Rss") });
  }
  return found;
}

/** Returns a field of an smaps entry in bytes, or NaN if the field is missing. */
const bytesOf = (entry: string, name: string): number =>
  Number(new RegExp(`^${name}: +(\\d+) kB$`, "m").exec(entry)?.[1]) * 1024;

/**
 * Releases the executable's resident pages. Call it when the process is idle. Resolves to the number of bytes
 * released, or undefined if this is not supported.
 */
export async function releaseExecutablePages(): Promise<number | undefined> {
  if (process.platform !== "linux") return undefined;
  const libc = await openLibc({ madvise: { parameters: ["u64", "u64", "i32"], result: "i32" } });
  if (!libc) return undefined;
  // Read asynchronously, because the kernel walks all of the process's pages to produce this file.
  const smaps = await readFile("/proc/self/smaps", "utf8").catch(() => "");
  const executable = await readlink("/proc/self/exe").catch(() => "");
  let released = 0;
  for (const { start, end, residentBytes } of cleanMappings(smaps, executable)) {
    if (libc.madvise(start, end - start, madvDontNeed) === 0) released += residentBytes;
  }
  return released;
}
