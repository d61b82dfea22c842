/** The faults that the suites inject at random offsets. Each returns a description for the report. */
import {
  closeSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  truncateSync,
  writeSync,
} from "node:fs";
import { basename, join } from "node:path";
import { overwriteBytes } from "./corrupt-files.ts";
import type { Random } from "./random.ts";

export interface Corruption {
  readonly file: string;
  /** Description for the report. */
  readonly what: string;
}

export function truncateTo(file: string, length: number): Corruption {
  const size = statSync(file).size;
  truncateSync(file, length);
  return { file, what: `${basename(file)} truncated from ${size} to ${length} bytes` };
}

/** Zeroes the file from `offset` to its end, simulating lost writes to a preallocated file. */
export function zeroFrom(file: string, offset: number): Corruption {
  const size = statSync(file).size;
  truncateSync(file, offset);
  truncateSync(file, size);
  return { file, what: `${basename(file)}, zeros from ${offset} to ${size}` };
}

/** Returns the offset at which the file's trailing zeros start. */
export function endOfData(file: string): number {
  const bytes = readFileSync(file);
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}

/** Flips one bit, or overwrites a few bytes or a sector, at a random offset. */
export function changeBytes(file: string, random: Random): Corruption {
  const size = statSync(file).size;
  const kind = random.pick(["bit", "byte", "some", "sector", "zeros"] as const);
  const wanted = { bit: 1, byte: 1, some: 2 + random.below(30), sector: 512, zeros: 64 }[kind];
  const offset = kind === "sector" ? 512 * random.below(Math.ceil(size / 512)) : random.below(size);
  const length = Math.min(wanted, size - offset);
  const old = Buffer.alloc(length);
  const descriptor = openSync(file, "r+");
  readSync(descriptor, old, 0, length, offset);
  const changed = Buffer.from(old);
  for (let i = 0; i < length; i++) {
    const byte = old[i] as number;
    if (kind === "bit") changed[i] = byte ^ (1 << random.below(8));
    else changed[i] = kind === "zeros" ? 0 : (byte + 1 + random.below(255)) & 255;
  }
  writeSync(descriptor, changed, 0, length, offset);
  closeSync(descriptor);
  const same = changed.equals(old) ? " (no effect)" : "";
  return { file, what: `${basename(file)}, ${kind}: ${length} bytes at ${offset} of ${size}${same}` };
}

/** Overwrites up to 64 bytes of a WAL or backend file and returns a description of the change. */
export function corruptFile(dataDir: string, random: Random): string {
  const stores = join(dataDir, "member", "snap", "etclite");
  const databases = readdirSync(stores).filter((name) => name.startsWith("store"));
  const dirs = [join(dataDir, "member", "wal"), ...databases.map((name) => join(stores, name))];
  const files = dirs
    .flatMap((dir) => readdirSync(dir).map((name) => join(dir, name)))
    .filter((path) => !path.endsWith("-shm") && statSync(path).isFile() && statSync(path).size > 0);
  const path = random.pick(files);
  const at = random.below(statSync(path).size);
  const bytes = random.bytes(random.between(1, 64));
  overwriteBytes(path, at, bytes);
  return `${bytes.length} bytes changed in ${path} at ${at}`;
}
