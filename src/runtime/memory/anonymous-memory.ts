/** Measures the resident memory that the kernel cannot drop and read back from a file. */
import { openSync, readSync } from "node:fs";
import { residentBytes } from "../process/process-stats.ts";
import { readOrEmpty } from "../process/reservation-limit.ts";

let readStatm: (() => number) | undefined;
let lastBytes = 0;

/**
 * This process's `RssAnon`, or its resident set size on other systems than Linux. If the measurement fails,
 * returns the previous one, or 0.
 */
export function anonymousBytes(): number {
  if (process.platform === "linux") readStatm ??= openStatm();
  lastBytes = readStatm?.() ?? residentBytes() ?? lastBytes;
  return lastBytes;
}

/**
 * Reading this file through an open descriptor takes 1 µs, against 20 for /proc/self/status, and needs no
 * free descriptor. Returns undefined without /proc.
 * @see proc_pid_statm(5)
 */
function openStatm(): (() => number) | undefined {
  const sizeKiB = /^VmSize:\s+(\d+)/m.exec(readOrEmpty("/proc/self/status"))?.[1];
  if (sizeKiB === undefined) return undefined;

  const descriptor = openSync("/proc/self/statm", "r");
  const buffer = Buffer.alloc(128);
  const readPages = (): string[] => {
    const length = readSync(descriptor, buffer, 0, buffer.length, 0);
    return buffer.toString("latin1", 0, length).split(" ", 3);
  };

  // No runtime reports the size of a page, but both files have the size of the address space.
  const pageBytes = 2 ** Math.round(Math.log2((Number(sizeKiB) * 1024) / Number(readPages()[0])));
  return () => {
    const [, resident, shared] = readPages();
    return (Number(resident) - Number(shared)) * pageBytes;
  };
}
